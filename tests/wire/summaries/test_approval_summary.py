"""The title and the summary that the web console and the node's page show for a request."""

from dataclasses import replace

import pytest
from embit import script

from chains import addresses
from chains.decoders.effects import UNLIMITED, Asset, OperationEffect, Party, PaymentEffect
from chains.decoders.solana import SolanaMessage
from chains.lost_payments import pays_own_contract, pays_zero_address
from chains.solana_token_account import TOKEN_ACCOUNT_LABEL, derive_token_account
from mpc.base58 import b58decode, b58encode
from mpc.bech32 import bech32
from tests.chains import call_builders, psbt_builders
from tests.chains.call_builders import batch_of, login
from tests.chains.decoders import cosmos_samples, solana_samples, tron_samples
from tests.chains.eip712_builders import OWNER_TEXT, permit, safe_transaction
from tests.chains.evm_builders import (
    BOOK,
    PAYEE,
    PAYEE_TEXT,
    USDC,
    USDC_TEXT,
    abi_call,
    token_transfer,
    transaction,
    usdc_transfer,
)
from tests.chains.misdecoded_transactions import BTC, amino, bitcoin_batch, single_item_batch
from tests.chains.psbt_builders import Coin
from tests.wire.batch_builders import evm_batch, typed_batch
from tests.wire.builders import BATCH, EXPECTED, card, intent, policy
from tests.wire.summaries.summarizing import (
    KEY,
    REQUESTER,
    ROOT,
    SENDER,
    STRANGER,
    UNKNOWN,
    documents_of,
    rows,
    summarize,
)
from wire.intents.intent import REQUEST_TYPES
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.summaries.approval_summary import summarize_for_approval
from wire.summaries.effects import describe_effect, summarize_effects
from wire.summaries.intent_summary import summarize_intent
from wire.summaries.policy_changes import policy_changes
from wire.summaries.sign_facts import sign_sections
from wire.summaries.titles import intent_title
from wire.summaries.warnings import request_warnings


def warnings_of(summary):
    return [warning.text for warning in summary.warnings]


def test_a_plain_transfer_has_its_title_and_rows_and_no_warning():
    summary = summarize(evm_batch(usdc_transfer()))
    assert (summary.title, summary.warnings) == ("Pay 12,500 USDC to payroll", ())
    assert rows(summary) == [
        ("Amount", "12,500 USDC"),
        ("Asset", "USDC", USDC_TEXT),
        ("Recipient", "payroll", PAYEE_TEXT),
        ("Sender", "This vault", SENDER),
        ("Network", "Ethereum"),
        ("Maximum fee", "0.004 ETH"),
        ("Nonce", "7"),
        ("Requester", "olga"),
    ]


def test_a_recipient_and_a_token_outside_the_address_book_have_warnings():
    summary = summarize(evm_batch(usdc_transfer(5)), EMPTY_ADDRESS_BOOK)
    assert summary.title == f"Pay 5 base units of an unknown token to {PAYEE_TEXT}"
    assert rows(summary)[1:3] == [("Asset", "Token", USDC_TEXT, UNKNOWN), ("Recipient", PAYEE_TEXT, UNKNOWN)]


@pytest.mark.core
def test_a_lookalike_address_is_flagged_in_the_title_and_the_recipient_row():
    summary = summarize(evm_batch(token_transfer(f"{PAYEE_TEXT[:5]}{'0' * 34}{PAYEE_TEXT[-3:]}")))
    assert summary.title.startswith("Pay 1 USDC to look-alike address 0x529000")
    assert rows(summary)[2][-1].endswith(f"It only resembles payroll, whose address is {PAYEE_TEXT}")


def test_a_title_takes_no_name_from_a_policy_that_the_intent_does_not_name():
    payment = intent("Sign", sign=evm_batch(transaction(PAYEE, value=10**18)))
    assert intent_title(payment, policy(book=BOOK)) == f"Pay 1 ETH to {PAYEE_TEXT}"


