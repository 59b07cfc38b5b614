"""Transactions of web3.js, spl-token, tronweb and cosmjs: descriptions, rules and spending tiers (R34)."""

from dataclasses import replace

import pytest

from chains.decoders.effects import ContractCallEffect
from chains.decoders.registry import decode_effects
from chains.decoders.solana import SolanaMessage
from chains.decoders.solana_message import Instruction, SolanaMessageFormat
from mpc.base58 import b58decode
from signers.checks.rules.rule_input import RuleInput
from tests.chains.library_transactions import BOOK, COSMOS, HUB, MESSAGES, PATH, SOLANA, TRON, library_batch
from tests.chains.misdecoded_transactions import tier_approvals
from tests.signers.checks.local_rules import MIDNIGHT, verdict
from tests.wire.builders import EXPECTED, intent, policy
from tests.wire.summaries.summarizing import rows, summarize
from verifier import quorate_read as reader
from wire.policy.address_book import AddressBook, NamedRecipient
from wire.policy.vault_policy import SpendingTier
from wire.summaries.effects import describe_effect

MOST = {"SOL": "10", "USDC": "30", "PYUSD": "30", "TRX": "200", "USDT": "30", "ATOM": "10"}
RULE = {"to": sorted({each.name for each in BOOK.payees}), "most": MOST, "fee": {"ATOM": "1"}}
TIERS = policy(
    book=BOOK, spending=(SpendingTier({name: int(most) * 10**36 for name, most in MOST.items()}, 3),)
)
# What the rule does with each case. Plain payments are refused only by a rule, and "unknown" also needs the
# highest spending tier.
FITS, OTHER_RECIPIENT, UNKNOWN = "fits", "other recipient", "unknown"
_COSMOS = {
    FITS: "memo, deposit, delegate, undelegate, redelegate, rewards, IBC, IBC deposit",
    OTHER_RECIPIENT: "deposit without a memo, deposit with another memo, IBC through another channel, "
    "IBC deposit with the memo of the transaction",
    UNKNOWN: "delegate to a stranger, withdraw address, IBC that is forwarded",
}
_OUTCOMES = {
    "solana": {
        FITS: "memo, deposit, deposit for the other account, deposit and payment, token deposit, transfer, "
        "transfer to a new account, Token-2022 with a new account, own token account, Solana Pay, "
        "Solana Pay with tokens, close, stake, deactivate, withdraw, "
        "withdraw to a recipient, stake with a key pair",
        OTHER_RECIPIENT: "deposit without a memo, deposit with another memo, deposit with two memos, "
        "two deposits, token deposit without a memo, transfer to a stranger, "
        "Token-2022 account for a stranger, split",
        UNKNOWN: "transfer from another account, close to a recipient, close to a stranger, "
        "stake with a stranger, stake that a stranger withdraws, stake that a stranger manages, "
        "stake with a lockup, stake that anybody initializes, withdraw to a stranger, "
        "withdraw to the exchange, authorize, merge",
    },
    "solana kit": {
        FITS: "memo, deposit, stake, deactivate, withdraw, withdraw to a recipient",
        OTHER_RECIPIENT: "deposit with another memo",
        UNKNOWN: "stake with a stranger, stake that a stranger withdraws, stake with a lockup, "
        "withdraw to a stranger, merge",
    },
    "tron": {
        FITS: "memo, deposit, token deposit, permission, permission of a listed account",
        OTHER_RECIPIENT: "deposit without a memo, token deposit with another memo",
        UNKNOWN: "binary memo, permission of a stranger, freeze",
    },
    "cosmos": _COSMOS,
    "amino": _COSMOS,
}
OUTCOMES = {
    f"{chain}: {case}": outcome
    for chain, outcomes in _OUTCOMES.items()
    for outcome, cases in outcomes.items()
    for case in cases.split(", ")
}


def sentences(name, book=BOOK):
    (payload,) = intent("Sign", sign=library_batch(name)).decoded_payloads
    return [describe_effect(effect, book) for effect in payload.effects]


