"""Paying from the web console on a chain with an RPC provider, and following the transfers afterwards."""

import httpx2
import pytest
from django.conf import settings
from django.core.files.uploadedfile import SimpleUploadedFile
from django.urls import reverse

from quorate.console.exports import csv_writer
from quorate.console.payments import payment_history
from quorate.payments.models import Transfer
from tests.quorate.console.browsing import (
    hidden_fields,
    page,
    preview_and_submit,
    response_text,
    submit_form,
    words,
)
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.payments.paying import PAYMENT, PAYOUT, exported, olga, pay
from tests.quorate.payments.conftest import BOOK, RECIPIENT, pipeline
from tests.quorate.payments.fake_chain import ETHER, GWEI, TOKEN, RpcFailure
from tests.tss.request_helpers import create_member, go_offline, overwrite_policy
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from vaults import services as vaults
from wire.signing.transfer_request import EvmCall

__all__ = ["olga", "pipeline"]

pytestmark = pytest.mark.paired


def upload(pipeline, browser, text, **fields):
    file = SimpleUploadedFile("payouts.csv", text.encode("utf-8-sig"))
    values = {"file": file, "chain": 1, "account": 0, "external_id": "june"} | fields
    return submit_form(browser, "payout", pipeline.coordinator.vault.id, **values)


def test_the_nonce_and_the_fees_come_from_the_chain(pipeline, olga):
    for nonce in range(5):
        pipeline.chain.send_foreign(pipeline.sender, nonce, EvmCall(b"\1" * 20, 0, b""))
    pipeline.chain.mine()
    pipeline.chain.tip = 30 * GWEI
    request = preview_and_submit(olga, "pay", pipeline.coordinator.vault.id, **PAYMENT, gas_price="500")
    signed = request.transfer_attempts.get().transaction
    assert (signed.nonce, signed.tip, signed.gas_price) == (5, 30 * GWEI, 500 * GWEI)


def test_the_preview_shows_nonce_fee_balance_and_queue(pipeline, olga):
    pipeline.create(amount="2")
    shown = words(pay(pipeline, olga))
    assert f"Amount 1 ETH Asset ETH Recipient Not in the address book {RECIPIENT}" in shown
    assert "Network Ethereum Maximum fee 0.000084 ETH Nonce 1" in shown
    assert "Already queued ETH 1 100 2.000084" in shown
    assert "waits behind 1 earlier transfer from the same address, of which 1 still awaits approval" in shown
    assert Transfer.objects.count() == 1


def test_a_low_balance_a_low_fee_or_a_provider_outage_refuses_a_transfer_before_approval(pipeline, olga):
    assert "has 100 ETH, and this needs 500.000084 ETH" in words(
        pay(pipeline, olga, amount="500", act="send"), 400
    )
    assert "below the base fee" in words(pay(pipeline, olga, gas_price="0.1", act="send"), 400)
    pipeline.chain.intercept = lambda method, parameters: httpx2.Response(503)
    assert "is unavailable" in words(pay(pipeline, olga, act="send"), 400)
    assert not Transfer.objects.exists()


@pytest.mark.core
def test_a_form_that_is_submitted_twice_pays_once(pipeline, olga):
    token = hidden_fields(olga.get(reverse("desk:pay", args=[pipeline.coordinator.vault.id])))["token"]
    preview = hidden_fields(pay(pipeline, olga, amount="60", token=token))
    first = pay(pipeline, olga, **preview, act="send")
    pipeline.sign()
    pipeline.settle()
    # The user submits the preview again, or goes back, and the browser posts the form for a new preview.
    for again in (pay(pipeline, olga, **preview, act="send"), pay(pipeline, olga, amount="60", token=token)):
        assert again.headers["Location"] == first.headers["Location"]
    assert "was already submitted" in words(olga.get(first.headers["Location"]))
    assert Transfer.objects.count() == 1

    corrected = pay(pipeline, olga, amount="6", token=token)
    assert "already submitted with other values" in words(corrected, 400)
    pay(pipeline, olga, amount="6", token=hidden_fields(corrected, 400)["token"], act="send")
    assert Transfer.objects.count() == 2


def test_the_coin_of_a_configured_chain_is_offered_once_it_has_a_name(pipeline, olga):
    coin = {"chain": "chain 5", "contract": "", "symbol": "GoETH", "decimals": 18}
    overwrite_policy(pipeline.coordinator, book=BOOK | {"tokens": [coin]})
    shown = response_text(olga.get(reverse("desk:pay", args=[pipeline.coordinator.vault.id])))
    assert '<option value="GoETH chain 5">GoETH on chain 5</option>' in shown
    assert "POL on Polygon (sign only)" in shown.split('<optgroup label="Main networks">')[1]


