"""Runs main.py under gevent. A query of psycopg2 then blocks all threads of the process, because they are greenlets."""

from gevent import monkey

monkey.patch_all()

import sys

from gevent.fileobject import FileObject

import main

sys.stdin = FileObject(sys.stdin.fileno(), "r", closefd=False)
sys.modules["psycopg"] = None  # Django would prefer it to psycopg2.
main.main()
