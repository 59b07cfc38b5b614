"""Only an administrator settles a transfer, only in a final block, and only while there is no evidence."""

import csv
import io

import httpx2
import pytest
from django.urls import reverse

from foundation.audit.models import PendingEvent
from foundation.events.models import OutboxEvent
from quorate.evm.transfers.settlement import settle_transfer
from tests.quorate.console.conftest import browser_of, recently_logged_in
from tests.quorate.payments.conftest import pipeline
from tests.tss.request_helpers import create_member
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import ApiKey, Member, Organisation

__all__ = ["pipeline"]

pytestmark = pytest.mark.paired

NOTE = "The explorer shows it."


@pytest.fixture
def ada(pipeline):
    create_member(pipeline.coordinator, "ada", "admin")
    return recently_logged_in("ada")


@pytest.fixture
def transfer(pipeline):
    """A token payment in a final block, without an event or a trace."""
    made = pipeline.broadcast(asset="USDC", external_id="invoice")
    pipeline.chain.token_accepts = False
    pipeline.settle()
    return made


def url(transfer):
    return reverse("desk:settle_transfer", args=[transfer.pk])


def settle(browser, transfer, outcome="unpaid", note=NOTE):
    return browser.post(url(transfer), {"outcome": outcome, "note": note})


def page(browser, transfer):
    return browser.get(reverse("admin:transfer", args=[transfer.pk])).text


@pytest.mark.parametrize(
    ("outcome", "state", "event"), [("paid", "Confirmed", "mined"), ("unpaid", "Reverted", "failed")]
)
def test_a_manual_settlement_is_recorded_and_frees_neither_nonce_nor_external_id(
    pipeline, ada, transfer, outcome, state, event
):
    assert "Mined, outcome unknown" in page(ada, transfer)
    assert url(transfer) in page(ada, transfer)
    assert settle(ada, transfer, outcome).status_code == 302
    label = f"member:{Member.objects.get(name='ada').pk}"
    data = OutboxEvent.objects.filter(type="quorate.transfer.updated").latest("sequence").data
    assert (data["state"], data["settled_by"], data["amount_received"]) == (state, label, None)
    assert pipeline.payment_events() == ["sent", event]
    assert OutboxEvent.objects.get(type=f"quorate.payment.{event}").data["settled_by"] == label
    audited = PendingEvent.objects.get(act="transfer.settled")
    assert (audited.actor, NOTE in str(audited.detail)) == (label, True)
    assert url(transfer) not in page(ada, transfer)
    assert "whose outcome is unknown can be settled" in settle(ada, transfer, "paid").text
    pipeline.chain.token_accepts = True
    pipeline.track()
    assert pipeline.state(transfer) == state
    assert pipeline.post(asset="USDC", external_id="invoice").json["transfer_id"] == str(transfer.pk)
    assert pipeline.create().nonce == 1


def test_only_an_administrator_with_a_recent_login_settles(pipeline, ada, transfer):
    create_member(pipeline.coordinator, "olga", "operator")
    olga = recently_logged_in("olga")
    assert (url(transfer) in page(olga, transfer), settle(olga, transfer).status_code) == (False, 403)
    assert "Log in again" in settle(browser_of("ada"), transfer).text
    assert settle(ada, transfer, note=" ").status_code == 400
    key, outsider = ApiKey.objects.first(), Member.objects.get(name="ada")
    key.member, outsider.organisation = Member.objects.get(name="ada"), Organisation(name="Other")
    members = outsider, Member.objects.get(name="olga")
    for actor in (Actor.of_api_key(key), Actor.system("payments"), *map(Actor.of_member, members)):
        with pytest.raises(ServiceError, match="Only an administrator"):
            settle_transfer(actor=actor, transfer=transfer, paid=False, note=NOTE)
    assert pipeline.state(transfer) == "Mined"


def test_a_transfer_cannot_be_settled_before_its_block_is_final(pipeline, ada, transfer):
    pipeline.chain.finalized = 0
    assert "is not final yet" in settle(ada, transfer).text
    assert pipeline.state(transfer) == "Mined"


def test_a_fresh_receipt_overrules_the_administrator(pipeline, ada, transfer):
    pipeline.chain.token_accepts = True
    assert "is Confirmed already" in settle(ada, transfer).text
    assert (pipeline.state(transfer), transfer.settled_by) == ("Confirmed", None)


@pytest.mark.core
def test_nothing_is_settled_without_a_fresh_receipt(pipeline, ada, transfer):
    pipeline.chain.intercept = lambda method, _: httpx2.Response(502) if "Receipt" in method else None
    assert "is unavailable" in settle(ada, transfer).text
    assert pipeline.state(transfer) == "Mined"


def test_nothing_is_settled_after_a_reorg(pipeline, ada, transfer):
    stale = pipeline.chain.eth_getTransactionReceipt(pipeline.get(transfer)["transaction_hash"])
    pipeline.chain.reorg()
    pipeline.chain.eth_getTransactionReceipt = lambda _: stale
    assert settle(ada, transfer).status_code == 400
    assert pipeline.state(transfer) == "Mined"


def test_the_export_has_the_amount_that_arrived(pipeline, ada):
    pipeline.broadcast(asset="USDC", amount="100")
    pipeline.chain.token_fee = 2 * 10**6
    pipeline.settle()
    response = ada.get(reverse("desk:payments", args=[pipeline.coordinator.organisation.id]))
    (row,) = csv.DictReader(io.StringIO(b"".join(response).decode("utf-8-sig"), newline=""))
    assert (row["amount"], row["amount received"]) == ("100", "98")
