"""The Pay and Sign message forms take input as people type and paste it."""

import unicodedata
from html import unescape

import pytest
from django.urls import reverse

from chains.wallet_chains import personal_sign_message
from quorate.evm.accounts import sender_at
from tests.quorate.console.browsing import (
    hidden_fields,
    preview_and_submit,
    response_text,
    submit_form,
    words,
)
from tests.quorate.console.payments.paying import summary_and_payload
from tss.documents import parse_intent
from vaults import policies
from vaults.models import Vault

# The addresses are examples from EIP-55.
ON_ETHEREUM, ON_BASE = (
    "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed",
    "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359",
)
STRANGER, USDC = "0xdbF03B407c01E7cD3CBea99509d93f8DDDC8C6FB", "0xD1220A0cf47c7B9Be7A2E6BA89F429762e7b9aDb"
BOOK = {
    "payees": [
        {"name": "Zoë O'Neil", "chain": "chain 1", "address": ON_ETHEREUM},
        {"name": "Zoë O'Neil", "chain": "chain 8453", "address": ON_BASE},
        {"name": "Miner", "chain": "Bitcoin", "address": "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"},
    ],
    "tokens": [{"chain": "chain 1", "contract": USDC, "symbol": "USDC", "decimals": 6}],
}
FIELDS = {"to": STRANGER, "amount": "1", "asset": "ETH chain 1", "account": 0, "gas_price": "30", "nonce": 0}
TOKEN_LINK = f"ethereum:{USDC}@1/transfer?address={STRANGER}&uint256=2.5e6"


@pytest.fixture
def vault_id(keyed):
    # A name on two chains makes the address book an attachment of the policy.
    vault = Vault.objects.get(pk=keyed.vault.pk)
    current = policies.current_policy(vault)
    policy = policies.apply_changes(current, {"book": BOOK}, predecessor=current.predecessor)
    policies.store_attachments(vault, policy.encode_attachments())
    vault.policy = policy.encode().decode()
    vault.save()
    return keyed.vault.id


def paid(browser, vault_id, **fields):
    """Submit the preview's own hidden fields, and return what the approvers read."""
    preview = hidden_fields(submit_form(browser, "pay", vault_id, **FIELDS | fields))
    return summary_and_payload(preview_and_submit(browser, "pay", vault_id, **preview))[0]


def test_a_recipient_name_resolves_to_its_address_on_the_network_of_the_asset(olga, vault_id):
    typed = unicodedata.normalize("NFD", " zoë  o\u2019neil")
    assert f"({ON_ETHEREUM}) on Ethereum" in paid(olga, vault_id, to=typed)
    assert f"({ON_BASE}) on Base" in paid(olga, vault_id, to=typed, asset="ETH chain 8453")


def test_the_form_suggests_each_name_once_with_its_addresses(olga, vault_id):
    page = unescape(response_text(olga.get(reverse("desk:pay", args=[vault_id]))))
    label = f"{ON_ETHEREUM} on Ethereum; {ON_BASE} on Base"
    assert (
        f'<datalist id="recipient-names"><option value="Zoë O\'Neil" label="{label}"></option></datalist>'
        in page
    )


def test_a_pasted_address_and_an_amount_of_30_digits_are_paid_exactly(olga, vault_id):
    said = paid(olga, vault_id, to=f"\u202aeth:{STRANGER.lower()}\u202c", amount="1" * 30 + ".50")
    assert said.startswith(f"Pay {','.join(['111'] * 10)}.5 ETH to {STRANGER}")


def test_a_payment_link_fills_the_empty_fields(olga, vault_id):
    assert paid(olga, vault_id, to=TOKEN_LINK, asset="", amount="").startswith(f"Pay 2.5 USDC to {STRANGER}")
    coin = paid(olga, vault_id, to=f"ethereum:{STRANGER}@8453?value=5e17", asset="", amount="0,50")
    assert coin.startswith(f"Pay 0.5 ETH to {STRANGER} on Base")


def test_a_payment_link_that_contradicts_the_form_is_refused(olga, vault_id):
    for fields, problem in (
        ({"to": TOKEN_LINK}, "asks for USDC, not for ETH"),
        ({"to": TOKEN_LINK, "asset": "USDC chain 1"}, "asks for 2.5 USDC"),
        ({"to": TOKEN_LINK, "asset": "ETH chain 8453"}, "on Ethereum, but the network is Base"),
        ({"to": TOKEN_LINK.replace(USDC, ON_BASE)}, f"the token {ON_BASE}, which is not in"),
        ({"to": f"ethereum:{STRANGER}?value=1", "asset": "USDC chain 1"}, "asks for ETH, not for USDC"),
        ({"to": f"ethereum:{STRANGER}?value=1", "asset": ""}, "Choose the asset and the network"),
        ({"to": "Miner"}, "in the address book for Bitcoin only"),
    ):
        assert problem in words(submit_form(olga, "pay", vault_id, **FIELDS | fields, act="send"), 400)


def test_a_note_is_accepted_in_any_normal_form(olga, vault_id):
    note = unicodedata.normalize("NFD", "Löhne\r\nMai")
    assert preview_and_submit(olga, "pay", vault_id, **FIELDS, description=note).description == "Löhne\nMai"


@pytest.mark.parametrize("text", ["\n  Zoe\u0308 \u00a0\n\n", "x\n" * 2000], ids=["outer spaces", "longest"])
def test_a_message_is_signed_byte_for_byte(keyed, olga, text):
    preview = submit_form(olga, "message", keyed.vault.id, text=text.replace("\n", "\r\n"), chain="eth")
    assert "ends with a space or a line break, which is signed too" in words(preview)
    request = preview_and_submit(olga, "message", keyed.vault.id, **hidden_fields(preview))
    assert parse_intent(request.intent).sign.items[0].message == personal_sign_message(text.encode())


def test_only_a_payment_to_the_vault_itself_can_be_marked_as_gas(olga, vault_id, keyed):
    assert "another watched address" in words(submit_form(olga, "pay", vault_id, **FIELDS, is_gas="on"), 400)
    fields = FIELDS | {"to": sender_at(keyed.vault, 7).address, "is_gas": "on"}
    preview = hidden_fields(submit_form(olga, "pay", vault_id, **fields))
    assert parse_intent(preview_and_submit(olga, "pay", vault_id, **preview).intent).gas_for == (7,)
