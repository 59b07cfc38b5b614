"""Helpers and fixtures for paying from the web console, and for reading the results."""

import csv
import io

import pytest
from django.conf import settings
from django.urls import reverse
from embit.psbt import PSBT

from chains.decoders.ethereum import EvmTransaction
from foundation.runtime.jobs import Job
from mpc.xpub import ExtendedPublicKey
from quorate.evm import balance_cache, tasks
from quorate.restore.tasks import poll_due_chains
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.quorate.console.browsing import submit_form
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.payments.conftest import RECIPIENT
from tests.tss.request_helpers import create_member
from tests.tss.sign_requests import mark_signed
from tests.tss.simulation import SimulatedCoordinator
from tss.documents import parse_intent, parse_policy
from tss.models import TssRequest
from wire.summaries.effects import describe_effect

PAYMENT = {"to": RECIPIENT, "amount": "1", "asset": "ETH chain 1", "account": 0}
PAYOUT = (
    f"Payouts\nrecipient;asset;amount;external id;note\n{RECIPIENT};ETH;1,5;;Rent\n{RECIPIENT};USDC;20;;\n"
)


def build_psbt(coordinator: SimulatedCoordinator, *kinds: str) -> PSBT:
    """Return a PSBT that spends a coin of each script type."""
    xpub = coordinator.vault.root_keys.get(curve="SECP256K1").root_extended_public_key
    coins = [Coin(10**8, kind) for kind in kinds]
    return payment(ExtendedPublicKey.parse(xpub, "secp256k1"), coins, [(10**7, PAYEE)])


def mark_psbt_signed(request: TssRequest) -> None:
    TssRequest.objects.filter(pk=request.pk).update(state="Succeeded")
    mark_signed(request, recovery_id=0, der="")


def summary_and_payload(request: TssRequest) -> tuple[str, EvmTransaction, tuple[int, ...]]:
    """Return the summary that approvers read, and which bytes are signed by which key."""
    (reading,) = parse_intent(request.intent).decoded_payloads
    said = describe_effect(reading.effects[0], parse_policy(request.policy).book)
    return said, EvmTransaction.parse(reading.data), reading.items[0].path


@pytest.fixture
def olga(pipeline):
    create_member(pipeline.coordinator, "olga", "operator")
    return recently_logged_in("olga")


def pay(pipeline, browser, **fields):
    return submit_form(browser, "pay", pipeline.coordinator.vault.id, **PAYMENT | fields)


def exported(browser, coordinator, **filters):
    response = browser.get(reverse("desk:payments", args=[coordinator.organisation.id]), filters)
    return list(csv.DictReader(io.StringIO(b"".join(response).decode("utf-8-sig"), newline="")))


@pytest.fixture
def work(pipeline, monkeypatch):
    """Return a function that does what a worker does: run the queued refreshes, and then the sweep."""
    queued = []

    def dispatch(chain_id):
        while balance_cache.JOB.run_next(chain_id):
            pass

    def work():
        while queued:
            task, *arguments = queued.pop()
            if task == tasks.refresh_balances.name:
                tasks.refresh_balances(*arguments)
        poll_due_chains()

    monkeypatch.setattr(balance_cache.task_queue, "enqueue", lambda *message: queued.append(message))
    monkeypatch.setattr(balance_cache.JOB, "dispatch", dispatch)
    monkeypatch.setattr(Job, "dispatch", lambda job, lane: None)
    monkeypatch.setitem(
        settings.QUORATE, "ETHEREUM_NODES", {1: "https://me:secret@one.example/v3/secret?secret"}
    )
    return work
