"""What release 0.6.0 decodes differently on Bitcoin, Solana and Tron."""

from types import SimpleNamespace

import pytest
from embit.networks import NETWORKS
from embit.transaction import TransactionOutput

from chains.bitcoin.replace_by_fee import build_replacement
from chains.decoders.solana_message import Instruction, SolanaMessageFormat
from chains.decoders.tron import TronTransaction
from chains.solana_token_account import TOKEN_2022_PROGRAM, TOKEN_PROGRAM
from mpc.base58 import b58encode
from signers.checks.payments.repetition_rules import list_veto_keys
from tests.chains.library_transactions import library_batch
from tests.chains.psbt_builders import PAYEE, Coin
from tests.signers.checks.bitcoin_transfers import psbt_batch, root_key, transfer_psbt
from tests.signers.checks.local_rules import ASK, verdict
from tests.signers.node_records import description_after_sync
from tests.signers.sign_requests import sign
from tests.wire.builders import EXPECTED, NOW, intent, policy
from verifier import quorate_read as reader
from verifier import quorate_verify
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.intents.payloads import is_repeated
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken
from wire.policy.required_approvals import source_approvals_needed
from wire.policy.vault_policy import SpendingTier
from wire.signing.batch_input import parse_batch_input, resolve_batch
from wire.signing.conflict_keys import conflict_keys
from wire.summaries.effects import describe_effect
from wire.summaries.facts import Fact
from wire.summaries.sign_facts import sign_sections

ROOT, BTC = EXPECTED[0], 10**8
FIRST, SECOND = (EXPECTED[1].child_key((index,), "") for index in (0, 1))
SYSTEM, NEW, SHOP, MINT, SYSVAR = (bytes([number]) * 32 for number in range(5))
BOOK = AddressBook(
    (NamedRecipient("Shop", "Bitcoin's test networks", PAYEE.address(NETWORKS["regtest"])),),
    (NamedToken("Solana", b58encode(MINT), "PYUSD", 6),),
)
MOST = {"BTC": "1", "SOL": "3", "PYUSD": "20"}
TIERS = policy(
    book=BOOK, spending=(SpendingTier({name: int(most) * 10**36 for name, most in MOST.items()}, 3),)
)


def u64(number):
    return number.to_bytes(8, "little")


def solana(*steps, signers=(FIRST,), value=bytes(32)):
    """Return the batch in which the keys at m/0, m/1 and so on sign one message."""
    keys = (
        *dict.fromkeys((*signers, *(key for program, accounts, _ in steps for key in (*accounts, program)))),
    )
    parts = (
        Instruction(keys.index(program), bytes(map(keys.index, accounts)), data)
        for program, accounts, data in steps
    )
    message = SolanaMessageFormat(b"", len(signers), bytes(2), keys, value, tuple(parts)).encode()
    return SignBatch("ed25519", "none", tuple(BatchItem(message, (index,)) for index in range(len(signers))))


def pay_sol(sender):
    return SYSTEM, (sender, SHOP), b"\2\0\0\0" + u64(2 * 10**9)


def nonce_account(authority=FIRST, new=NEW, initialized=None, lamports=1_447_680, size=80, payer=FIRST):
    create = SYSTEM, (payer, new), bytes(4) + u64(lamports) + u64(size) + SYSTEM
    return create, (SYSTEM, (initialized or new, SYSVAR, SYSVAR), b"\6\0\0\0" + authority)


def with_fee(program=TOKEN_2022_PROGRAM):
    return solana((program, (NEW, MINT, SHOP, FIRST), b"\x1a\1" + u64(12_500_000) + b"\6" + u64(125_000)))


def bitcoin(*outputs):
    return psbt_batch(ROOT, transfer_psbt(ROOT, (Coin(2 * BTC), Coin(9 * BTC, place="1/1")), outputs))


def rows(batch, **changes):
    sections = sign_sections(intent("Sign", sign=batch, **changes), BOOK, Fact("Requester"))
    return [
        f"{each.label}: {each.value or each.address} {each.warning}".strip()
        for one in sections
        for each in one.facts
    ]