def test_a_token_contract_as_recipient_is_refused_or_pointed_out(pipeline, olga):
    assert "is the contract of USDC itself" in words(pay(pipeline, olga, to=TOKEN, asset="USDC chain 1"), 400)
    assert "is the contract of USDC on Ethereum" in words(pay(pipeline, olga, to=TOKEN))
    assert "is the contract of" not in words(pay(pipeline, olga))


def test_a_transfer_says_whose_node_it_waits_for(pipeline, olga):
    transfer, (first, second, *_) = pipeline.create(), pipeline.coordinator.signers
    request = transfer.attempts.get().request
    first.decide(request)
    go_offline(first.node_id)
    second.decide(request)
    pipeline.track()
    for name, id in (("transfer", transfer.pk), ("request", request.pk)):
        assert words(page(olga, name, id)).count("must come online: Holder A.") == 1


def test_a_request_shows_the_state_of_its_transfer(pipeline, olga):
    transfer = pipeline.create()
    request = pipeline.sign()
    for label, step in (("Signed", pipeline.track), ("Broadcast", pipeline.settle), ("Confirmed", dict)):
        live = page(olga, "request_live", request.id).json()
        assert f">{label}</span>" in live["parts"]["status"]
        assert "Succeeded" not in live["parts"]["status"] + live["parts"]["timeline"]
        assert live["open"] == (label != "Confirmed")
        assert f" to {RECIPIENT} Sign · Success {label} " in words(olga.get(reverse("admin:requests")))
        step()
    transfer.refresh_from_db()
    shown = words(page(olga, "transfer", transfer.pk))
    assert f"Nonce 0 Transaction hash {transfer.transaction_hash} Block 1, mined" in shown
    assert "Fee paid 0.000042 ETH" in shown
    assert "Speed up" not in shown


def test_without_a_provider_a_transfer_is_signed_but_not_broadcast(pipeline, olga):
    pay(pipeline, olga, asset="POL chain 137", nonce=7, gas_price=90, priority_fee=30, act="send")
    request = pipeline.sign()
    pipeline.track()
    attempt = request.transfer_attempts.get()
    assert (attempt.transaction.nonce, attempt.transaction.tip) == (7, 30 * GWEI)
    for name, id in (("request", request.id), ("transfer", attempt.transfer_id)):
        shown = words(page(olga, name, id))
        assert "Signed, not broadcast" in shown
        assert attempt.signed in shown
    file = olga.get(reverse("admin:request_signed", args=[request.id, 1, "txn"]))
    assert file.content.decode() == f"0x{attempt.signed}"


def test_approvers_are_told_that_later_transfers_wait(pipeline, olga):
    first, second = pipeline.create(), pipeline.create()
    pipeline.sign(second)
    pipeline.track()
    notice = "1 later transfer waits for this request"
    assert notice in words(page(olga, "request", pipeline.newest_request(first).id))
    assert notice not in words(page(olga, "request", pipeline.newest_request(second).id))
    queue = words(page(olga, "transfers", first.vault_id))
    assert f"The queue waits for nonce 0. Transfer {first.pk} is not approved" in queue
    assert "Fill gap" not in queue


def test_a_transfer_is_sped_up_and_cancelled_and_exported_once(pipeline, olga):
    transfer = pipeline.broadcast(amount="7", external_id="00123")
    form = reverse("desk:replace_transfer", args=[transfer.pk])
    assert olga.get(reverse("desk:stuck", args=[pipeline.newest_request().id])).headers["Location"] == form
    for instead in ("same", "nothing"):
        shown = response_text(page(olga, "transfer", transfer.pk))
        assert form in shown
        assert "outlives a freeze" in shown
        preview_and_submit(olga, "replace_transfer", transfer.pk, instead=instead, rise=25)
        assert form not in response_text(page(olga, "transfer", transfer.pk))
        pipeline.sign(transfer)
        pipeline.track()
    pipeline.settle()
    assert (pipeline.state(transfer), pipeline.chain.paid_to(RECIPIENT)) == ("Cancelled", 0)
    rows = exported(olga, pipeline.coordinator)
    assert [(row["status"], row["amount"], bool(row["fee"])) for row in rows] == [
        ("Cancellation", "", True),
        ("Speed-up", "", False),
        ("Cancelled", "7", False),
    ]
    assert rows[0]["hash"] == transfer.included_hash
    assert {(row["transfer"], row["external id"]) for row in rows} == {(str(transfer.pk), "'00123")}


