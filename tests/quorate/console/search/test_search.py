"""The search for requests by recipient, address, transaction hash, amount and note."""

import hashlib
import re

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from embit.transaction import Transaction

from foundation.audit.models import PendingEvent
from foundation.audit.sequencer import append_pending, current_rows
from mpc.base58 import b58encode
from mpc.message_hash import hash_message
from mpc.signing import Signature
from quickstart import payments
from quorate.console.search import request_list
from quorate.dashboard import tasks
from quorate.dashboard.models import SearchTerm
from quorate.search import index, terms
from tests.chains.decoders import cosmos_samples, solana_samples, tron_samples
from tests.quorate.console.browsing import preview_and_submit
from tests.quorate.console.conftest import browser_of, olga
from tests.quorate.console.payments.paying import build_psbt
from tests.tss.request_helpers import overwrite_policy
from tests.tss.sign_requests import mark_signed
from tests.tss.simulation import SYSTEM
from tss.ceremonies import signatures
from tss.documents import parse_intent
from tss.models import TssRequest
from vaults import services as vaults
from wire.intents.sign_batch import BatchItem, SignBatch

__all__ = ["olga"]

pytestmark = [pytest.mark.paired, pytest.mark.embedded]

PAYROLL = payments.ADDRESS_BOOK.payees[0].address
INCOMPLETE = "still being added to the search"


def search(browser, text, **more):
    response = browser.get(reverse("admin:requests"), {"text": text, **more})
    assert response.status_code == 200
    return response


def found(browser, text, **more):
    return [row.pk for row in search(browser, text, **more).context["found"].rows]


def build_index():
    while index.index_next_requests():
        pass


def request_signature(treasury, message, scheme="ecdsa", hash="keccak256", **fields):
    batch = SignBatch(scheme, hash, (BatchItem(message, (44, 60)),))
    return treasury.request(type="Sign", batch=batch, target_group_id="", **fields)


def pay(treasury, usdc, **fields):
    return request_signature(treasury, payments.build_transaction(usdc, nonce=0), **fields)


def complete(request, **signature):
    """Leave the rows that a successful ceremony leaves, and return the signed transaction."""
    TssRequest.objects.filter(pk=request.pk).update(state="Succeeded")
    mark_signed(request, **signature)
    SYSTEM.record_audit_event(
        "tss_request.succeeded", f"tss_request:{request.pk}", {}, request.organisation_id
    )
    request.refresh_from_db()
    (output,) = signatures.assemble_signed_payloads(request, signatures.serialize_signatures(request))
    return bytes.fromhex(output["transaction"])


@pytest.fixture
def treasury(keyed):
    overwrite_policy(keyed, book=payments.ADDRESS_BOOK.to_json())
    return keyed


def test_a_payment_is_found_as_people_type_and_paste_it(treasury, ann):
    build_index()
    wanted = pay(treasury, 12_500, description="Gehälter für März, INV-2026/17").pk
    other = request_signature(treasury, tron_samples.COINS, hash="sha256", description="Rent").pk
    tasks.advance_plans_and_index()
    token = payments.ADDRESS_BOOK.tokens[0].contract
    for text in (
        *("payroll", "PAYR", "usdc", "payroll 12,500 USDC"),
        *("12500", "12,500.00", "12 500", "12.500,0", "$12,500"),
        *(PAYROLL, PAYROLL.lower(), PAYROLL[2:], PAYROLL[:8], f"\u200b{PAYROLL[:20]}\n{PAYROLL[20:]} "),
        *(
            f"{PAYROLL[:6]}…{PAYROLL[-4:]}",
            f"eth:{PAYROLL}",
            f"https://etherscan.io/address/{PAYROLL}#tokentxns",
        ),
        f"ethereum:{token}@1/transfer?address={PAYROLL}&uint256=1e6",
        *("MÄRZ", "ma\u0308rz gehälter", "hälter", "inv-2026/17", "17"),
    ):
        assert found(ann, text) == [wanted], text
    assert found(ann, "rent") == [other]
    # The fee is at most 0.004 ETH, and an amount is not matched by its start.
    for text in (
        "1250",
        "125000",
        "0.004",
        "payroll rent",
        "roll",
        f"{PAYROLL[:6]}…0000",
        "%",
        "_",
        "#",
        "=",
    ):
        assert found(ann, text) == [], text
    assert found(ann, "payroll", stands="failed") == []


def test_an_evm_hash_is_found_once_the_transaction_is_signed(treasury, ann):
    request = pay(treasury, 1)
    signed = parse_intent(request.intent).decoded_payloads[0].signed([Signature(b"\1" * 64, b"", 1)])
    hash = hash_message("keccak256", bytes.fromhex(signed["transaction"])).hex()
    build_index()
    assert found(ann, hash) == []
    complete(request, recovery_id=1)
    assert INCOMPLETE in search(ann, hash).text
    build_index()
    for text in (hash, f"0x{hash.upper()}", f"https://etherscan.io/tx/0x{hash}"):
        assert found(ann, text) == [request.pk]
    assert INCOMPLETE not in search(ann, hash).text


