"""A vault's tabs: health, key holders and policy in plain words, old URLs, and the cost of each tab."""

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from chains.addresses import evm_checksum_address
from quorate.console.payments import payment_history
from quorate.console.vaults import policy_overview
from quorate.search import index
from tests.chains.evm_builders import PAYEE, transaction, usdc_transfer
from tests.quorate.console.browsing import TABS, count_queries, page, words
from tests.quorate.console.payments.paying import build_psbt, mark_psbt_signed
from tests.tss.request_helpers import overwrite_policy, replace_holder
from tests.tss.sign_requests import sign, sign_params
from tss.models import Freeze, ShareBackup, ShareSet, TssRequest
from vaults import services as vaults
from vaults.models import Node
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload


def found(client, coordinator, **query):
    return [row.source for row in page(client, "transfers", coordinator.vault.id, **query).context["history"]]


def test_the_health_line_names_the_most_urgent_problem(keyed, ann):
    def label():
        shown = page(ann, "vault", keyed.vault.id).context["health"].label
        assert shown in words(ann.get(reverse("admin:vaults")))
        return shown

    def back_up(signer, **times):
        share_set = ShareSet.objects.get(active=True)
        ShareBackup.objects.update_or_create(share_set=share_set, node_id=signer.node_id, defaults=times)

    a, b, c = keyed.signers
    now = timezone.now()
    Node.objects.update(last_seen_at=None)
    assert label() == "Cannot sign now"
    Node.objects.exclude(pk=c.node_id).update(last_seen_at=now + timedelta(hours=1))
    back_up(a, made_at=now, drilled_at=now)
    assert label() == "Backups missing"
    back_up(b, made_at=now, drilled_at=now - timedelta(days=400))
    assert label() == "Backups untested"
    back_up(b, drilled_at=now)
    assert label() == "Ready"
    replace_holder(keyed, c, *keyed.join("Dave"))
    assert label() == "Holder being replaced"
    vaults.mark_exported(keyed.vault)
    assert label() == "Key exported"
    Freeze.objects.create(vault=keyed.vault, node_id=a.node_id, time=now, word={})
    assert label() == "Frozen"


def test_after_a_recovery_the_tabs_show_the_replacement(keyed, recovery_group, ann):
    replace_holder(keyed, keyed.signers[1], *keyed.join("Dave"))
    assert "to be replaced by Dave" in words(page(ann, "vault_holders", keyed.vault.id))
    keyed.succeeded(type="Recovery", source_group_id=str(recovery_group.id))
    group = ann.get(reverse("admin:group", args=[keyed.vault.id, keyed.group.id]))
    for response in (group, *(page(ann, tab, keyed.vault.id) for tab in ("vault_holders", "vault_recovery"))):
        assert ">Dave<" in response.text
        assert ">Holder B<" not in response.text


@pytest.mark.core
def test_the_policy_is_stated_in_plain_words(keyed, ann):
    payees = [
        {"name": f"Supplier {n}", "chain": "chain 1", "address": evm_checksum_address(bytes([n]) * 20)}
        for n in range(1, 9)
    ]
    overwrite_policy(
        keyed,
        book={"payees": payees, "tokens": []},
        spending=[{"above": {"ETH": "10"}, "approvals": 3}],
        request_lifetime=36 * 3600 * 1000,
    )
    shown = words(page(ann, "vault_policy", keyed.vault.id))
    for sentence in (
        "Administrators, operators and service accounts may request a payment.",
        "needs the approval of 2 of the 3 holders of the Main group. The requester's",
        "A request expires after 36 hours.",
        "also of the address book, needs the approval of 3 of the 3 holders",
        "Nobody may request an export.",
        "10 ETH 3 approvals",
        "the first 5 of 8 recipients",
    ):
        assert sentence in shown
    assert "Supplier 6" not in shown
    assert "Change the rules" not in shown


@pytest.mark.parametrize(
    ("ms", "text"), [(86_400_000, "1 day"), (5_400_000, "90 minutes"), (61_000, "61 seconds")]
)
def test_durations_are_formatted_without_rounding(ms, text):
    assert policy_overview.format_duration(ms) == text