def test_a_sped_up_transfer_has_its_amount_hash_and_fee_in_one_row(pipeline, olga):
    transfer = pipeline.broadcast(amount="7")
    preview_and_submit(olga, "replace_transfer", transfer.pk, instead="same", rise=100)
    pipeline.sign(transfer)
    pipeline.settle()
    faster, paid = exported(olga, pipeline.coordinator)
    assert [paid[name] for name in ("status", "amount", "fee", "fee currency", "nonce", "hash")] == [
        *("Confirmed", "7", "0.000063", "ETH", "0"),
        pipeline.chain.mined()[0].hash,
    ]
    assert paid["time mined (UTC)"]
    assert (faster["amount"], faster["fee"]) == ("", "")


def test_an_unsigned_transfer_is_neither_replaced_nor_requested_again(pipeline, olga):
    transfer = pipeline.create()
    refused = submit_form(olga, "replace_transfer", transfer.pk, instead="nothing", rise=25, act="send")
    assert "cancel its request" in words(refused, 400)
    request = pipeline.reject()
    shown = words(page(olga, "request", request.id))
    assert "Request again" not in shown
    assert "by Holder A: rejected by" not in shown
    assert "Create a new transfer" in words(submit_form(olga, "again", request.id), 400)


def test_a_nonce_gap_can_be_filled_from_the_transfer_queue_page(pipeline, olga):
    transfer = pipeline.create(nonce=1)
    pipeline.sign()
    pipeline.track()
    form = reverse("desk:fill_gap", args=[transfer.pk])
    assert form in response_text(page(olga, "transfers", transfer.vault_id))
    preview_and_submit(olga, "fill_gap", transfer.pk)
    assert "no gap to fill" in words(submit_form(olga, "fill_gap", transfer.pk, act="send"), 400)
    pipeline.sign()
    pipeline.settle()
    assert pipeline.state(transfer) == "Confirmed"
    filler = exported(olga, pipeline.coordinator)[0]
    assert [filler[name] for name in ("nonce", "amount", "fee")] == ["0", "", "0.000042"]


def test_the_history_is_filtered_and_paged(pipeline, olga, monkeypatch):
    paid = pipeline.broadcast(description="Rent of May")
    pipeline.settle()
    token = pipeline.create(asset="USDC", external_id="inv-7")

    def found(**query):
        history = page(olga, "transfers", paid.vault_id, **query).context["history"]
        return [row.source for row in history]

    assert found() == found(text=RECIPIENT.lower(), chain=1) == [token, paid]
    assert found(state="Confirmed") == found(text="rent") == found(text=paid.transaction_hash) == [paid]
    assert found(asset="usdc") == found(text="inv-7") == [token]
    assert found(until="2020-01-01") == found(state="Lost") == []
    monkeypatch.setattr(payment_history, "PAGE_SIZE", 1)
    assert f"?after={token.pk}" in response_text(page(olga, "transfers", paid.vault_id))
    assert (found(), found(after=token.pk)) == ([token], [paid])


def test_transfers_are_visible_only_in_their_organisation(pipeline):
    transfer = pipeline.broadcast()
    auditor = create_member(pipeline.coordinator, "rob", "auditor")
    rob = recently_logged_in("rob")
    assert "Speed up" not in words(page(rob, "transfer", transfer.pk))
    assert page(rob, "transfer_live", transfer.pk).json()["state"] == "Broadcast"
    type(auditor).objects.filter(pk=auditor.pk).update(
        organisation=vaults.create_organisation(actor=SYSTEM, name="Globex")
    )
    for name in ("transfer", "transfer_live"):
        assert page(rob, name, transfer.pk).status_code == 404


@pytest.mark.core
def test_a_batch_has_one_approval_and_pays_once(pipeline, olga):
    preview = upload(pipeline, olga, PAYOUT)
    assert "ETH 1.5 100 0 USDC 20 1,000 0" in words(preview)
    assert f"Payment 2 of 2, recipient {RECIPIENT}: Not in the address book." in words(preview)
    fields, vault_id = hidden_fields(preview), pipeline.coordinator.vault.id
    first, second = (submit_form(olga, "payout", vault_id, **fields, act="send") for _ in range(2))
    assert first.headers["Location"] == second.headers["Location"]
    request = TssRequest.objects.get(type="Sign")
    pipeline.sign()
    pipeline.settle()
    assert pipeline.chain.paid_to(RECIPIENT) == 15 * ETHER // 10
    rows = exported(olga, pipeline.coordinator)
    assert [(row["status"], row["amount"], row["nonce"], row["note"]) for row in rows] == [
        ("Confirmed", "1.5", "0", "Rent"),
        ("Confirmed", "20", "1", ""),
    ]
    Transfer.objects.filter(nonce=1).update(state="Reverted")
    assert "1 confirmed, 1 reverted" in words(page(olga, "request", request.id))