@pytest.mark.core
@pytest.mark.parametrize(
    ("messages", "title"),
    [
        ([usdc_transfer()] * 2, "Pay 25,000 USDC to payroll in 2 payments"),
        (
            [token_transfer(STRANGER), transaction(PAYEE, value=10**18)],
            "Pay 1 USDC and 1 ETH to 2 recipients",
        ),
        ([usdc_transfer(), transaction(PAYEE, value=1, chain=99)], "Make 2 payments to 2 recipients"),
        ([usdc_transfer(), b"Hello"], "Pay 12,500 USDC to payroll, and 1 more action"),
        ([usdc_transfer(), b"Hello", b"\xff"], "Sign data that cannot be decoded, and 2 more actions"),
        ([transaction(bytes.fromhex(SENDER[2:]))], "Cancel or skip nonce 7 with an empty transaction"),
        ([transaction(PAYEE)], "Pay 0 ETH to payroll"),
    ],
)
def test_a_title_names_the_total_or_the_most_dangerous_action(messages, title):
    assert summarize(evm_batch(*messages)).title == title


def test_a_batch_has_totals_and_lists_every_payment():
    summary = summarize(evm_batch(*[usdc_transfer()] * 63, token_transfer(STRANGER)))
    assert rows(summary) == [
        ("Total", "787,501 USDC in 64 payments"),
        ("Signs", "64 transactions or messages"),
        ("Sender", "This vault", SENDER),
        ("Network", "Ethereum"),
        ("Maximum fees", "0.256 ETH"),
        ("Requester", "olga"),
    ]
    assert summary.sections[-1].heading == "64 of 64"
    assert ("Recipient", STRANGER, UNKNOWN) in rows(summary, 64)
    assert warnings_of(summary) == ["1 recipient is not in the address book."]


def test_a_mixed_batch_has_no_total_and_names_each_network():
    summary = summarize(evm_batch(usdc_transfer(), usdc_transfer(), transaction(PAYEE, b"call", chain=8453)))
    assert [label for label, *_ in rows(summary)] == ["Signs", "Maximum fees", "Requester"]
    assert ("Network", "Ethereum") in rows(summary, 1)
    assert ("Network", "Base") in rows(summary, 3)


def test_an_allowance_shows_its_amount_asset_and_spender():
    approval = transaction(USDC, abi_call("approve(address,uint256)", int(STRANGER, 16), UNLIMITED))
    summary = summarize(evm_batch(approval))
    assert summary.title == f"Allow {STRANGER} to spend an unlimited amount of USDC"
    assert rows(summary)[:4] == [
        ("Allowance", "The spender may take an unlimited amount of USDC"),
        ("Asset", "USDC", USDC_TEXT),
        ("Spender", STRANGER, UNKNOWN),
        ("Valid until", "No expiry"),
    ]
    signed_permit = rows(summarize(typed_batch(permit())))
    assert ("Taken from", OWNER_TEXT) in signed_permit
    assert ("Submit by", "2027-01-15 08:00:00 UTC") in signed_permit
    assert ("Signer", "This vault", SENDER) in signed_permit


def test_a_contract_call_shows_its_value_and_all_its_bytes():
    message = transaction(PAYEE, b"call" + bytes(9000), value=10**18)
    summary = summarize(evm_batch(message))
    expected = {("Amount", "1 ETH"), ("Contract", "payroll", PAYEE_TEXT), ("Function", "0x63616c6c")}
    assert {*expected, ("Signed data", message.hex())} <= set(rows(summary))
    assert [(each.severe, "cannot be fully decoded" in each.text) for each in summary.warnings] == [
        (True, True)
    ]


def test_a_change_of_safe_owners_shows_the_new_owner_and_threshold():
    call = abi_call("addOwnerWithThreshold(address,uint256)", int(STRANGER, 16), 1)
    summary = summarize(typed_batch(safe_transaction(OWNER_TEXT, call)))
    assert summary.title == f"Change who controls Safe {OWNER_TEXT}"
    assert {("New owner", STRANGER, UNKNOWN), ("New threshold", "1")} <= set(rows(summary))


