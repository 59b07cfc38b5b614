"""Each condition that decides whether a transaction has paid, and whether its block is final."""

from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from django.conf import settings
from django.db.models import Q

from quorate.evm.provider import Block
from quorate.evm.transfers.receipts import Receipt, TransferEvent
from quorate.evm.transfers.tracking.evidence import Verdict, judge, judge_again
from quorate.evm.transfers.tracking.finality import Finality, in_final_block, read_finality
from quorate.payments.models import Account, ChainFinality, Transfer

pytestmark = pytest.mark.django_db

TOKEN, SENDER, RECIPIENT = (f"0x{digit * 40}" for digit in "123")
HEAD = Block(100, "0x64", datetime(2030, 1, 1, tzinfo=UTC), None, None)
FINALIZED = replace(HEAD, number=90, hash="0x5a")
WITHOUT_EVENT = Receipt("0xaa", HEAD.number, HEAD.hash, succeeded=True, fee=1, events=())
PAID = replace(WITHOUT_EVENT, events=(TransferEvent(TOKEN, SENDER, RECIPIENT, 9),))
PAID_ELSEWHERE = replace(WITHOUT_EVENT, events=(TransferEvent(TOKEN, SENDER, SENDER, 9),))
FAILED = replace(WITHOUT_EVENT, succeeded=False)
RETURNED_FALSE = {"to": TOKEN, "input": "0xa9059cbb", "output": f"0x{0:064x}"}


class Provider:
    """A chain whose URLs give these receipts and call frames."""

    chain_id = 1

    def __init__(self, receipts=(), frames=(), finalized=None):
        self.receipts, self.frames, self.finalized = receipts, frames, finalized

    def read_each(self, parse, method, *parameters):
        if method == "eth_getTransactionReceipt":
            yield from self.receipts
        elif method == "debug_traceTransaction":
            for frame in self.frames:
                with suppress(ValueError):
                    yield parse(frame)

    def finalized_block(self, head):
        return self.finalized


def transfer(**columns):
    usual = {"token": TOKEN, "amount": 10, "state": "Mined", "block_hash": HEAD.hash}
    return Transfer(account=Account(address=SENDER), recipient=RECIPIENT, data="a9059cbb", **usual | columns)


@pytest.mark.parametrize(
    ("receipt", "others", "columns", "verdict"),
    [
        (PAID, [], {}, Verdict("Confirmed", 9)),
        (PAID_ELSEWHERE, [], {}, Verdict("Mined")),
        (WITHOUT_EVENT, [PAID], {}, Verdict("Confirmed", 9)),
        (WITHOUT_EVENT, [], {"token": ""}, Verdict("Confirmed")),
        (WITHOUT_EVENT, [], {"amount": 0}, Verdict("Confirmed")),
        (WITHOUT_EVENT, [], {"amount_received": 9}, Verdict("Confirmed", 9)),
        (WITHOUT_EVENT, [], {"amount_received": 0}, Verdict("Reverted", 0)),
        (WITHOUT_EVENT, [], {"amount_received": 9, "block_hash": "0xff"}, Verdict("Mined")),
        (FAILED, [FAILED], {}, Verdict("Reverted")),
        (FAILED, [PAID], {}, Verdict("Mined", is_disputed=True)),
        (FAILED, [], {"amount_received": 9}, Verdict("Mined", 9, is_disputed=True)),
    ],
)
def test_the_outcome_follows_from_all_evidence_about_the_same_block(receipt, others, columns, verdict):
    assert judge(Provider(others), transfer(**columns), receipt) == verdict


@pytest.mark.core
@pytest.mark.parametrize(
    ("frames", "outcome"),
    [
        ([RETURNED_FALSE], "Reverted"),
        ([RETURNED_FALSE, RETURNED_FALSE | {"output": None}], "Mined"),
        ([RETURNED_FALSE | {"error": "out of gas"}], "Mined"),
        ([RETURNED_FALSE | {"to": SENDER}], "Mined"),
    ],
)
def test_a_token_has_refused_only_if_all_traces_of_its_call_agree(frames, outcome):
    assert judge(Provider(frames=frames), transfer(), WITHOUT_EVENT).outcome == outcome


def test_a_second_judgement_needs_a_receipt_and_ignores_what_another_transaction_paid():
    assert judge_again(Provider(), transfer()) is None
    assert judge_again(Provider([PAID]), transfer()) == Verdict("Confirmed", 9)
    assert judge_again(Provider([PAID]), transfer(state="Broadcast", outcome="Replaced")) == Verdict(
        "Replaced"
    )


@pytest.mark.core
def test_a_configured_depth_counts_the_head_and_overrides_the_provider(db, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {1: 3})
    assert in_final_block(Provider(finalized=FINALIZED), HEAD) == Q(block_number__lte=98)


def test_no_block_is_final_on_a_chain_that_has_stopped_finalising(db):
    ChainFinality.objects.bulk_create(ChainFinality(chain_id=each, refusals=3) for each in (1, 5))
    assert read_finality(Provider(finalized=FINALIZED), HEAD) == Finality(90, FINALIZED.hash)
    assert read_finality(Provider(), HEAD) == Finality(-1)
    assert not ChainFinality.objects.get(chain_id=5).has_finalized_block


@pytest.mark.core
def test_from_the_third_refusal_on_a_final_block_needs_depth_and_age(db):
    nothing = Q(block_number__lte=-1)
    fallback = Q(block_number__lte=37, mined_at__lte=HEAD.time - timedelta(minutes=30))
    assert [in_final_block(Provider(), HEAD) for _ in range(4)] == [nothing, nothing, fallback, fallback]
    assert ChainFinality.objects.get().refusals == 3
