"""No Sign request exists before the organisation's callback has responded with `ok`."""

import json
from functools import partial
from unittest.mock import patch

import httpx2
import pytest
from django.conf import settings
from django.contrib.auth.models import User
from django.core.management import CommandError, call_command
from django.db.models import F
from django.utils import timezone

from quorate.cobo import worker
from quorate.cobo.models import Order
from quorate.restore import access
from tests.quorate.cobo.backend import KINDS, succeeded
from tests.quorate.deposits.sweeping import Customers
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.webhooks.receiver import ReceiverReply
from tests.tss.request_helpers import create_member
from tests.vaults.client import ApiReply, verify
from tests.wire.cobo_bodies import fee, output
from tss.models import TssRequest
from vaults.models import ApiKey, Member
from vaults.scopes import SWEEP_SCOPE, WALLET_SCOPES

pytestmark = pytest.mark.paired
count_requests = TssRequest.objects.filter(type="Sign").count


@pytest.fixture(autouse=True)
def _callback(backend, receiver):
    call_command("cobo", "callback", "--url", receiver.url)


def list_messages(backend, query=""):
    page = succeeded(backend.api.get("/developers/callback_messages", query))
    return [(each["status"], each["result"]) for each in page["data"]]


def test_each_kind_of_transaction_waits_for_a_signed_callback(backend, receiver):
    for done, kind in enumerate(KINDS):
        id = backend.create(kind, request_id=kind)
        submitted = backend.get(backend.create(kind, request_id=kind))
        assert (submitted["status"], count_requests()) == ("Submitted", done)
        backend.work()
        (sent,) = receiver.received[done:]
        verify(ApiReply(200, {name.lower(): value for name, value in sent.headers.items()}, sent.body))
        assert json.loads(sent.body) == submitted
        backend.sign()
        backend.pipeline.settle()
        backend.work()
        assert backend.events(id) == ["created", "succeeded"]
        assert list_messages(backend, f"request_ids={kind}") == [("Approved", "ok")]
    assert not Order.objects.exclude(look_at=None).exists()
    assert backend.post(destination=output(RECIPIENT, "99.5")).error[1] == 12007


@pytest.mark.core
def test_a_denied_id_is_paid_through_neither_api(backend, pipeline, receiver):
    receiver.answer = lambda _: ReceiverReply(body=b"deny")
    id = backend.create(request_id="a")
    for status in ("Submitted", "Rejected"):
        assert pipeline.post(external_id="a", **{"from": backend.address}).error == (400, 2040, "external_id")
        assert pipeline.post(external_id="a").error == (400, 2040, "external_id")
        assert backend.post(request_id="a").json["status"] == status
        backend.work()
    assert (count_requests(), backend.events(id)) == (0, ["created", "failed"])
    assert list_messages(backend) == [("Denied", "deny")]


def test_an_auditor_sees_only_the_origin_of_the_callback(backend, receiver):
    call_command("cobo", "callback", "--url", f"{receiver.url}?token=hidden")
    backend.create()
    backend.work()
    organisation = backend.vault.organisation
    auditor = Member.objects.create(organisation=organisation, user=User.objects.create(), role="auditor")
    for owner, end in ((None, "?token=hidden"), (auditor, "/[secret]")):
        ApiKey.objects.update(member=owner)
        (message,) = succeeded(backend.api.get("/developers/callback_messages"))["data"]
        assert message["url"].endswith(end)


def test_no_answer_means_no_payment(backend, receiver):
    id = backend.create()
    for status, body in ((500, b"ok"), (302, b"ok"), (200, b"not ok"), (200, b'"ok"'), (200, b"")):
        receiver.answer = lambda _, status=status, body=body: ReceiverReply(status, body=body)
        backend.work()
    receiver.answer = lambda _: ReceiverReply()
    with patch.dict(settings.QUORATE, WEBHOOK_NETWORKS=()):
        backend.work()
        with pytest.raises(CommandError, match="url"):
            call_command("cobo", "callback", "--url", receiver.url)
    assert (backend.get(id)["status"], list_messages(backend)) == ("Submitted", [])
    Order.objects.update(created_at=F("created_at") - worker.PATIENCE)
    backend.work()
    assert "callback" in backend.get(id)["failed_reason"]
    assert (len(receiver.received), count_requests(), list_messages(backend)) == (5, 0, [("Failed", None)])


def test_an_order_that_is_withdrawn_during_its_callback_is_not_carried_out(backend, pipeline, receiver):
    member = create_member(pipeline.coordinator, "olga")
    for client, reason, withdraw in (
        (backend.api, "cancelled", lambda id: succeeded(backend.api.post(f"/transactions/{id}/cancel"))),
        (backend.new_client(member), "may no longer", lambda _: Member.objects.update(role="auditor")),
        (backend.api, "revoked", lambda _: ApiKey.objects.update(revoked_at=timezone.now())),
    ):
        id = succeeded(client.post("/transactions/transfer", backend.body()))["transaction_id"]
        receiver.answer = lambda _, act=partial(withdraw, id): act() and ReceiverReply()  # noqa: B008
        backend.work()
        assert (count_requests(), backend.events(id)) == (0, ["created", "failed"])
        assert Order.objects.get(entry=id).callback_status == "Approved"
        assert reason in Order.objects.get(entry=id).entry.reason