@pytest.mark.core
def test_a_text_is_shown_in_full_and_a_digest_gets_a_blind_signing_warning():
    text = "Agreed.\n" * 2000
    assert rows(summarize(evm_batch(text.encode())))[:2] == [("Text", text), ("Signer", "This vault", SENDER)]
    blind = summarize(evm_batch(b"\xff" * 32))
    assert warnings_of(blind)[0].startswith("BLIND SIGNING.")
    assert ("Signed data", "ff" * 32) in rows(blind)


@pytest.mark.core
def test_a_tweaked_key_is_shown_instead_of_the_key_at_the_path():
    summary = summarize(BATCH)
    (_, name, tweaked, warning), plain = rows(summary, 1)[1], rows(summary, 2)[1]
    assert (name, warning) == ("This vault, m/0/7", "Tweaked, so it may be another key of the vault")
    assert tweaked != ROOT.derive([0, 7]).key.sec().hex()
    assert plain == ("Signing key", "This vault, m", EXPECTED[0].root_key.hex())


@pytest.mark.core
def test_a_bitcoin_payment_names_its_inputs_and_its_change():
    coins, change = [Coin(BTC), Coin(BTC, place="0/4")], Coin(BTC - 1000, place="1/0")
    first, second, back = (script.p2wpkh(ROOT.derive(each.steps).key).address() for each in (*coins, change))
    assert rows(summarize(bitcoin_batch(coins, change)))[:-1] == [
        ("Amount", "1 BTC"),
        ("Asset", "BTC"),
        ("Recipient", psbt_builders.PAYEE.address(), UNKNOWN),
        ("Sender", "This vault", first),
        ("Sender", "This vault", second),
        ("Network", "Bitcoin"),
        ("Change", "0.99999 BTC back to this vault", back),
        ("Maximum fee", "0.00001 BTC"),
        ("Locked until", "Block 800,000"),
    ]


@pytest.mark.core
def test_a_solana_payment_shows_its_recipient_sender_fee_payer_and_nonce_account():
    key = EXPECTED[1].child_key((0, 1))
    message = SolanaMessage.parse(solana_samples.TRANSFER)
    own = replace(message, accounts=(key, *message.accounts[1:])).encode()
    assert rows(summarize(single_item_batch(own, "ed25519", "none")))[2:-1] == [
        ("Recipient", solana_samples.TWO, UNKNOWN),
        ("Sender", "This vault", b58encode(key)),
        ("Network", "Solana"),
        ("Maximum fee", "0.000005 SOL"),
        ("Nonce", "Recent blockhash", b58encode(b"\x09" * 32)),
    ]
    lasting = rows(summarize(single_item_batch(solana_samples.LASTING, "ed25519", "none")))
    assert ("Fee paid by", solana_samples.SIX) in lasting
    assert ("Nonce", "Durable nonce account", solana_samples.SEVEN) in lasting


def test_the_sender_is_derived_and_never_taken_from_the_transaction():
    tron = rows(summarize(single_item_batch(tron_samples.COINS, hash="sha256")))
    assert {("Sender", "This vault", addresses.tron_address(KEY)), ("Paid from", tron_samples.OWNER)} <= set(
        tron
    )
    sender = ("Sender", "This vault", addresses.cosmos_address(KEY, "cosmos"))
    cosmos = summarize(single_item_batch(cosmos_samples.WITH_A_NOTE, hash="sha256"))
    assert cosmos.title == f"Pay 1,234,567 base units of token ucosm to {cosmos_samples.PAYEE}"
    assert {sender, ("Paid from", cosmos_samples.PAYER), ("Memo", "Account 17"), ("Nonce", "0")} <= set(
        rows(cosmos)
    )
    assert {sender, ("Nonce", "3")} <= set(rows(summarize(single_item_batch(amino(), hash="sha256"))))


@pytest.mark.core
@pytest.mark.parametrize(
    ("message", "warning"),
    [
        (token_transfer(USDC_TEXT), "THIS SENDS TOKENS TO THEIR OWN CONTRACT."),
        (token_transfer("0x0"), "THIS PAYS THE ZERO ADDRESS."),
        (transaction(bytes(20), value=1), "THIS PAYS THE ZERO ADDRESS."),
    ],
)
def test_a_payment_to_the_zero_address_or_the_token_contract_has_a_severe_warning(message, warning):
    (found,) = summarize(evm_batch(message)).warnings
    assert (found.text.startswith(warning), found.severe) == (True, True)
    # Previews, notifications and the command line show these warnings.
    assert found.text in request_warnings(documents_of("Sign", sign=evm_batch(usdc_transfer(), message)))


