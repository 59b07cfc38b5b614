"""A consumer that follows docs/api/webhooks.md ends with the API's state, however its events arrive."""

import hmac
import json
import random
import re
from base64 import b64decode, b64encode

import pytest

from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import OutboxEvent, WebhookEndpoint
from quorate.deposits.models import Adjustment
from quorate.waas.api import ceremony_responses
from quorate.waas.models import Wallet
from quorate.waas.services import outcomes
from quorate.webhooks import chat
from tests.quorate.bitcoin.conftest import bitcoin
from tests.quorate.payments.conftest import pipeline
from tests.quorate.waas.wallet_environment import active_share_set
from tests.quorate.webhooks.conftest import deliver
from tests.quorate.webhooks.every_event import emit_every_type
from tss.models import SetStatement, ShareSet

__all__ = ["bitcoin", "pipeline"]

GROUP = "key_share_holder_group_id"


class Consumer:
    """The manual's rules. `facts` is the consumer's own database, whose keys owe nothing to `resource_id`."""

    def __init__(self, secret):
        self.key, self.seen, self.versions, self.facts = (
            b64decode(secret.removeprefix("whsec_")),
            set(),
            {},
            {},
        )

    def receive(self, request):
        signed = (
            f"{request.headers['webhook-id']}.{request.headers['webhook-timestamp']}.".encode() + request.body
        )
        signature = b64encode(hmac.digest(self.key, signed, "sha256")).decode()
        assert f"v1,{signature}" in request.headers["webhook-signature"].split()
        if request.headers["webhook-id"] in self.seen:
            return
        self.seen.add(request.headers["webhook-id"])
        event = json.loads(request.body)
        if event["resource_version"] < self.versions.get(event["resource_id"], 0):
            return
        self.versions[event["resource_id"]] = event["resource_version"]
        if not event["data"].get("test"):
            key, value = state_fact(event["type"], event["data"])
            self.facts[key] = value


def state_fact(type, data):
    """Return what an event says: a method of `Truth` with its arguments, and the value that it must have."""
    family, _, action = type.rpartition(".")
    vault, request, node = (data.get(name) for name in ("vault_id", "tss_request_id", "tss_node_id"))
    # A request's event has the name that its vault had at that time.
    whole = {name: value for name, value in data.items() if name not in ("data_type", "vault_name")}
    match family.rpartition(".")[2], action:
        case "tss_request", _:
            return ("request", request), whole
        case "transfer" | "bitcoin_transfer", _:
            return ("transfer", data["transfer_id"]), whole
        case "deposit" | "bitcoin_deposit", _:
            return ("get", f"/deposits/{data['deposit_id']}"), whole
        case "transaction", _:
            return ("get", f"/transactions/{data['transaction_id']}"), whole
        case "mpc_vaults", _:
            return ("get", f"/wallets/mpc/vaults/{vault}"), {
                "name": data["name"],
                "root_pubkeys": data["root_pubkeys"],
            }
        case "approval", "objected":
            return ("objection", request, node), data["reason"]
        case "approval", _:
            return ("decision", request, node, data["signed_by"]), data["decision"]
        case "reminder", _:
            return ("has_entry", request, {"sent": "reminded"}.get(action, action), None), True
        case "comment", _:
            kind = "reason_given" if data["is_cancellation_reason"] else "commented"
            return ("has_entry", request, kind, data["text"]), True
        case "vault", "policy_changed":
            return ("get", f"/vaults/{vault}/policy"), {"policy_hash": data["policy_hash"]}
        case "vault", _:
            return ("get", f"/vaults/{vault}"), {"frozen": action == "frozen"}
        case "group", "holder_changed":
            return ("replacement", data[GROUP], node), data["new_tss_node_id"]
        case "group", "refresh_scheduled":
            return ("schedule", data[GROUP]), data["every_days"]
        case "group", "deleted":
            return ("group", data[GROUP]), {"retired": True}
        case "group", _:
            shown = {
                name: data[name] for name in ("type", "status", "epoch", "manifest_hash") if name in data
            }
            return ("group", data[GROUP]), shown | {"retired": data.get("retired", False)}
        case "share_set", "activated" | "superseded":
            return ("is_active", data["session_id"]), action == "activated"
        case "share_set", _:
            return ("share", data["session_id"], node), action
        case "node", "enrolled":
            return ("node", node, "name"), data["name"]
        case "node", "owner_assigned":
            return ("node", node, "owner_id"), data["owner_member_id"]
        case "node", _:
            return ("node", node, "online"), action == "online"
        case "balance", "adjusted":
            return ("is_booked", data["adjustment_id"]), True
        case "balance", _:
            return ("unexplained", data["address"], data["token_contract"]), data["unexplained"]
        case "payment", _:
            return ("payment", request), action
        case "wallet", "exported":
            return ("is_exported", data["wallet_id"]), True
        case "wallet", _:
            return ("wallet_shares", data["wallet_id"]), data["share_set_id"]
        case "webhook_endpoint", _:
            return ("get", f"/webhooks/endpoints/{data['endpoint_id']}"), {"disabled_reason": data["reason"]}
    raise AssertionError(f"The consumer does not handle {type}.")


