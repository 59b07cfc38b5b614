"""The Pay form without an RPC provider: recipients, amounts and the address book; and the CSV export."""

import csv
import io
from operator import length_hint
from typing import Any

import pytest
from asgiref.sync import async_to_sync
from django.test import Client as Browser
from django.urls import reverse

from quorate.console.exports.csv_writer import csv_response, format_cell
from tests.chains.evm_builders import BOOK, PAYEE, PAYEE_TEXT
from tests.quorate.console.browsing import preview_and_submit, response_text, submit_form
from tests.quorate.console.payments.paying import exported, summary_and_payload
from tests.tss.request_helpers import overwrite_policy
from tests.tss.sign_requests import PAYMENT, replace_payment, signed_payment
from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss.documents import parse_intent
from tss.models import TssRequest

PAID = {
    "to": "payroll",
    "amount": "12500",
    "asset": "USDC chain 1",
    "account": 0,
    "gas_price": 30,
    "nonce": 0,
}


@pytest.mark.core
def test_the_pay_form_builds_exact_payments_to_an_address_book_recipient(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    overwrite_policy(keyed, book=BOOK.to_json())
    said, payment, path = summary_and_payload(
        preview_and_submit(olga, "pay", keyed.vault.id, **PAID, description="September")
    )
    assert said == f"Pay 12,500 USDC to payroll ({PAYEE_TEXT}) on Ethereum."
    assert (payment.nonce, payment.gas_price, path) == (0, 30 * 10**9, (44, 60, 0, 0, 0))
    coin = PAID | {"to": f"ethereum:{PAYEE_TEXT.lower()}\u200b", "asset": "ETH chain 1"}
    coin |= {"amount": "12345678901.123456789012345678", "nonce": 1}
    said, payment, _ = summary_and_payload(preview_and_submit(olga, "pay", keyed.vault.id, **coin))
    assert said == f"Pay 12,345,678,901.123456789012345678 ETH to payroll ({PAYEE_TEXT}) on Ethereum."
    assert (payment.nonce, payment.to, payment.value) == (1, PAYEE, 12345678901_123456789012345678)


@pytest.mark.parametrize(
    ("chain_id", "coin", "name"), [(11155111, "testETH", "Sepolia"), (777, "native coin", "chain 777")]
)
def test_a_test_coin_or_unnamed_coin_can_be_paid_but_never_counts_as_eth(keyed, olga, chain_id, coin, name):
    payees = [{"name": "payroll", "chain": "chain 777", "address": PAYEE_TEXT}]
    tiers = [{"above": {"ETH": "100"}, "approvals": 3}]
    overwrite_policy(keyed, book={"payees": payees, "tokens": []}, spending=tiers)
    url = reverse("desk:pay", args=[keyed.vault.id])
    in_use, others = response_text(olga.get(url)).split('<optgroup label="Main networks">')
    assert f"{coin} on {name} " in (in_use if chain_id == 777 else others)
    form = PAID | {"to": PAYEE_TEXT, "asset": f"{coin} chain {chain_id}", "amount": "0.5"}
    request = preview_and_submit(olga, "pay", keyed.vault.id, **form)
    _, payment, _ = summary_and_payload(request)
    assert (payment.chain_id, payment.value, request.approvals_needed) == (chain_id, 5 * 10**17, 3)


def test_the_review_of_an_unnamed_coin_links_to_the_entry_that_names_it(keyed, olga):
    payees = [{"name": "payroll", "chain": "chain 7777", "address": PAYEE_TEXT}]
    overwrite_policy(keyed, book={"payees": payees, "tokens": []})
    entry, form = reverse("desk:book_entry", args=[keyed.vault.id]), PAID | {"to": PAYEE_TEXT, "amount": "1"}
    named, unnamed = (
        submit_form(olga, "pay", keyed.vault.id, **form | {"asset": asset}).text
        for asset in ("ETH chain 59144", "native coin chain 7777")
    )
    assert "has not been submitted yet" in named
    assert entry not in named
    assert f'href="{entry}?table=tokens&amp;coin_of=7777"' in unnamed
    page = olga.get(entry, {"table": "tokens", "coin_of": "7777"})
    assert "use a symbol such as testETH" in page.text
    filled = page.context["form"].initial
    assert olga.post(f"{entry}?table=tokens", filled | {"symbol": "COIN"}).status_code == 302


@pytest.mark.core
@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"to": PAYEE_TEXT[:-2] + "e7"}, "invalid checksum"),
        ({"to": "0x" + "0" * 40}, "is the zero address"),
        ({"amount": "1,000"}, "is ambiguous; write either 1000 or 1.000"),
        ({"amount": "0"}, "must be greater than zero"),
        ({"nonce": ""}, "required, because Ethereum has no RPC provider"),
        ({"gas_price": ""}, "required, because Ethereum has no RPC provider"),
        ({"priority_fee": "31"}, "above the maximum fee"),
        ({"to": ""}, "Choose a recipient from the address book, or paste an address."),
        ({"to": "payrol"}, "the most similar name is “payroll”"),
        ({"asset": ""}, "Choose the asset and the network"),
        ({"amount": ""}, "Enter the amount of USDC"),
        ({"gas_price": "1e9"}, "The fee has an exponent"),
        ({"asset": "ETH chain 10"}, "is in the address book for Ethereum only, not for OP Mainnet."),
        ({"amount": "0.0000001"}, "USDC must have at most 6 decimals."),
    ],
)
def test_invalid_payment_input_is_refused_with_its_reason(
    keyed: SimulatedCoordinator, olga: Browser, changes: dict[str, Any], why: str
) -> None:
    overwrite_policy(keyed, book=BOOK.to_json())
    assert why in response_text(submit_form(olga, "pay", keyed.vault.id, **PAID | changes), 400)