def test_payments_to_a_zero_address_or_the_token_mint_are_detected_on_non_evm_chains():
    zero_addresses = (
        "T9yD14Nj9j7xAB4dbGeiX9h8unkKHxuWwb",
        "1" * 32,
        "1111111111111111111114oLvT2",
        script.Script(b"\0\x14" + bytes(20)).address(),
        script.Script(b"\x51\x20" + bytes(32)).address(),
        bech32("cosmos", bytes(20)),
    )
    assert all(pays_zero_address(PaymentEffect(Asset(""), 1, each)) for each in zero_addresses)
    assert not pays_zero_address(PaymentEffect(Asset(""), 1, bech32("cosmos", bytes(19) + b"\1")))
    mint = b58decode(solana_samples.FOUR)
    for owner, is_lost in ((mint, True), (b58decode(solana_samples.TWO), False)):
        account = TOKEN_ACCOUNT_LABEL + b58encode(derive_token_account(owner, mint))
        assert pays_own_contract(PaymentEffect(Asset("Solana", solana_samples.FOUR), 1, account)) == is_lost


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_only_a_change_of_holders_warns_about_who_can_use_the_key_afterwards(type):
    documents = documents_of(type)
    holders = (card("service", kind="service"), *documents.manifest.holders[1:])
    with_service = replace(documents, manifest=replace(documents.manifest, holders=holders, threshold=2))
    is_warned = any(text.startswith("After this request") for text in request_warnings(with_service))
    assert is_warned == (type not in ("Sign", "PolicyChange", "Export", "Erase"))


def test_reshare_and_export_summaries_name_the_nodes_that_gain_or_lose_access():
    names = {card(name).node_id: name for name in ("alice", "bob", "carol", "judy", "mallory")}
    reshare = summarize_for_approval(summarize_intent(documents_of("Reshare")), REQUESTER, names.get)
    assert rows(reshare)[:2] == [("Gets a share", "judy, mallory"), ("Loses its share", "carol")]
    assert rows(reshare)[2] == ("Gets a new share too", "alice, bob")
    assert (reshare.changes[0].before, reshare.changes[0].after) == ("2 of 3", "3 of 4")
    assert reshare.sentence.startswith("Change the holders of")
    export = summarize_for_approval(summarize_intent(documents_of("Export")), REQUESTER, names.get)
    warning = "THE WHOLE PRIVATE KEY LEAVES THE VAULT. THIS CANNOT BE UNDONE"
    assert rows(export)[0] == ("Exported to", "bob", card("bob").node_id, warning)
    assert "An export cannot be undone" in warnings_of(export)[0]


def test_a_payment_through_an_unknown_safe_has_a_warning_although_its_recipient_is_known():
    call = abi_call("transfer(address,uint256)", int(PAYEE_TEXT, 16), 10**6)
    (section,) = summarize(typed_batch(safe_transaction(USDC_TEXT, call))).sections
    warnings = {fact.label: fact.warning for fact in section.facts}
    assert (warnings["Recipient"], warnings["Through Safe"]) == ("", UNKNOWN)


def test_a_safe_that_receives_its_own_deposit_is_called_the_same_account():
    deposit = abi_call("deposit(uint256,address)", 5, int(OWNER_TEXT, 16))
    summary = summarize(typed_batch(safe_transaction(STRANGER, deposit)))
    assert ("Receiver", "The same account", OWNER_TEXT) in rows(summary)


@pytest.mark.core
def test_an_operation_names_its_listed_contract_and_needs_no_descriptor():
    found = rows(summarize(evm_batch(call_builders.WRAP), call_builders.BOOK))
    assert ("Contract", "WETH", call_builders.WETH) in found
    assert ("Description",) not in found


