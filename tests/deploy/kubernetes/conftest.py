"""The fixtures of the Kubernetes tests."""

import pytest
import yaml

from backends import TOP, backends  # noqa: F401
from cluster import Cluster


@pytest.fixture(scope="session")
def manifest():
    return (TOP / "compose/orchestrators/kubernetes.yaml").read_text(encoding="utf-8")


@pytest.fixture(scope="session")
def cluster(backends, manifest):  # noqa: F811
    config_map = next(document for document in yaml.safe_load_all(manifest) if document["kind"] == "ConfigMap")
    backends.provision(config_map["data"]["agent.hcl"])
    return Cluster(backends)
