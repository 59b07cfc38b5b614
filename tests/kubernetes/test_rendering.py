"""Tests of what Helm renders from the charts, and of the values that it refuses."""

import re

import pytest
import yaml

from product import ROOT
from tests.kubernetes.tools import COORDINATOR, SIGNER, Helm, HelmError
from tests.kubernetes.values import (
    COORDINATOR_EVERYTHING,
    COORDINATOR_MINIMUM,
    SIGNER_EVERYTHING,
    SIGNER_MINIMUM,
)

pytestmark = pytest.mark.campaign


@pytest.fixture
def helm(tmp_path):
    return Helm(tmp_path)


def of_kind(objects, kind):
    return {each["metadata"]["name"]: each for each in objects if each["kind"] == kind}


@pytest.mark.parametrize(
    ("chart", "values"), [(COORDINATOR, COORDINATOR_EVERYTHING), (SIGNER, SIGNER_EVERYTHING)]
)
def test_the_linter_accepts_the_chart(helm, chart, values):
    assert "0 chart(s) failed" in helm.run("lint", "--strict", chart, values=values)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"host": "https://quorate.example.com"}, "/host"),
        ({"web": {"replica": 3}}, "'replica' not allowed"),
        ({"worker": {"queues": {"webhooks": {"replicas": 1}}}}, "webhooks"),
        ({"settings": {"SEPARATE_QUEUES": "chains"}}, "from worker.queues"),
        ({"trustedProxies": []}, "/trustedProxies"),
        ({"trustedProxies": ["*"]}, "/trustedProxies"),
        ({"trustedProxies": ["0.0.0.0/0"]}, "/trustedProxies"),
        ({"trustedProxies": ["10.42.0.1/16"]}, "with its first address"),
        ({"trustedProxies": ["10.42.0.256"]}, "not a valid address"),
        ({"secrets": {"SECRET_KEY": "the secret itself"}}, "/secrets/SECRET_KEY"),
        ({"settings": {"DATABASE_URL": "postgresql://db/quorate"}}, "DATABASE_URL is a secret"),
        ({"settings": {"EMAIL_HOST_PASSWORD": "x"}}, "EMAIL_HOST_PASSWORD is a secret"),
        ({"settings": {"ETHEREUM_NODES": "1=https://ann:x@rpc.example.com"}}, "ETHEREUM_NODES is a secret"),
        ({"settings": {"ALLOWED_HOSTS": "other"}}, "from host and extraHosts"),
        ({"settings": {"API_RATE": 1.5}}, "/settings/API_RATE"),
        ({"serviceMonitor": {"enabled": True}}, "Add METRICS_TOKEN"),
        ({"networkPolicy": {"enabled": True}}, "networkPolicy.from is empty"),
        ({"web": {"autoscaling": {"enabled": True, "minReplicas": 7}}}, "must not exceed maxReplicas"),
    ],
)
def test_the_coordinators_chart_refuses_invalid_values(helm, changes, message):
    with pytest.raises(HelmError, match=message):
        helm.render(COORDINATOR, COORDINATOR_MINIMUM | changes)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"replicas": 2}, "'replicas' not allowed"),
        ({"coordinatorUrl": "http://quorate.example.com"}, "/coordinatorUrl"),
        ({"storage": {"accessMode": "ReadWriteMany"}}, "/storage/accessMode"),
        ({"env": {"QUORATE_NODE_STATE": "/extra"}}, "Remove QUORATE_NODE_STATE"),
        ({"env": {"HTTPS_PROXY": "http://ann:x@proxy.example.com"}}, "HTTPS_PROXY contains a password"),
        ({"env": {"https_proxy": "ann:x@proxy.example.com:3128"}}, "https_proxy contains a password"),
    ],
)
def test_the_signers_chart_refuses_invalid_values(helm, changes, message):
    with pytest.raises(HelmError, match=message):
        helm.render(SIGNER, SIGNER_MINIMUM | changes)