class Truth:
    """The state of each object in the API. The last methods read rows that the API does not show singly."""

    def __init__(self, api, vault_id):
        self.api, self.vault_id = api, vault_id

    def read(self, key, said):
        found = getattr(self, key[0])(*key[1:])
        return {name: found.get(name, "missing") for name in said} if isinstance(said, dict) else found

    def get(self, path, query=""):
        reply = self.api.get(path, query)
        assert reply.status == 200, (path, reply.body)
        return reply.json

    def request(self, id):
        return self.get(f"/requests/{id}")

    def transfer(self, id):
        shown = self.get(f"/transfers/{id}")
        return shown | {"attempts": [each | {"signed_transaction": None} for each in shown["attempts"]]}

    def has_entry(self, request, kind, text):
        entries = self.get(f"/requests/{request}/timeline")["entries"]
        return (kind, text) in {(each["kind"], each["detail"].get("text")) for each in entries}

    def objection(self, request, node):
        return next(
            each["reason"] for each in self.request(request)["objections"] if each["tss_node_id"] == node
        )

    def decision(self, request, node, kind):
        rows = self.get(f"/requests/{request}/approvals")["decisions"]
        return next(each["decision"] for each in rows if (each["tss_node_id"], each["kind"]) == (node, kind))

    def group(self, id):
        reply = self.api.get(f"/wallets/mpc/vaults/{self.vault_id}/key_share_holder_groups/{id}")
        return {"retired": True} if reply.status == 404 else reply.json

    def replacement(self, group, node):
        (holder,) = (each for each in self.group(group)["key_share_holders"] if each["tss_node_id"] == node)
        return holder["replacement_tss_node_id"] or node

    def schedule(self, group):
        return self.group(group)["refresh_every_days"]

    def node(self, id, field):
        return self.get(f"/nodes/{id}")[field]

    def unexplained(self, address, token):
        rows = self.get(f"/vaults/{self.vault_id}/balances/addresses", "limit=50")["data"]
        return next(
            each["unexplained"]
            for each in rows
            if (each["address"], each["token_contract"]) == (address, token)
        )

    def payment(self, request):
        transfers = self.get("/transfers", "limit=50")["data"]
        ((transfer, attempt),) = (
            (each, one) for each in transfers for one in each["attempts"] if one["tss_request_id"] == request
        )
        if transfer["state"] == "Cancelled":
            return "mined" if attempt["cancels"] else "refused"
        return {"Confirmed": "mined", "Reverted": "failed"}[transfer["state"]]

    def is_active(self, session):
        return ShareSet.objects.get(ceremony=session).active

    def share(self, session, node):
        return SetStatement.objects.filter(ceremony=session, node=node).latest("pk").state

    def is_booked(self, id):
        return Adjustment.objects.filter(pk=id).exists()

    def is_exported(self, id):
        return Wallet.objects.get(pk=id).exported_at is not None

    def wallet_shares(self, id):
        return str(active_share_set(id))


def check_chat_messages(endpoint):
    """Check that each event is a sentence, which names its vault and links to its request."""
    events = list(OutboxEvent.objects.all())
    for event, message in zip(events, chat.build_messages(endpoint, events), strict=True):
        text = message["text"]
        assert text.splitlines()[0].endswith("."), text
        assert bool(re.search("(the vault|Vault:) `", text)) == bool(event.vault_id), text
        if {"tss_request_id", "attempts"} & event.data.keys() and not event.data.get("test"):
            assert re.search(r"(?s) requested `.*/admin/request/\d+/\|Open the request>$", text), text


@pytest.mark.paired
@pytest.mark.timeout(600)
def test_every_event_type_shuffled_and_repeated_ends_with_the_state_of_the_api(
    pipeline, bitcoin, receiver, monkeypatch
):
    # The test plays the wallet signer, whose parties never enter their rooms.
    monkeypatch.setattr(ceremony_responses, "_SIGNER_WAIT_S", 0)
    monkeypatch.setattr(outcomes, "EMPTY_ROOM_S", 300)
    made = pipeline.api.post("/webhooks/endpoints", {"url": receiver.url, "subscribed_events": ["*"]})
    endpoint = WebhookEndpoint.objects.get(pk=made.json["endpoint_id"])
    emit_every_type(pipeline, bitcoin)
    deliver(endpoint)
    # This repeats every event, and adds those of the vault's creation.
    pipeline.api.post(
        f"/webhooks/endpoints/{endpoint.pk}/resend", {"since": 1_600_000_000_000, "delivered": True}
    )
    deliver(endpoint)

    events = sorted((json.loads(each.body) for each in receiver.received), key=lambda each: each["sequence"])
    assert {each["type"] for each in events} == set(EVENT_TYPES)
    assert {each["type"] for each in events if each["resource_id"].startswith("event:")} == {
        "mpc_vaults.deleted"
    }
    said = dict(state_fact(each["type"], each["data"]) for each in events if not each["data"].get("test"))
    truth = Truth(pipeline.api, pipeline.coordinator.vault.pk)
    expected = {key: truth.read(key, value) for key, value in said.items()}
    check_chat_messages(endpoint)
    secret = truth.get(f"/webhooks/endpoints/{endpoint.pk}/secret")["secret"]
    for seed in range(20):
        consumer = Consumer(secret)
        for request in random.Random(seed).sample(receiver.received, len(receiver.received)):
            consumer.receive(request)
        assert consumer.facts == expected, seed
