"""Tests of the installed charts. Helm and the real controllers create the pods, which run in sandboxes.

The tests share one coordinator and three nodes that have generated a key.
"""

import base64
import json
import shutil
import threading
from collections import Counter
from contextlib import ExitStack

import pytest
import urllib3

from tests.kubernetes.control_plane import ApiError
from tests.kubernetes.installation import NAMESPACE, Installation
from tests.kubernetes.kubelet import Kubelet, PodFailure
from tests.services import provide_postgres
from tests.services.sentinel import provide_sentinel
from tests.services.server import free_port

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(1800)]

HOLDERS = ("alice", "bob", "carol")
POLICY = 'version = 7\n[[rule]]\ntypes = ["KeyGen"]\nvaults = ["*"]\naction = "ask"\n'
PAGE_PORT = free_port()


@pytest.fixture(scope="module")
def cluster(api, tmp_path_factory):
    with ExitStack() as stack:
        postgres, redis = stack.enter_context(provide_postgres()), stack.enter_context(provide_sentinel())
        kubelet = Kubelet(api, tmp_path_factory.mktemp("pods"))
        stack.callback(kubelet.stop)
        cluster = Installation(stack, kubelet, tmp_path_factory.mktemp("tls"))
        cluster.install_coordinator({"DATABASE_URL": postgres.url, "REDIS_URL": redis.url})
        cluster.manage("create_organisation", "--name", "Example Ltd", "--admin-username", "ann")
        cluster.install_node("alice", page={"enabled": True, "port": PAGE_PORT})
        cluster.install_node("bob", policy=POLICY)
        cluster.install_node("carol", backups={"intervalSeconds": 20})
        generate_key(cluster)
        yield cluster


@pytest.fixture(autouse=True)
def _no_pod_fails(cluster):
    yield
    cluster.kubelet.check()


def generate_key(cluster):
    ids = {name: json.loads(cluster.signer(name, "info", "--json"))["card"]["node_id"] for name in HOLDERS}
    for name in HOLDERS:
        others = [node_id for other, node_id in ids.items() if other != name]
        cluster.signer(name, "pin", *others, "--kind", "api", "--checked-how", "in a test")
    create = ("create_key", "--vault", "Treasury", "--holders", ",".join(HOLDERS), "--threshold", "2")
    request = cluster.manage(*create)["tss_request_id"]
    for name in HOLDERS:
        cluster.signer(name, "approve", request, "--yes")
    cluster.kubelet.wait_for(lambda: cluster.manage(*create)["state"] == "Succeeded", "the key")


def root_keys(cluster, name):
    return [key["root_keys"] for key in json.loads(cluster.signer(name, "keys", "--json"))]


def get(url, **options):
    with urllib3.PoolManager(retries=False, timeout=60, **options) as http:
        return http.request("GET", url)


def test_all_holders_have_the_same_key(cluster):
    first, *others = (root_keys(cluster, name) for name in HOLDERS)
    assert len(first) == 1
    assert others == [first, first]


def test_the_worker_and_beat_are_running(cluster):
    address, port = cluster.endpoints()[0]
    cluster.kubelet.wait_for(
        lambda: get(f"http://{address}:{port}/readyz?jobs=1").status == 200, "heartbeats"
    )


def test_the_pods_run_without_root_and_cannot_write_to_the_image(cluster):
    for pod in (cluster.ready_pod(NAMESPACE, "quorate-web"), cluster.ready_pod("alice")):
        assert pod.execute("id", "-u") == "10001\n"
        with pytest.raises(AssertionError, match="Read-only file system"):
            pod.execute("touch", "written-by-a-test")


