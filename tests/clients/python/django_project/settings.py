"""A Django project for test_python_django.py, on the database of $DATABASE_URL. $POOL turns on Django's connection pool."""

import os
import sys
import urllib.parse

sys.path.append("/usr/lib/python3/dist-packages")  # mysqlclient has no wheels, so this is Debian's.

url = urllib.parse.urlsplit(os.environ["DATABASE_URL"])
INSTALLED_APPS = ["notes"]
DATABASES = {"default": {
    "ENGINE": f"leasekeeper.django.{url.scheme.split('+')[0]}",
    "LEASEKEEPER": {"secret": "db", "timeout": 60},
    "NAME": url.path[1:],
    "HOST": dict(urllib.parse.parse_qsl(url.query)).get("unix_socket", url.hostname),
    "PORT": url.port,
    **({"OPTIONS": {"pool": {"min_size": 1, "max_size": 2, "timeout": 60}}} if os.environ.get("POOL") else {"CONN_MAX_AGE": None}),
}}
