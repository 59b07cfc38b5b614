"""The control plane that the tests of bin/campaign kubernetes share."""

import time

import pytest

from tests.kubernetes.control_plane import provide_control_plane

# This replaces the Prometheus Operator's definition. It does not validate a ServiceMonitor's fields.
_SERVICE_MONITOR = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
    "spec": {
        "group": "monitoring.coreos.com",
        "scope": "Namespaced",
        "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
                },
            }
        ],
    },
}


@pytest.fixture(scope="session")
def api():
    with provide_control_plane() as api:
        api.create("", _SERVICE_MONITOR)
        while "monitoring.coreos.com" not in {
            group["name"] for group in api.request("GET", "/apis")["groups"]
        }:
            time.sleep(0.2)
        yield api