def test_the_service_monitor_names_an_endpoint_and_a_token_that_work(cluster):
    path = f"/apis/monitoring.coreos.com/v1/namespaces/{NAMESPACE}/servicemonitors/quorate-web"
    monitor = cluster.api.request("GET", path)["spec"]
    service = cluster.api.request("GET", f"/api/v1/namespaces/{NAMESPACE}/services/quorate-web")
    assert monitor["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()
    assert service["metadata"]["labels"][monitor["jobLabel"]] == "quorate"
    [endpoint] = monitor["endpoints"]
    assert [port["name"] for port in service["spec"]["ports"]] == [endpoint["port"]]
    reference = endpoint["authorization"]["credentials"]
    secret = cluster.api.request("GET", f"/api/v1/namespaces/{NAMESPACE}/secrets/{reference['name']}")
    token = base64.b64decode(secret["data"][reference["key"]]).decode()
    address, port = cluster.endpoints()[0]
    url = f"http://{address}:{port}{endpoint['path']}"
    assert get(url).status == 403
    assert b"quorate_alive" in get(url, headers={"Authorization": f"Bearer {token}"}).data


def test_the_nodes_page_is_served_and_its_access_code_is_not_logged(cluster):
    code = cluster.signer("alice", "confirm-page", "--code").partition("code ")[2].strip()
    assert code
    assert get(f"http://127.0.0.1:{PAGE_PORT}/").status < 500
    logs = [
        path for path in cluster.kubelet.folder.glob("alice-*/*") if path.name.startswith(("page", "prep"))
    ]
    assert len(logs) >= 4
    assert not [path.name for path in logs if code in path.read_text()]


def test_an_upgrade_migrates_and_replaces_every_pod_without_failing_a_request(cluster):
    earlier = set(cluster.kubelet.pods)
    old_pods, results, done = cluster.kubelet.find(NAMESPACE), Counter(), threading.Event()

    def send_requests():
        while not done.wait(0.1):
            try:
                response = get(f"{cluster.url}/account/login", ca_certs=str(cluster.certificate))
                results[response.status] += 1
            except urllib3.exceptions.HTTPError as error:
                results[repr(error)] += 1

    client = threading.Thread(target=send_requests)
    client.start()
    try:
        cluster.upgrade(NAMESPACE, podAnnotations={"example.com/revision": "2"})
        cluster.kubelet.wait_for(lambda: not any(pod.thread.is_alive() for pod in old_pods), "the old pods")
    finally:
        done.set()
        client.join()
    assert results.keys() == {200}
    assert (
        sum("migration" in pod.name for key, pod in cluster.kubelet.pods.items() if key not in earlier) == 1
    )


def test_the_disruption_budget_keeps_one_web_pod(cluster):
    budget = f"/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets/quorate-web"
    cluster.kubelet.wait_for(
        lambda: cluster.api.request("GET", budget)["status"]["disruptionsAllowed"], "pods"
    )

    def evict(pod):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}}
        cluster.api.request("POST", f"{pod.path}/eviction", eviction)

    first, second = cluster.kubelet.find(NAMESPACE, "quorate-web")
    evict(first)
    with pytest.raises(ApiError, match="disruption budget"):
        evict(second)


def test_an_invalid_policy_stops_the_node_until_an_upgrade_corrects_it(cluster):
    keys = root_keys(cluster, "bob")
    # A node that has enrolled does not need its code again.
    cluster.api.request("PATCH", "/api/v1/namespaces/bob/secrets/bob", {"data": {"enrolment-code": None}})
    cluster.upgrade("bob", wait=False, policy=POLICY.replace("ask", "auto"))
    with pytest.raises(PodFailure, match="auto_not_allowed"):
        cluster.kubelet.wait_for(lambda: False, "the new pod to fail")
    cluster.upgrade("bob", policy=POLICY.replace('"KeyGen"', '"Refresh"'))
    assert "rule 0: ask for Refresh;" in cluster.signer("bob", "policy")
    assert root_keys(cluster, "bob") == keys


def test_a_node_whose_volume_is_lost_is_restored_from_its_backup(cluster):
    keys, pod = root_keys(cluster, "carol"), cluster.ready_pod("carol")

    def newest_backup():
        return f"/var/backups/quorate/{max(pod.volumes['backups'].glob('*.quorate')).name}"

    def with_password(*arguments):
        copy = "install -m 600 /run/secrets/quorate/backup-password /tmp/password"
        command = f"{copy} && quorate signer {' '.join(arguments)} --backup-password-file /tmp/password"
        return cluster.ready_pod("carol").execute("sh", "-c", command)

    cluster.kubelet.wait_for(lambda: "Wrote" in pod.sandboxes["backup"].output, "the first backup")
    cluster.kubelet.wait_for(lambda: "vault" in with_password("backup verify", newest_backup()), "the backup")
    cluster.uninstall("carol")
    cluster.kubelet.wait_for(lambda: not pod.thread.is_alive(), "the node to stop")
    assert cluster.api.request("GET", "/api/v1/namespaces/carol/persistentvolumeclaims/backups-carol-0")
    shutil.rmtree(pod.volumes["state"])
    cluster.upgrade("carol", maintenance=True)
    with_password("restore", newest_backup())
    cluster.upgrade("carol", maintenance=False)
    assert "node.pid" in cluster.ready_pod("carol").execute("ls", "/var/lib/quorate/node")
    assert root_keys(cluster, "carol") == keys


def test_the_coordinators_database_is_restored_in_the_maintenance_pod(cluster):
    old_pods = [pod for pod in cluster.kubelet.find(NAMESPACE) if "backup" not in pod.name]
    cluster.upgrade(NAMESPACE, maintenance=True)
    cluster.kubelet.wait_for(lambda: not any(pod.thread.is_alive() for pod in old_pods), "the old pods")
    pod = cluster.ready_pod(NAMESPACE, "quorate-maintenance")
    pod.execute("quorate", "manage", "backup", "make", "/tmp/backups")
    assert '"restored": 1' in pod.execute("sh", "-c", "quorate manage restored load /tmp/backups/*.dump")
    pod.execute("quorate", "manage", "restored", "access", "--reviewed")
    cluster.upgrade(NAMESPACE, maintenance=False)
    cluster.kubelet.wait_for(lambda: not pod.thread.is_alive(), "the maintenance pod to end")
    cluster.kubelet.wait_for(lambda: not cluster.manage("restored", "status")["vaults"], "the nodes' answers")