def test_a_bitcoin_payment_is_listed_with_amount_recipient_and_status(keyed, ann):
    psbt = build_psbt(keyed, "p2wpkh")
    batch = SignBatch("ecdsa", "", (), (SignPayload("psbt", psbt.serialize(), ()),))
    mark_psbt_signed(keyed.request(**sign_params(batch=batch)))
    address = psbt.tx.vout[0].script_pubkey.address()
    row = f"Bitcoin To an unlisted address {address} Signed, not broadcast \u22120.1 BTC"
    assert row in words(page(ann, "transfers", keyed.vault.id, chain="Bitcoin", state="Signed"))
    assert row not in words(page(ann, "transfers", keyed.vault.id, chain="Solana"))
    for text in ("0.1 btc", psbt.tx.txid().hex()):
        assert row in words(page(ann, "transfers", keyed.vault.id, text=text))
    assert found(ann, keyed, text="0.2 btc") == []


def test_a_search_shows_only_the_matching_payments_of_a_request_and_knows_todays_names(keyed, ann):
    items = BatchItem(usdc_transfer(), (0,)), BatchItem(transaction(b"\x11" * 20, b"call"), (1,))
    request = keyed.request(**sign_params(batch=SignBatch("ecdsa", "keccak256", items)), description="Rent")
    TssRequest.objects.filter(pk=request.pk).update(external_id="2026.17")
    for text, count in ((PAYEE.hex(), 1), ("rent", 2), ("2026.17", 2)):
        response = page(ann, "transfers", keyed.vault.id, text=text)
        assert [len(row.payments) for row in response.context["history"]] == [count]
        assert "results may be missing" in words(response)
    index.index_next_requests()
    acme = {"name": "Acme", "chain": "chain 1", "address": evm_checksum_address(PAYEE)}
    overwrite_policy(keyed, book={"payees": [acme], "tokens": []})
    assert found(ann, keyed, text="acme") == [request]
    assert "results may be missing" not in words(page(ann, "transfers", keyed.vault.id, text="acme"))


def test_a_page_is_empty_before_older_payments_only_if_its_time_is_up(keyed, ann, monkeypatch):
    monkeypatch.setattr(payment_history, "PAGE_SIZE", 1)
    monkeypatch.setattr(payment_history, "_SCAN_FACTOR", 2)
    payment = sign(keyed, usdc_transfer())
    _, second, _ = (sign(keyed, b"Hello") for _ in range(3))
    assert found(ann, keyed) == found(ann, keyed, chain=1) == [payment]
    monkeypatch.setattr(payment_history, "_MAX_SCAN_S", 0)
    assert found(ann, keyed, text=PAYEE.hex()) == [payment]
    first_page = page(ann, "transfers", keyed.vault.id)
    assert "search further back" in words(first_page)
    assert first_page.context["older"] == f"after={second.pk}"
    last_page = page(ann, "transfers", keyed.vault.id, after=second.pk).context
    assert ([row.source for row in last_page["history"]], last_page["older"]) == ([payment], "")
    assert page(ann, "transfers", keyed.vault.id, after="\0").status_code == 404


def test_query_count_of_the_tabs_does_not_grow_with_the_requests(keyed, ann):
    def costs():
        return {tab: count_queries(ann, tab, str(keyed.vault.id)) for tab in (*TABS, "balances")}

    sign(keyed, usdc_transfer())
    costs()  # The first request fills caches.
    before = costs()
    for _ in range(6):
        sign(keyed, transaction(PAYEE, b"call"))
    assert costs() == before
    assert "All open requests" in words(page(ann, "vault", keyed.vault.id))


@pytest.mark.core
def test_vaults_are_found_by_name(coordinator, ann):
    def found(name):
        return [line["vault"] for line in ann.get(reverse("admin:vaults"), {"name": name}).context["lines"]]

    assert (found("treas"), found("other"), found("\0")) == ([coordinator.vault], [], [])