@pytest.mark.parametrize("name", MESSAGES)
def test_r35_a_transaction_fits_only_if_all_parties_are_the_vault_or_listed(name):
    batch = library_batch(name)
    said = verdict(batch, RULE, book=BOOK)
    assert said == "auto" if OUTCOMES[name] == FITS else said.startswith("no_rule")
    asked = intent("Sign", sign=batch)
    tiers = tier_approvals(TIERS, asked)
    assert tiers == (3 if OUTCOMES[name] == UNKNOWN else 0)
    # The verifier's own decoder says and counts the same.
    document, rules = asked.to_json(), TIERS.to_json() | {"book": BOOK.to_json()}
    (read,) = reader.readings(document)
    assert [reader.say(effect, reader.Book.of(rules)) for effect in read.effects] == sentences(name)
    assert reader.approvals_to_pay(rules, [read]) == tiers


@pytest.mark.parametrize("name", [name for name in MESSAGES if name.startswith("solana kit")])
def test_solana_kit_transactions_are_described_like_their_older_equivalents(name):
    assert sentences(name) == sentences(name.replace(" kit", ""))


def test_another_program_with_the_data_of_a_stake_instruction_is_not_decoded():
    stake_program = b58decode("Stake11111111111111111111111111111111111111")
    message = MESSAGES["solana kit: deactivate"].replace(stake_program, b"\7" * 32)
    assert isinstance(decode_effects("ed25519", "none", message)[0], ContractCallEffect)


@pytest.mark.parametrize(
    ("name", "title"),
    [
        ("solana: deposit", "Pay 1.5 SOL to Exchange"),
        ("solana: deposit for the other account", "Pay 1.5 SOL to Broker"),
        ("solana: deposit without a memo", f"Pay 1.5 SOL to {SOLANA['exchange']} without the required memo"),
        (
            "solana: two deposits",
            f"Pay 3 SOL to {SOLANA['exchange']} without the required memo in 2 payments",
        ),
        ("solana: transfer", "Pay 25 USDC to Supplier"),
        ("solana: Solana Pay", "Pay 1.5 SOL to Supplier"),
        ("solana: stake", "Stake 5 SOL, and 1 more action"),
        ("solana: withdraw to a recipient", "Withdraw 5 SOL, with receiver Supplier"),
        ("tron: permission", "Pay 25 USDT to Supplier"),
        ("cosmos: delegate", "Delegate 5 ATOM, with validator Validator"),
        ("amino: IBC", "Pay 5 ATOM to Osmosis"),
    ],
)
def test_each_library_transaction_gets_the_expected_title(name, title):
    assert summarize(library_batch(name), BOOK).title == title


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("solana: Solana Pay with tokens", f"Include the payment reference {SOLANA['other']}."),
        (
            "solana: Token-2022 with a new account",
            f"Pay at most 0.00267264 SOL to Supplier ({SOLANA['supplier']}) on Solana, as rent for its token"
            " account.",
        ),
        (
            "tron: token deposit",
            f'Pay 25 USDT to Exchange ({TRON["exchange"]}, memo "1001") on Tron from {TRON["vault"]}.',
        ),
        (
            "tron: permission of a listed account",
            f"Use a permission on Tron, with account Multisig ({TRON['multisig']}) and permission id 2.",
        ),
        (
            "cosmos: IBC through another channel",
            f"Pay 5 ATOM to channel-666/{COSMOS['abroad']} (WARNING: this address only resembles Exchange"
            f" abroad, whose address is channel-0/{COSMOS['abroad']}) on {HUB} from {COSMOS['vault']}.",
        ),
    ],
)
def test_each_library_transaction_is_described_with_the_expected_sentence(name, expected):
    assert expected in sentences(name)