def check_verifier_agrees(asked):
    book = reader.Book.of(TIERS.to_json())
    assert [reader.say(each, book) for one in reader.readings(asked.to_json()) for each in one.effects] == [
        describe_effect(each, BOOK) for one in asked.decoded_payloads for each in one.effects
    ]


BOTH = {"signers": (FIRST, SECOND)}
# Each case says whether it fits `MOST`.
CASES = {
    "another receiving address": (bitcoin(Coin(2 * BTC, place="0/29")), False),
    "back to the same address": (bitcoin(Coin(2 * BTC)), True),
    "more than that address gave": (bitcoin(Coin(2 * BTC + 1)), False),
    "twice what that address gave": (bitcoin(Coin(2 * BTC), Coin(2 * BTC)), False),
    "a customer": (bitcoin(Coin(2 * BTC, place="0/1000")), False),
    "two signers": (solana(pay_sol(SECOND), **BOTH), True),
    "two payments of two signers": (solana(pay_sol(FIRST), pay_sol(SECOND), **BOTH), False),
    "nonce account": (solana(*nonce_account()), True),
    "rich nonce account": (solana(*nonce_account(lamports=4 * 10**9)), False),
    "a stranger's nonce account": (solana(*nonce_account(SHOP)), False),
    "the other signer's nonce account": (solana(*nonce_account(payer=SECOND), **BOTH), False),
    "another account is initialized": (solana(*nonce_account(initialized=SHOP)), False),
    "account of another size": (solana(*nonce_account(size=81)), False),
    "the signer becomes a nonce account": (solana(*nonce_account(new=FIRST)), False),
    "transfer with a fee": (with_fee(), True),
    "the same data for the classic program": (with_fee(TOKEN_PROGRAM), False),
}


@pytest.mark.core
@pytest.mark.parametrize("name", CASES)
@pytest.mark.security
def test_r35_rules_tiers_and_the_verifier_count_alike(name):
    batch, now = CASES[name]
    # Such change is no payment, but a rule with limits allows change only to change addresses.
    is_approved = now and name != "back to the same address"
    assert verdict(batch, {"most": MOST}, ASK, book=BOOK) == ("auto" if is_approved else "ask")
    asked = intent("Sign", sign=batch)
    (vote,) = quorate_verify.required_votes(asked.to_json(), (), TIERS.to_json())
    assert vote.needed == source_approvals_needed("Sign", 2, 3, TIERS, asked.decoded_payloads) == 3 - now
    check_verifier_agrees(asked)


@pytest.mark.core
def test_holders_see_the_solana_amounts_once():
    payloads = intent("Sign", sign=CASES["two signers"][0]).decoded_payloads
    assert list(map(is_repeated, payloads)) == [False, True]
    # Further signatures all look alike, so a veto of one would warn about every other.
    first, both = (
        SimpleNamespace(vault_id="vault", decoded_payloads=payloads[:n], sign=None) for n in (1, 2)
    )
    assert list_veto_keys(both) == list_veto_keys(first)
    assert [row for row in rows(CASES["two signers"][0]) if row.startswith(("Total", "Signs", "Amount"))] == [
        "Signs: 1 transaction",
        "Amount: 2 SOL",
    ]
    assert {"Amount: 12.5 PYUSD", "Withheld transfer fee: 0.125"} <= {*rows(with_fee())}
    assert "Action: Create a nonce account with 0.00144768 SOL" in rows(solana(*nonce_account()))
    assert any("becomes a nonce account" in row for row in rows(solana(*nonce_account(new=SECOND), **BOTH)))


@pytest.mark.security
def test_a_solana_message_names_the_signed_payment_that_it_would_void(keyed):
    own = root_key(keyed, "ed25519").child_key((0,), "")
    advance = SYSTEM, (NEW, SYSVAR, own), b"\4\0\0\0"
    paid = keyed.ask.sign(solana(advance, pay_sol(own), signers=(own,)))
    sign(keyed, paid, "a", "b")
    text = description_after_sync(keyed, keyed.ask.sign(solana(advance, signers=(own,))))
    assert f"REPLACES request {paid.intent.request_id}, which this node has signed: Pay 2 SOL" in text
    assert "Only one of the two" not in text
    assert not conflict_keys(paid.intent)
    elsewhere = SYSTEM, (MINT, SYSVAR, own), advance[2]
    for steps, is_named in (((advance,), True), ((advance, pay_sol(own)), False), ((elsewhere,), False)):
        text = description_after_sync(keyed, keyed.ask.sign(solana(*steps, signers=(own,), value=NEW)))
        assert (f"REPLACES request {paid.intent.request_id}" in text) == is_named