@pytest.mark.core
def test_removing_or_swapping_a_safe_owner_shows_exactly_what_changes():
    def changes(signature, last):
        # The first argument only locates the owner in the Safe's linked list.
        call = abi_call(signature, 1, int(PAYEE_TEXT, 16), last)
        found = rows(summarize(typed_batch(safe_transaction(OWNER_TEXT, call))))
        return [row for row in found if row[0].startswith(("New", "Removed"))]

    removed = ("Removed owner", "payroll", PAYEE_TEXT)
    assert changes("removeOwner(address,address,uint256)", 2) == [removed, ("New threshold", "2")]
    assert changes("swapOwner(address,address,address)", int(STRANGER, 16)) == [
        ("New owner", STRANGER, UNKNOWN),
        removed,
    ]


SIGN_IN = ("Action", "Sign in to app.example.com")


@pytest.mark.core
@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, [SIGN_IN]),
        (
            {"uri": "https://other.example"},
            [(*SIGN_IN, "The message also names another site, or delegates rights")],
        ),
        ({"account": STRANGER}, [SIGN_IN, ("Sign in as", STRANGER, "Not the address of the signing key")]),
    ],
)
def test_a_login_names_its_site_and_warns_of_another_site_or_account(change, expected):
    text = login(**change)
    assert rows(summarize(batch_of(text)))[: len(expected) + 1] == [*expected, ("Text", text)]


@pytest.mark.core
def test_a_transaction_that_pays_nobody_says_so_in_its_title():
    transfer = SolanaMessage.parse(solana_samples.TRANSFER)
    accounts = (*transfer.accounts[:2], b58decode("MemoSq4gqABAXKb96qnH8TysNcWxMyWCqXgDLGmfcHr"))
    memo = replace(transfer.instructions[0], accounts=b"", data=b"Hello")
    for instructions, title in (((), "pays only a fee"), ((memo,), "has only a memo")):
        message = replace(transfer, accounts=accounts, instructions=instructions).encode()
        assert (
            summarize(single_item_batch(message, "ed25519", "none")).title
            == f"Sign a transaction that {title}"
        )


def test_a_cosmos_transaction_without_a_known_address_prefix_shows_the_signing_key():
    message = cosmos_samples.PAYMENT.replace(b"MsgSend", b"MsgBurn")
    found = rows(summarize(single_item_batch(message, hash="sha256")))
    assert ("Signing key", "This vault, m/0/1", KEY.hex()) in found


@pytest.mark.core
def test_a_request_that_signs_nothing_has_no_payload_sections():
    assert sign_sections(intent("Refresh"), BOOK, REQUESTER) == ()


@pytest.mark.parametrize("operators", [1, 2])
def test_a_group_that_one_operator_controls_has_a_warning(operators):
    warnings = request_warnings(documents_of("KeyGen", operators_needed=operators))
    assert ("After this request, ONE node operator could use the key alone." in warnings) == (operators == 1)


@pytest.mark.core
def test_a_changed_policy_field_that_is_no_number_raises_an_alarm():
    moved = policy(book=BOOK, vault_id="another")
    (row,) = policy_changes(replace(documents_of("PolicyChange"), new_policy=moved))
    assert (row.after, row.alarm) == ("another", True)


def test_the_sentence_of_an_operation_has_only_the_parts_that_it_states():
    plain = OperationEffect("Solana", "deactivate stake")
    assert describe_effect(plain) == "Deactivate stake on Solana."
    full = replace(plain, account="A", parties=(Party("validator", "B"),), details=(("stake account", "C"),))
    assert describe_effect(full) == "Deactivate stake on Solana from A, with validator B and stake account C."


def test_an_operation_with_a_lookalike_party_is_listed_first():
    lookalike = f"{PAYEE_TEXT[:5]}{'0' * 34}{PAYEE_TEXT[-3:]}"
    effects = [
        OperationEffect("chain 1", "withdraw", parties=(Party("receiver", each),))
        for each in (STRANGER, lookalike)
    ]
    sentence = summarize_effects([effects], BOOK)
    assert sentence.index(lookalike) < sentence.index(STRANGER)