@pytest.mark.parametrize(
    ("name", "what", "fee"),
    [
        ("solana: authorize", f"program Stake{'1' * 38} on Solana (instruction 0x01000000", "0.000005 SOL"),
        ("tron: freeze", "a transaction of type FreezeBalanceV2Contract on Tron", "TRX"),
        ("cosmos: withdraw address", f"v1beta1.MsgSetWithdrawAddress on {HUB}", "0.005 ATOM"),
        ("amino: withdraw address", f"cosmos-sdk/MsgModifyWithdrawAddress on {HUB}", "0.005 ATOM"),
    ],
)
def test_an_undecoded_transaction_is_described_with_its_chain_type_and_fee(name, what, fee):
    said = sentences(name)
    assert any(what in each for each in said)
    assert any(each.startswith("Pay a fee of at most") and fee in each for each in said)


def test_trons_fee_includes_the_memo_and_further_signatures():
    def fee_beyond_bandwidth(name):
        (payload,) = intent("Sign", sign=library_batch(name)).decoded_payloads
        return payload.effects[-1].amount - 1000 * len(payload.data)

    # The default permission can need several signatures too. The rest is for 134 bytes and a new account.
    plain = fee_beyond_bandwidth("tron: deposit without a memo")
    assert plain == 10**6 + 4 * 67 * 1000 + 134 * 1000 + 1_100_000
    assert fee_beyond_bandwidth("tron: deposit") == plain + 10**6
    assert fee_beyond_bandwidth("tron: permission of a stranger") == plain


@pytest.mark.parametrize(
    ("name", "symbol", "counts"),
    [
        ("solana: stake", "SOL", True),
        ("solana: withdraw to a recipient", "SOL", True),
        ("solana: withdraw", "SOL", False),
        ("solana: transfer", "USDC", True),
        ("cosmos: delegate", "ATOM", True),
        ("cosmos: redelegate", "ATOM", True),
        ("cosmos: undelegate", "ATOM", False),
        ("cosmos: IBC", "ATOM", True),
    ],
)
def test_r35_only_outgoing_amounts_count_towards_the_request_and_daily_limits(name, symbol, counts):
    batch = library_batch(name)
    assert (verdict(batch, RULE | {"most": MOST | {symbol: "4"}}, book=BOOK) != "auto") == counts
    earlier = RuleInput(intent("Sign", sign=batch), BOOK, MIDNIGHT).payments
    daily = RULE | {"per_day": MOST | {"SOL": "9", "ATOM": "9"}}
    assert verdict(batch, daily, day=earlier, book=BOOK).startswith("not_now" if counts else "auto")


def test_r35_stake_is_merged_only_into_a_listed_account():
    book = replace(BOOK, payees=(*BOOK.payees, NamedRecipient("Our stake", "Solana", SOLANA["stake"])))
    assert verdict(library_batch("solana: merge"), RULE | {"to": ["Our stake"]}, book=book) == "auto"


@pytest.mark.core
@pytest.mark.parametrize("scheme", ["ed25519", "ed25519-cobo"])
@pytest.mark.parametrize("new_account", ["other", "vault"])
def test_r35_no_rule_turns_the_vaults_address_into_a_stake_account(scheme, new_account):
    """A stranger pays the fee, and splits their own stake into the address, which gets their authorities."""
    batch = replace(library_batch("solana: split"), scheme=scheme)
    root = next(each for each in EXPECTED if each.curve == batch.curve)
    vault, program = root.child_key(PATH, batch.derivation_rule), b58decode(f"Stake{'1' * 38}")
    stranger, other, stake = (b58decode(SOLANA[name]) for name in ("stranger", "other", "stake"))
    new = 1 if new_account == "vault" else 2
    create = Instruction(4, bytes([0, new]), bytes(12) + (200).to_bytes(8, "little") + program)
    split = Instruction(5, bytes([3, new, 0]), b"\3\0\0\0" + (2 * 10**9).to_bytes(8, "little"))
    accounts = stranger, vault, other, stake, bytes(32), program
    message = SolanaMessageFormat(b"", 3, b"\0\2", accounts, bytes(32), (create, split)).encode()
    batch = replace(batch, items=(replace(batch.items[0], message=message),))
    asked, expected = intent("Sign", sign=batch), 3 * (new_account == "vault")
    assert verdict(batch, RULE, book=BOOK).startswith("no_rule" if expected else "auto")
    assert tier_approvals(TIERS, asked) == expected
    rules = TIERS.to_json() | {"book": BOOK.to_json()}
    assert reader.approvals_to_pay(rules, reader.readings(asked.to_json())) == expected