def test_payments_on_the_other_chains_are_found_by_address_amount_and_hash(treasury, ann, olga):
    solana = request_signature(treasury, solana_samples.TRANSFER, "ed25519", "none")
    tron = request_signature(treasury, tron_samples.COINS, hash="sha256")
    cosmos = request_signature(treasury, cosmos_samples.WITH_A_NOTE, hash="sha256")
    bitcoin = preview_and_submit(
        olga, "bitcoins", treasury.vault.id, data=build_psbt(treasury, "p2wpkh").to_base64()
    )
    complete(solana)
    complete(tron, recovery_id=0)
    hashes = {
        solana: b58encode(b"\1" * 64),
        tron: hashlib.sha256(tron_samples.COINS).hexdigest(),
        cosmos: hashlib.sha256(complete(cosmos, recovery_id=0)).hexdigest().upper(),
        bitcoin: Transaction.parse(complete(bitcoin, recovery_id=0)).txid().hex(),
    }
    build_index()
    for request, hash in hashes.items():
        address = parse_intent(request.intent).decoded_payloads[0].effects[0].to
        assert found(ann, hash) == found(ann, address) == [request.pk], address
    address = parse_intent(bitcoin.intent).decoded_payloads[0].effects[0].to
    for text in ("0.10 btc", "0,1", address.upper(), f"bitcoin:{address}?amount=0.1"):
        assert found(ann, text) == [bitcoin.pk], text
    assert found(ann, "account 17") == [cosmos.pk]


def test_requests_from_before_the_index_are_added_in_steps_despite_a_corrupt_one(treasury, ann, monkeypatch):
    monkeypatch.setattr(index, "_OLD_REQUESTS_PER_STEP", 2)
    oldest, corrupt, *newer = sorted(pay(treasury, 5, description="März").pk for _ in range(4))
    TssRequest.objects.filter(pk=corrupt).update(intent="{")
    current_rows().delete()
    assert index.index_next_requests()
    assert sorted(found(ann, "payroll")) == newer
    assert INCOMPLETE in search(ann, "payroll").text
    build_index()
    assert sorted(found(ann, "payroll")) == [oldest, *newer]
    assert SearchTerm.objects.filter(request=corrupt, term="märz").exists()
    assert INCOMPLETE not in search(ann, "payroll").text


def test_a_search_reports_pending_audit_events_and_leaves_them_to_the_worker(treasury, ann):
    build_index()
    pay(treasury, 5)
    backlog = PendingEvent.objects.count()
    assert INCOMPLETE in search(ann, "payroll").text
    assert PendingEvent.objects.count() == backlog > 0
    append_pending()
    assert INCOMPLETE in search(ann, "payroll").text


def test_a_backlog_is_indexed_completely_and_a_crash_loses_nothing(treasury, ann, monkeypatch):
    build_index()
    monkeypatch.setattr(index, "_EVENTS_PER_STEP", 2)
    ids = [pay(treasury, 5).pk for _ in range(3)]
    with monkeypatch.context() as patch:
        patch.setattr(index, "request_terms", lambda *_: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            index.index_next_requests()
    build_index()
    assert found(ann, "5") == ids[::-1]


def test_a_search_decodes_only_its_page_and_makes_a_constant_number_of_queries(treasury, ann, monkeypatch):
    def count_queries():
        build_index()
        with monkeypatch.context() as patch, CaptureQueriesContext(connection) as queries:
            patch.delattr(terms, "load_documents")
            search(ann, "payroll")
        return len(queries)

    monkeypatch.setattr(request_list, "PAGE_SIZE", 3)
    ids = [pay(treasury, 1).pk]
    count_queries()
    few = count_queries()
    # One request matches by its note and not by its terms, so the pages merge two result lists.
    ids += [
        treasury.request(type="Refresh", description="Thepayroll").pk,
        *(pay(treasury, 2).pk for _ in range(3)),
    ]
    assert count_queries() == few
    after = re.search(r"after=(\d+)", search(ann, "payroll").text)[1]
    assert found(ann, "payroll") + found(ann, "payroll", after=after) == ids[::-1]


def test_another_organisation_finds_nothing(treasury, root):
    request = pay(treasury, 7)
    build_index()
    other = vaults.create_organisation(actor=SYSTEM, name="Globex")
    user = vaults.create_user(actor=SYSTEM, username="gus", password="a long password")
    vaults.add_member(actor=SYSTEM, organisation=other, user=user, role="admin", name="Gus")
    assert (found(browser_of("gus"), PAYROLL), found(root, PAYROLL)) == ([], [request.pk])


@pytest.mark.core
def test_odd_input_is_searched_or_refused_at_its_field(coordinator, ann):
    for text in (
        "9" * 300,
        "0." + "1" * 200,
        "a b " * 70,
        "ethereum:@0",
        "bitcoin:?amount=",
        "\u0663",
        "\x01",
    ):
        assert found(ann, text) == []
    for query in ({"text": "a\0b"}, {"text": "a" * 301}, {"since": "2026-02-01", "until": "2026-01-01"}):
        assert "Correct the filters" in ann.get(reverse("admin:requests"), query).text