@pytest.mark.security
def test_an_order_waits_while_a_restore_may_have_revived_its_key(backend, receiver):
    id = backend.create()
    with patch.object(access, "find_obstacle", return_value=access.UNREADABLE):
        backend.work()
    assert (backend.get(id)["status"], receiver.received, count_requests()) == ("Submitted", [], 0)
    backend.work()
    assert count_requests() == 1


def test_an_outage_and_a_crash_after_the_approval_lose_and_double_nothing(backend, pipeline, receiver):
    id = backend.create()
    with patch.object(pipeline.chain, "intercept", lambda *_: httpx2.Response(503)):
        backend.work()
    with (
        patch("quorate.evm.transfers.services.wake_account", side_effect=MemoryError),
        pytest.raises(MemoryError),
    ):
        backend.work()
    assert (backend.get(id)["status"], count_requests()) == ("Submitted", 0)
    backend.work()
    backend.work()
    assert (backend.get(id)["status"], count_requests(), len(receiver.received)) == ("PendingSignature", 1, 1)


def test_the_backends_key_cannot_avoid_the_callback(backend, pipeline, capsys):
    for path in ("transfers", "requests", "sweeps"):
        assert backend.api.post(f"{pipeline.path}/{path}", {}).status == 403
    assert (
        "mpc_key_group.create"
        in pipeline.api.post("/transactions/transfer", backend.body()).json["error_message"]
    )
    capsys.readouterr()
    call_command("cobo", "callback", "--remove")
    name = ApiKey.objects.get(public_key=pipeline.api.public_key).name
    assert json.loads(capsys.readouterr().out) == {"url": None, "unchecked_keys": [name]}
    assert pipeline.api.post("/transactions/transfer", backend.body()).json["status"] == "PendingSignature"


@pytest.mark.parametrize("is_snapshot", [False, True])
def test_a_restored_order_is_neither_failed_nor_paid(backend, receiver, monkeypatch, is_snapshot):
    old, recent = backend.create(), backend.create(request_id="recent")
    Order.objects.filter(entry=old).update(created_at=F("created_at") - worker.PATIENCE)
    if is_snapshot:
        call_command("cobo", "hold-orders")
    else:
        monkeypatch.setattr("quorate.restore.guard.database_identity", lambda: "restored")
        monkeypatch.setattr("quorate.restore.guard._NAME", "another Redis")
    backend.work()
    assert backend.post().status == backend.api.post(f"/transactions/{old}/cancel").status == 503
    call_command("restored", "access", "--reviewed")
    call_command("restored", "end", "--vault", backend.vault.pk, "--reason", "The nodes are too old.")
    new = backend.create()
    assert backend.create(request_id="recent") == recent
    backend.work()
    assert [backend.get(id)["status"] for id in (old, recent, new)] == [
        "Submitted",
        "Submitted",
        "PendingSignature",
    ]
    assert (count_requests(), len(receiver.received)) == (1, 1)
    assert "restored" in backend.get(old)["state_reason"]
    assert succeeded(backend.api.post(f"/transactions/{old}/cancel"))["status"] == "Failed"


def test_replacements_have_a_fee_limit_that_they_cannot_raise(backend):
    id = backend.create(fee=fee(10, 1))
    backend.work()
    backend.sign()
    # The recommended maximum fee is 4 gwei.
    succeeded(backend.replace(id, "speedup", request_id="highest", fee=fee(30, 12)))
    backend.sign()
    for action, named, field in (
        ("speedup", fee(40, 14), "max_priority_fee_per_gas"),
        ("drop", fee(13), "gas_price"),
        ("drop", fee(31, 12), "max_fee_per_gas"),
        ("speedup", fee(30, 12, gas_limit="750001"), "gas_limit"),
    ):
        assert backend.replace(id, action, fee=named).error == (400, 2006, f"fee.{field}")
    call_command("cobo", "callback", "--remove")
    succeeded(backend.replace(id, "speedup", fee=fee(40, 14)))


def test_a_key_that_starts_sweeps_still_pays_only_through_the_callback(backend, pipeline):
    customers = Customers(pipeline)
    ApiKey.objects.update(scopes=WALLET_SCOPES)
    assert customers.post().status == 403
    ApiKey.objects.update(scopes=[*WALLET_SCOPES, SWEEP_SCOPE])
    assert customers.finish(customers.post())["amount_confirmed"] == "3000"
    assert (pipeline.post().status, backend.post().json["status"]) == (403, "Submitted")
    ApiKey.objects.update(scopes=["mpc_key_group.create"])
    assert customers.post().status == 201


@pytest.mark.core
def test_a_callback_that_reads_underscores_can_approve(backend, receiver):
    receiver.answer = lambda sent: ReceiverReply(200 if "BIZ_RESP_SIGNATURE" in sent.headers else 401)
    backend.create()
    backend.work()
    assert list_messages(backend) == [("Approved", "ok")]