def test_the_review_of_a_batch_points_out_identical_rows(pipeline, olga):
    rows = ("ETH,1,", "USDC,1,", "ETH,1.0,a", "ETH,2,b", "ETH,2,c", "ETH,1,")
    text = "to,asset,amount,external id\n" + "\n".join(f"{RECIPIENT},{each}" for each in rows)
    shown = words(upload(pipeline, olga, text))
    assert ("Rows 2, 4 and 7 pay the same amount" in shown, shown.count("pay the same amount")) == (True, 1)


def test_a_search_finds_only_the_matching_transfer_of_a_batch(pipeline, olga):
    upload(pipeline, olga, PAYOUT, act="send")
    for text, nonces in {"20 usdc": [1], "1,5": [0], "rent": [0], "ent": [0], "20 eth": []}.items():
        history = page(olga, "transfers", pipeline.coordinator.vault.id, text=text).context["history"]
        assert [row.source.nonce for row in history] == nonces, text


@pytest.mark.core
def test_a_search_for_the_request_id_of_a_batch_finds_all_its_transfers(pipeline, olga):
    upload(pipeline, olga, PAYOUT, act="send")
    vault = pipeline.coordinator.vault
    history = page(olga, "transfers", vault.id, text=vault.tss_requests.get(type="Sign").pk).context[
        "history"
    ]
    assert sorted(row.source.nonce for row in history) == [0, 1]


def test_errors_of_a_batch_name_the_row_of_the_file(pipeline, olga):
    assert "Row 3: the amount “1,000” is ambiguous" in words(
        upload(pipeline, olga, PAYOUT.replace("1,5", "1,000")), 400
    )
    pipeline.create(external_id="inv-7")
    assert "Row 4: the external id “inv-7” already belongs" in words(
        upload(pipeline, olga, PAYOUT.replace("20;;", "20;inv-7;")), 400
    )

    def refuse_tokens(method, parameters):
        if method == "eth_estimateGas" and parameters[0]["data"] != "0x":
            raise RpcFailure("execution reverted", 3)

    pipeline.chain.intercept = refuse_tokens
    assert "Row 4: The transaction would fail" in words(upload(pipeline, olga, PAYOUT, act="send"), 400)
    assert Transfer.objects.count() == 1


def test_a_batch_without_a_provider_counts_from_the_first_nonce(pipeline, olga, monkeypatch):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {})
    upload(pipeline, olga, PAYOUT, nonce=4, gas_price=30, act="send")
    assert sorted(Transfer.objects.values_list("nonce", flat=True)) == [4, 5]


def test_the_export_has_every_request(pipeline, olga, monkeypatch):
    monkeypatch.setattr(csv_writer, "_ROWS_PER_CHUNK", 2)
    created = [pipeline.create() for _ in range(5)]
    TssRequest.objects.update(created_at=created[0].created_at)
    assert sorted(row["nonce"] for row in exported(olga, pipeline.coordinator)) == list("01234")


def test_a_policy_change_warns_that_signed_transfers_outlive_it(pipeline, olga):
    vault_id = pipeline.coordinator.vault.id
    olga.post(reverse("desk:book_presets", args=[vault_id]), {"presets": "DAI-1"})
    for form in ("rules", "book_draft"):
        shown = words(olga.get(reverse(f"desk:{form}", args=[vault_id])))
        assert "already signed outlives a freeze or a policy change" in shown


def test_a_fee_is_refused_in_the_unit_in_which_it_was_typed(pipeline, olga):
    assert "0.1 gwei is below the base fee of 1 gwei" in words(pay(pipeline, olga, gas_price="0.1"), 400)


def test_a_nonce_that_leaves_a_gap_has_a_warning(pipeline, olga):
    pipeline.create()
    warning = "The nonce is 90, but the next free nonce was 1 "
    assert "next free nonce was" not in words(pay(pipeline, olga, nonce=1))
    assert "next free nonce was" not in words(upload(pipeline, olga, PAYOUT, nonce=1))
    assert warning in words(pay(pipeline, olga, nonce=90))
    request = preview_and_submit(olga, "pay", pipeline.coordinator.vault.id, **PAYMENT, nonce=90)
    assert warning in words(page(olga, "request", request.pk))


def test_the_export_names_a_test_network(pipeline, olga, monkeypatch):
    pipeline.chain.chain_id = 31337
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {31337: settings.QUORATE["ETHEREUM_NODES"][1]})
    pipeline.create(chain_id=31337)
    assert exported(olga, pipeline.coordinator)[0]["chain"] == "Local chain"