@pytest.mark.core
def test_a_text_message_gets_the_eip_191_prefix_and_unix_line_ends(
    keyed: SimulatedCoordinator, olga: Browser
) -> None:
    request = preview_and_submit(olga, "message", keyed.vault.id, text="It is\r\nours", chain="eth")
    batch = parse_intent(request.intent).sign
    assert batch is not None
    assert batch.items[0].message == b"\x19Ethereum Signed Message:\n10It is\nours"


def test_payments_are_exported_as_csv(keyed: SimulatedCoordinator, olga: Browser) -> None:
    overwrite_policy(keyed, book=BOOK.to_json())
    request = preview_and_submit(
        olga, "pay", keyed.vault.id, **PAID, description='=HYPERLINK("https://a.example")'
    )
    answer = olga.get(reverse("desk:payments", args=[keyed.organisation.id]))
    assert answer.headers["Content-Disposition"].startswith("attachment")
    head, row = csv.reader(b"".join(answer).decode().removeprefix("\ufeff").splitlines())  # type: ignore[arg-type]
    line = dict(zip(head, row, strict=True))
    assert (line["amount"], line["currency"], line["to"], line["address"]) == (
        "12500",
        "USDC",
        "payroll",
        PAYEE_TEXT,
    )
    assert (line["asked by"], line["approved by"], line["state"]) == ("olga", "", "Awaiting approval")
    assert line["note"] == '\'=HYPERLINK("https://a.example")'
    assert line["request"] == f"'{request.id}"
    assert ",".join(head).startswith(
        "time (UTC),vault,state,amount,currency,to,address,chain,what it does,paid by key,asked by,"
        "approved by,note,request,"
    )


@pytest.mark.core
def test_a_replaced_sign_request_is_exported_once(keyed: SimulatedCoordinator, olga: Browser) -> None:
    overwrite_policy(keyed, book=BOOK.to_json())
    original = signed_payment(keyed, PAYMENT.encode())

    def counted() -> list[tuple[str, str]]:
        return [(row["status"], row["amount"]) for row in exported(olga, keyed)]

    faster, _ = replace_payment(keyed, original)
    assert counted() == [("Awaiting approval", ""), ("Signed, not broadcast", "12500")]
    TssRequest.objects.filter(pk=faster.pk).update(state="Succeeded")
    replaced = (f"Signed, not broadcast; replaced by request {faster.id}", "")
    assert counted() == [("Signed, not broadcast", "12500"), replaced]
    cancellation, _ = replace_payment(keyed, reload_request(faster), call_off=True)
    TssRequest.objects.filter(pk=cancellation.pk).update(state="Succeeded")
    assert [amount for _, amount in counted()] == ["0", "", ""]
    TssRequest.objects.filter(pk=original.pk).update(created_at="2020-01-31T12:00Z")
    assert [row["amount"] for row in exported(olga, keyed, until="2020-01-31")] == [""]


@pytest.mark.parametrize("text", ["=1+1", "+49 30", "-5", "@SUM(A1)", "\t=1", " =1", "\uff1d1"])
def test_csv_cells_that_look_like_formulas_are_escaped(text: str) -> None:
    assert format_cell(text) == f"'{text}"
    assert (format_cell("Rent - May"), format_cell(-5)) == ("Rent - May", "-5")


@pytest.mark.parametrize("delimiter", [",", ";", "\t"])
@pytest.mark.parametrize("start", [";", "; ", ';"', "\t", "\n", "\r", ";\n", '";'])
def test_no_cell_is_a_formula_with_any_delimiter(delimiter: str, start: str) -> None:
    rows = [["id", f"rent{start}{sign}1+1;", {"note": f"a;{sign}1"}] for sign in "=+-@\uff1d"]
    text = b"".join(csv_response("x", ["a", "b", "c"], rows)).decode()
    cells = [cell for row in csv.reader(io.StringIO(text, newline=""), delimiter=delimiter) for cell in row]
    assert sum("1+1" in cell for cell in cells) >= 1
    assert [cell for cell in cells if cell.lstrip().startswith(tuple("=+-@\uff1d"))] == []


@pytest.mark.core
def test_an_export_is_sent_while_its_rows_are_still_being_read() -> None:
    remaining = iter(range(1000))
    response: Any = csv_response("numbers", ["number"], ([number] for number in remaining))

    async def download() -> tuple[int, bytes]:
        chunks = aiter(response)
        first = await anext(chunks)
        return length_hint(remaining), first + b"".join([chunk async for chunk in chunks])

    unread, content = async_to_sync(download)()
    assert unread > 0
    assert content.decode("utf-8-sig").split() == ["number", *map(str, range(1000))]
