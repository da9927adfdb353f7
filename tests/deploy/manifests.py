"""Finds and reads the files of compose/orchestrators."""

import os

import yaml

from box import TOP

COMPOSE = os.path.join(TOP, "compose")
KUBERNETES = os.path.join(COMPOSE, "orchestrators", "kubernetes.yaml")
NOMAD = os.path.join(COMPOSE, "orchestrators", "notes.nomad.hcl")


def documents(path):
    with open(path, encoding="utf-8") as f:
        return list(yaml.safe_load_all(f))


def of_kind(kind):
    return next(d for d in documents(KUBERNETES) if d["kind"] == kind)