def test_every_process_gets_the_same_settings_and_references_to_the_secrets(helm):
    objects = helm.render(COORDINATOR, COORDINATOR_EVERYTHING)
    workloads = of_kind(objects, "Deployment") | of_kind(objects, "Job")
    assert workloads.keys() == {f"test-quorate-{name}" for name in ("web", "worker", "beat", "migration")}
    assert not of_kind(objects, "Secret")
    for workload in workloads.values():
        pod = workload["spec"]["template"]["spec"]
        environment = {variable["name"]: variable["value"] for variable in pod["containers"][0]["env"]}
        expected = {
            "API_RATE": "0",
            "REQUEST_LIFETIME_MS": "259200000",
            "OIDC_NAME": 'Example: "yes"',
            "ALLOWED_HOSTS": "quorate.example.com,quorate-web.quorate.svc",
            "FORWARDED_ALLOW_IPS": "10.42.0.0/16,192.0.2.7,fd00::/64",
            "DATABASE_URL_FILE": "/run/secrets/quorate/DATABASE_URL",
        }
        assert {name: environment[name] for name in expected} == expected
        [volume] = [each for each in pod["volumes"] if each["name"] == "secrets"]
        reference = {"name": "postgres-app", "items": [{"key": "uri", "path": "DATABASE_URL"}]}
        assert {"secret": reference} in volume["projected"]["sources"]


def test_an_upgrade_does_not_reset_the_replicas_that_an_autoscaler_has_chosen(helm):
    objects = helm.render(COORDINATOR, COORDINATOR_EVERYTHING)
    scaled = {
        each["spec"]["scaleTargetRef"]["name"]
        for each in of_kind(objects, "HorizontalPodAutoscaler").values()
    }
    free = {name for name, each in of_kind(objects, "Deployment").items() if "replicas" not in each["spec"]}
    assert scaled == free == {"test-quorate-web", "test-quorate-worker"}


def test_the_ingress_has_the_public_paths_and_no_catch_all(helm):
    objects = helm.render(COORDINATOR, COORDINATOR_EVERYTHING)
    [rule] = of_kind(objects, "Ingress")["test-quorate-web"]["spec"]["rules"]
    root, *others = rule["http"]["paths"]
    assert (root["path"], root["pathType"]) == ("/", "Exact")
    assert [each["path"] for each in others] == (COORDINATOR / "public-paths.txt").read_text().split()
    assert {each["backend"]["service"]["name"] for each in (root, *others)} == of_kind(
        objects, "Service"
    ).keys()


def test_the_values_in_the_guide_are_accepted(helm):
    guide = (ROOT / "docs/operators/containers.md").read_text()
    coordinator, settings, node = map(yaml.safe_load, re.findall(r"^```yaml\n(.*?)^```", guide, re.M | re.S))
    objects = helm.render(COORDINATOR, coordinator | settings, "quorate")
    assert "quorate-web" in of_kind(objects, "Deployment")
    assert "quorate-migration" in of_kind(objects, "Job")
    assert "alice" in of_kind(helm.render(SIGNER, node, "alice"), "StatefulSet")


def test_the_policy_is_passed_on_as_text(helm):
    [files] = of_kind(helm.render(SIGNER, SIGNER_EVERYTHING), "ConfigMap").values()
    assert files["data"]["policy.toml"] == SIGNER_EVERYTHING["policy"]


def test_a_separate_queue_gets_its_own_workers_and_every_process_knows_it(helm):
    objects = helm.render(
        COORDINATOR, COORDINATOR_MINIMUM | {"worker": {"queues": {"chains": {"replicas": 3}}}}
    )
    deployments = {name: each["spec"] for name, each in of_kind(objects, "Deployment").items()}
    containers = {name: each["template"]["spec"]["containers"][0] for name, each in deployments.items()}
    assert containers["test-quorate-chains"]["command"] == ["quorate", "worker", "--queues", "chains"]
    assert containers["test-quorate-worker"]["command"] == ["quorate", "worker"]
    assert deployments["test-quorate-chains"]["replicas"] == 3
    assert "test-quorate-chains" in of_kind(objects, "PodDisruptionBudget")
    assert all({"name": "SEPARATE_QUEUES", "value": "chains"} in each["env"] for each in containers.values())


def test_maintenance_stops_the_coordinator_and_leaves_a_pod_with_its_settings(helm):
    running = helm.render(COORDINATOR, COORDINATOR_EVERYTHING)
    stopped = helm.render(COORDINATOR, COORDINATOR_EVERYTHING | {"maintenance": True})
    kinds = [{each["kind"] for each in objects} for objects in (running, stopped)]
    assert kinds[1] == kinds[0] - {"Deployment", "Job", "HorizontalPodAutoscaler"} | {"Pod"}
    assert "Pod" not in kinds[0]
    pod = of_kind(stopped, "Pod")["test-quorate-maintenance"]["spec"]
    job = of_kind(running, "Job")["test-quorate-migration"]["spec"]["template"]["spec"]
    for field in ("image", "env", "volumeMounts", "securityContext", "resources"):
        assert pod["containers"][0][field] == job["containers"][0][field]
    assert pod["volumes"] == [{"name": "tmp", "emptyDir": {}}, *job["volumes"][1:]]