@pytest.mark.core
def test_r35_each_memo_at_an_address_is_a_recipient_of_its_own():
    first, second = "solana: deposit", "solana: deposit for the other account"
    only_exchange = RULE | {"to": ["Exchange"]}
    assert verdict(library_batch(first), only_exchange, book=BOOK) == "auto"
    assert f"Broker ({SOLANA['exchange']})" in verdict(library_batch(second), only_exchange, book=BOOK)
    # The memo of one transaction in a batch says nothing about the other transactions.
    for other in (second, "solana: deposit without a memo"):
        assert verdict(library_batch(first, other), only_exchange, book=BOOK).startswith("no_rule")
    assert verdict(library_batch(first, second), RULE, book=BOOK) == "auto"
    assert summarize(library_batch(first, second), BOOK).title == "Pay 3 SOL to 2 recipients"


@pytest.mark.core
def test_r35_a_memo_does_not_let_a_text_message_into_a_payment_rule():
    batch = library_batch("solana: memo")
    with_text = replace(batch, items=(*batch.items, replace(batch.items[0], message=b"Invoice 17")))
    assert verdict(with_text, RULE, book=BOOK).startswith("no_rule")


@pytest.mark.core
@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("cosmos: deposit without a memo", 'Exchange requires the memo "1001", but there is none'),
        (
            "tron: token deposit with another memo",
            'Exchange requires the memo "1001", but this is another one',
        ),
        (
            "solana: deposit with two memos",
            "each of the 2 recipients at this address requires its memo, but there are several",
        ),
    ],
)
def test_a_wrong_memo_is_explained_to_approvers_and_in_the_refusal(name, problem):
    summary = summarize(library_batch(name), BOOK)
    (recipient,) = (row for row in rows(summary) if row[0] == "Recipient")
    assert recipient[2:] == (f"Wrong memo: {problem}",)
    assert [each.text[:28] for each in summary.warnings if each.severe] == ["THE MEMO IS MISSING OR WRONG"]
    assert f"(WARNING: {problem})" in " ".join(sentences(name))
    assert verdict(library_batch(name), RULE, book=BOOK).endswith(f"({problem})")


def test_the_page_of_a_deposit_shows_its_memo_without_a_warning():
    summary = summarize(library_batch("cosmos: deposit"), BOOK)
    assert rows(summary)[2:5] == [
        ("Recipient", "Exchange, with the required memo", COSMOS["exchange"]),
        ("Memo", "1001"),
        ("Sender", "This vault", COSMOS["vault"]),
    ]
    assert not summary.warnings


@pytest.mark.parametrize("book", [BOOK, AddressBook()], ids=["listed", "empty"])
def test_every_transaction_has_an_approval_page(book):
    for name in MESSAGES:
        assert "Maximum fee" in [row[0] for row in rows(summarize(library_batch(name), book))], name


def test_r35_no_rule_funds_one_stake_account_and_initializes_another():
    """Anybody could initialize the funded account, and then withdraw from it."""
    batch, message = library_batch("solana: stake"), SolanaMessage.parse(MESSAGES["solana: stake"])
    create, initialize, *_ = message.instructions
    other = message.accounts.index(b58decode(SOLANA["validator"]))
    for account, expected in ((initialize.accounts[0], "auto"), (other, "no_rule")):
        second = replace(initialize, accounts=bytes([account]) + initialize.accounts[1:])
        item = replace(batch.items[0], message=replace(message, instructions=(create, second)).encode())
        assert verdict(replace(batch, items=(item,)), RULE, book=BOOK).startswith(expected)


def test_without_the_signing_key_only_the_sole_signer_is_an_own_stake_authority():
    stake, *_ = decode_effects("ed25519", "none", MESSAGES["solana: stake that a stranger withdraws"])
    owned = {party.address: party.own for party in stake.parties}
    assert owned == {SOLANA["vault"]: True, SOLANA["stranger"]: False}
