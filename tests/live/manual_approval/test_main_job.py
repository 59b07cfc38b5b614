"""The main job from end to end: the REST API, a vote in the admin, a Celery worker, nodes and webhooks."""

import json
from contextlib import closing, contextmanager

import pytest
import requests
from nacl.signing import VerifyKey

from tests.live.browser_users import add_approver, origin
from tests.live.ceremonies import approve, root_keys, wait_for_epoch, wait_until_asked
from tests.quorate.accounts.authenticator import Authenticator
from tests.quorate.webhooks.receiver import Receiver
from tests.vaults.client import double_sha256

MAIN = ["alice", "bob", "erin"]
SUCCEEDED = "wallets.mpc.tss_request.succeeded"


class Approver:
    """A member who sends the requests of the admin's pages and their scripts, and has a software passkey."""

    def __init__(self, stack, username):
        self._origin, self._cookies = origin(stack), {}
        self.passkey = Authenticator(origin=self._origin, rp_id="localhost")
        self.send("GET", "/account/recover")
        code = stack.manage("recover_account", "--username", username)["code"]
        self.send("POST", "/account/recover", data={"code": code, "password": "long enough for this test"})
        options = self.send("POST", "/account/passkeys/options", json={}).json()
        body = {"label": "laptop", "credential": self.passkey.register(options)}
        self.send("POST", "/account/passkeys/register", json=body)

    def send(self, method, path, **body):
        # Unlike a browser, a session of requests would not send secure cookies to localhost.
        headers = {"Origin": self._origin, "X-CSRFToken": self._cookies.get("csrftoken", "")}
        response = requests.request(
            method,
            self._origin + path,
            cookies=self._cookies,
            headers=headers,
            allow_redirects=False,
            timeout=60,
            **body,
        )
        assert response.ok, response.text
        self._cookies |= response.cookies.get_dict()
        return response

    def approve(self, request_id):
        assert f"/admin/request/{request_id}/" in self.send("GET", "/admin/inbox/").text
        assert "Approve" in self.send("GET", f"/admin/request/{request_id}/").text
        path, vote = f"/account/requests/{request_id}/vote", {"decision": "approve", "reason": ""}
        options = self.send("POST", f"{path}/options", json=vote).json()
        vote |= {"time": options["time"], "node_id": options["node_id"], "code": ""}
        self.send("POST", path, json=vote | {"credential": self.passkey.get(options)})


@contextmanager
def voting_by_passkey(stack, folder):
    """Yield the owner of the node erin, whose votes need her passkey until the block ends."""
    add_approver(stack, "erin", "erin")
    approver, node = Approver(stack, "erin"), stack.nodes["erin"]
    file = folder / "passkey.json"
    file.write_text(json.dumps(approver.passkey.credential("laptop").to_json()))
    node.run_command("card", "add-passkey", str(file), "--yes")
    set_method(stack, "passkey")
    try:
        yield approver
    finally:
        set_method(stack, "node")


def set_method(stack, method):
    stack.nodes["erin"].run_command("card", "method", method)
    query = "SELECT 1 FROM vaults_node WHERE tss_node_id = %s AND holder_card->'card'->>'method' = %s"
    stack.wait_for(lambda: stack.sql(query, stack.node_ids["erin"], method), "the new card to arrive")


@pytest.fixture
def receiver(stack):
    with closing(Receiver()) as listening:
        body = {"url": listening.url, "subscribed_events": [SUCCEEDED]}
        endpoint = stack.api.post("/webhooks/endpoints", body)["endpoint_id"]
        yield listening
        stack.api.put(f"/webhooks/endpoints/{endpoint}", {"status": "STATUS_INACTIVE"})


@pytest.mark.core
def test_a_key_is_generated_shared_and_recovered_and_each_success_sends_a_webhook(stack, receiver, tmp_path):
    vault_id = stack.vault("Main job")
    main = stack.group(vault_id, MAIN, 2)
    expected = []

    def complete(type, request_id, holders):
        """Approve on these nodes. The request waits for the last of them."""
        for name in holders:
            assert stack.request(vault_id, request_id)["status"] == "PendingKeyHolderConfirmation"
            approve(stack, name, request_id)
        assert stack.finished(vault_id, request_id)["status"] == "Success"
        expected.append((type, request_id, "Success"))

    with voting_by_passkey(stack, tmp_path) as erin:
        key_gen = stack.key_gen(vault_id, main)
        wait_until_asked(stack, "erin", key_gen)
        erin.approve(key_gen)
        complete("KeyGen", key_gen, ["alice", "bob"])
    wait_for_epoch(stack, main, MAIN, 1)
    keys = root_keys(stack, vault_id)

    stack.pin_anchor(vault_id, ["carol", "dave"])
    recovery = stack.group(vault_id, ["carol", "dave"], 2, "RecoveryGroup")
    sharing = stack.reshare("KeyGenFromKeyGroup", vault_id, recovery, main)
    complete("KeyGenFromKeyGroup", sharing, ["alice", "bob", "carol", "dave"])

    stack.replace(vault_id, main, "bob", "dave")
    complete(
        "Recovery", stack.reshare("Recovery", vault_id, main, recovery), ["alice", "erin", "carol", "dave"]
    )
    wait_for_epoch(stack, main, ["alice", "dave", "erin"], 2)
    assert {(vault_id, *each) for each in keys.items()} <= stack.stored_keys("dave")
    assert root_keys(stack, vault_id) == keys

    events = []
    for webhook in receiver.wait(len(expected)):
        digest = double_sha256(webhook.body + b"|" + webhook.headers["BIZ-TIMESTAMP"].encode())
        VerifyKey(bytes.fromhex(stack.response_key)).verify(
            digest, bytes.fromhex(webhook.headers["BIZ-RESP-SIGNATURE"])
        )
        data = json.loads(webhook.body)["data"]
        events.append((data["type"], data["tss_request_id"], data["status"]))
    assert sorted(events) == sorted(expected)