def test_a_higher_fee_comes_out_of_the_change_and_not_out_of_a_larger_deposit():
    (spend,) = intent("Sign", sign=bitcoin(Coin(8 * BTC, place="0/29"))).decoded_payloads
    assert build_replacement(spend, 1000, call_off=False).transaction.outputs[0].amount == 8 * BTC


@pytest.mark.security
def test_a_cancellation_does_not_pay_the_customer_of_a_psbt_without_change():
    psbt = transfer_psbt(ROOT, (Coin(2 * BTC),), (Coin(BTC, place="0/29"),))
    del psbt.outputs[1:]
    psbt.outputs[0].value = 2 * BTC - 1000
    (spend,) = intent("Sign", sign=psbt_batch(ROOT, psbt)).decoded_payloads
    assert (spend.change, spend.returned[0].path[-1]) == ((None,), 29)
    (output,) = build_replacement(spend, 1000, call_off=True).transaction.outputs
    assert output.script == spend.spent[0].script


@pytest.mark.core
def test_a_regtest_recipient_matches():
    batch = psbt_batch(ROOT, transfer_psbt(ROOT, account="m/84/1/0"))
    assert verdict(batch, {"to": ["Shop"]}, ASK, book=BOOK) == "auto"
    assert "Recipient: Shop" in rows(batch)
    check_verifier_agrees(intent("Sign", sign=batch))


def test_two_coins_from_the_largest_standard_transactions_fit_into_a_psbt():
    def resolve(*coins):
        psbt = transfer_psbt(ROOT, coins)
        for each in psbt.inputs:
            each.non_witness_utxo.vout += [TransactionOutput(1000, PAYEE)] * 3222
            each.txid = each.non_witness_utxo.txid()
        return resolve_batch(
            parse_batch_input({"payloads": [{"as": "psbt", "data": psbt.to_base64()}]}), EXPECTED
        )

    batch = Intent.parse(intent("Sign", sign=resolve(0, 1)).encode()).sign
    assert verdict(batch, {"most": MOST}, ASK) == "auto"
    quorate_verify.sign_shape(batch.to_json(), "sign")
    with pytest.raises(WireError, match="spend fewer coins"):
        resolve(0, 1, 2)


@pytest.mark.core
@pytest.mark.parametrize(
    ("version", "lock", "sequence", "shown"),
    [
        (2, 0, 0xFFFFFFFD, ""),
        (2, 900_000, 0xFFFFFFFE, "Block 900,000"),
        (2, 1_600_000_000, 0xFFFFFFFD, "2020-09-13 12:26:40 UTC"),
        (1, 2_200_000_000, 144, "2039-09-18 23:06:40 UTC The transaction cannot be mined before then"),
        (2, 2_200_000_000, 0xFFFFFFFF, ""),
        (2, 0, 144, "144 blocks after the coin of input 0 was mined"),
        (2, 0, 1 << 22 | 2, "1,024 seconds after the coin of input 0 was mined"),
    ],
)
def test_the_locks_of_a_bitcoin_transaction_are_shown(version, lock, sequence, shown):
    psbt = transfer_psbt(ROOT)
    psbt.tx_version, psbt.locktime, psbt.inputs[0].sequence = version, lock, sequence
    assert "".join(row.partition("Locked until: ")[2] for row in rows(psbt_batch(ROOT, psbt))) == shown


def test_the_expiry_of_a_tron_transaction_is_shown():
    batch = library_batch("tron: deposit")
    expires = TronTransaction.parse(batch.items[0].message).expires
    assert expires > NOW // 2
    for time, ending in ((expires - 1, "UTC"), (expires, "The transaction has expired")):
        (row,) = (each for each in rows(batch, not_before=time) if each.startswith("Submit by: 20"))
        assert row.endswith(ending)
