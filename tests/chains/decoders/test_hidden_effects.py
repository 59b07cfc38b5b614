"""Tests of encodings that try to hide what leaves an account. The node and the verifier both decode each case
(R34).
"""

import json
from dataclasses import replace

import pytest

from chains.decoders import eip712_effects, protobuf, registry, tron
from chains.decoders.effects import OwnerChangeEffect, TextEffect, UnknownEffect
from chains.decoders.eip712 import TypedData
from chains.decoders.solana import SolanaMessage
from chains.decoders.solana_message import Instruction
from tests.chains.bitcoin import psbt_samples
from tests.chains.decoders.solana_samples import LASTING, SEVEN, TWO, WITH_A_TABLE
from tests.chains.decoders.tron_samples import TOKENS as TETHERS
from tests.chains.eip712_builders import (
    OWNER_TEXT,
    encode_document,
    permit,
    permit2,
    safe_message,
    typed_document,
)
from tests.chains.evm_builders import PAYEE_TEXT, USDC, abi_call, transaction
from tests.chains.misdecoded_transactions import (
    BTC,
    OVERSTATED,
    PRICE,
    RECIPIENT,
    SENDER,
    TIERS,
    UNDERSTATED,
    amino,
    multi_send_call,
    single_item_batch,
    with_budget,
)
from tests.chains.psbt_builders import Coin, payment
from tests.chains.safe_builders import (
    OTHER,
    OTHER_TEXT,
    SAFE,
    SAFE_TEXT,
    TO,
    multi_send_entry,
    safe_exec_call,
)
from tests.verifier.both_decoders import (
    SOLANA,
    _fast_hash,
    decode_psbt_with_both,
    decode_typed_data_with_both,
    decode_with_both,
)
from tests.wire.builders import EXPECTED, intent, policy, rosters
from verifier import quorate_read, quorate_verify
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.intents.payloads import complete_new_batch, derive_items
from wire.intents.sign_batch import SignBatch, SignPayload
from wire.policy.required_approvals import required_votes
from wire.summaries import transaction_expiry
from wire.summaries.effects import describe_effect, effect_warnings, summarize_effects

__all__ = ["_fast_hash"]

ROOT = EXPECTED[0].extended()
ITSELF = int.from_bytes(SAFE)


def safe_effects(content):
    """Return the effects of a transaction to the Safe, on whose wording the verifier must agree."""
    message = transaction(SAFE, content)
    decode_with_both(message, "ecdsa", "keccak256")
    return registry.decode_effects("ecdsa", "keccak256", message)


def typed_data_effects(document):
    assert decode_typed_data_with_both(document)
    return list(eip712_effects.decode_effects(TypedData.parse(encode_document(document)), OWNER_TEXT))


def is_forbidden(effects):
    return any(isinstance(each, UnknownEffect) and each.forbidden for each in effects)


# Solana


@pytest.mark.security
@pytest.mark.parametrize(
    ("accounts", "tail"), [(b"", b""), (b"", b"\0"), (b"\1", b""), (b"\0\1", b"\xff" * 9)]
)
def test_the_priority_fee_is_decoded_in_every_form_that_solana_accepts(accounts, tail):
    limit = b"\2" + (10**6).to_bytes(4, "little")
    message = with_budget((accounts, limit + tail), (accounts, PRICE + tail))
    assert decode_with_both(message, *SOLANA) == [
        f"Pay 1.5 SOL to {TWO} on Solana.",
        "Pay a fee of at most 1,000.000005 SOL.",
    ]


@pytest.mark.parametrize("content", [b"", b"\0" + bytes(8), b"\5" + bytes(8), PRICE[:-1]])
def test_an_unknown_budget_instruction_is_not_skipped(content):
    assert decode_with_both(with_budget((b"", content)), *SOLANA)[0].startswith("Call program ComputeBudget")


def test_a_nonce_account_may_be_in_a_lookup_table():
    plain = SolanaMessage.parse(WITH_A_TABLE)
    advance = Instruction(1, bytes([2, 2, 0]), b"\4\0\0\0")
    message = replace(plain, instructions=(advance, *plain.instructions)).encode()
    (note,) = transaction_expiry.expiry_notes(single_item_batch(message, *SOLANA))
    assert "the nonce in an account in a lookup table" in note
    assert (
        f"lookup tables, which the message does not list, and calls {'1' * 32}."
        in decode_with_both(message, *SOLANA)[0]
    )


@pytest.mark.core
def test_a_durable_nonce_is_recognized_despite_a_trailing_byte():
    plain = SolanaMessage.parse(LASTING)
    advance, transfer = plain.instructions
    message = replace(plain, instructions=(replace(advance, data=advance.data + b"\0"), transfer)).encode()
    assert f"the nonce in {SEVEN}" in next(
        transaction_expiry.expiry_notes(single_item_batch(message, *SOLANA))
    )
    assert decode_with_both(message, *SOLANA)[0].startswith("Call ")


# Bitcoin


@pytest.mark.parametrize(
    ("coins", "change"),
    [
        ([Coin(BTC), Coin(600, path="m/84/1/0/0/0")], Coin(BTC, place="1/0")),
        ([Coin(BTC)], Coin(BTC, path="m/84/1/0/1/0")),
        ([Coin(BTC, path="m/84/1/0/0/0")], Coin(BTC, place="1/0")),
    ],
)
def test_a_psbt_with_test_and_main_paths_is_refused_but_a_stored_one_opens(coins, change):
    asked = SignBatch("ecdsa", "", (), (SignPayload("psbt", payment(ROOT, coins, [change]).serialize()),))
    assert decode_psbt_with_both(payment(psbt_samples.ROOT, coins, [change]).serialize(), "ecdsa")
    with pytest.raises(WireError, match="mixes the vault's testnet paths"):
        complete_new_batch(asked, ROOT)
    stored = Intent.parse(intent("Sign", sign=derive_items(asked, ROOT)).encode())
    assert "mixes testnet and mainnet derivation paths" in describe_effect(
        stored.decoded_payloads[0].effects[0]
    )


# Cosmos


@pytest.mark.security
@pytest.mark.parametrize("hash", ["sha256", "keccak256"])
def test_an_amino_payment_is_decoded_with_its_memo_and_fee(hash):
    message = amino(memo="a<b", timeout_height="7").replace(b"<", b"\\u003c")
    assert decode_with_both(message, "ecdsa", hash) == [
        f"Pay 900,000,000,000 base units of token uatom to {RECIPIENT} on cosmoshub-4 (Cosmos)"
        f" from {SENDER}.",
        "Attach a memo.",
        f"Pay a fee of at most 5,000 base units of token uatom from {SENDER}.",
    ]
    assert TextEffect("a<b", is_memo=True) in registry.decode_effects("ecdsa", hash, message)


@pytest.mark.parametrize(
    "message",
    [
        amino().replace(b"MsgSend", b"MsgDelegate"),
        amino(msgs=[]),
        amino("0x10"),
        amino(fee={"amount": [], "gas": "1", "payer": RECIPIENT}),
        amino(tip={}),
        amino(memo="\u202e"),
        amino(memo=7),
        amino().replace(b'"memo":""', b'"memo":"","memo":""'),
        amino().replace(b'"3"', b"[" * 45_000 + b"]" * 45_000),
        amino().replace(b'"3"', b"[" * 100 + b"]" * 100),
        amino().replace(b'"3"', b"3" * 5000),
        json.dumps(json.loads(amino()), indent=2).encode(),
    ],
    ids=range(12),
)
def test_other_amino_transactions_are_unknown(message):
    prefixed = b"\x19Ethereum Signed Message:\n%d" % len(message) + message
    for said in (
        decode_with_both(message, "ecdsa", "sha256"),
        decode_with_both(prefixed, "ecdsa", "keccak256"),
    ):
        assert any("cannot be fully decoded" in each and "Cosmos" in each for each in said)
        # Approvers see the whole document.
        assert said[-1] == "Sign a text message."


@pytest.mark.core
def test_a_cosmos_login_and_other_json_are_decoded_as_text():
    login = amino(account_number="0", chain_id="", msgs=[{"type": "sign/MsgSignData", "value": {}}])
    for message in (login, b'{"chain_id":"cosmoshub-4"}'):
        assert decode_with_both(message, "ecdsa", "sha256") == ["Sign a text message."]


# Permits


@pytest.mark.core
@pytest.mark.security
def test_a_permit_time_of_zero_is_not_decoded_as_expired():
    document = permit2(5, 0)
    assert typed_data_effects(document)[0].until is None
    document["message"]["sigDeadline"] = 1_800_000_000
    assert typed_data_effects(document)[0].until == 1_800_000_000
    assert typed_data_effects(permit(deadline=0))[0].deadline is None
    on_chain = abi_call(
        "permit(address,address,uint256,uint256,uint8,bytes32,bytes32)", TO, TO, 5, 0, 27, 1, 1
    )
    assert safe_effects(on_chain)[0].deadline is None


# Safe


def other_forms(content):
    """Return the call, and forms of it that Solidity's decoders accept too."""
    dirty = content[:4] + b"\xff" + content[5:]
    return [content, content + b"\0", content + bytes(32), *([] if b"\0" * 31 in content[4:36] else [dirty])]


def wrapped_calls(content):
    """Return the ways in which a Safe comes to make this call to itself."""
    as_module = abi_call("execTransactionFromModule(address,uint256,bytes,uint8)", ITSELF, 0, content, 0)
    direct = safe_exec_call(ITSELF, content)
    return [content, direct, direct + b"\0", as_module, multi_send_call(multi_send_entry(0, 0, 0, content))]


TAKEOVERS = {
    "delegatecall": safe_exec_call(OTHER, operation=1),
    "module": abi_call("enableModule(address)", OTHER),
    "fallback handler": abi_call("setFallbackHandler(address)", OTHER),
    "implementation": abi_call("changeMasterCopy(address)", OTHER),
    "guard": abi_call("setGuard(address)", OTHER),
    "hash": abi_call("approveHash(bytes32)", 2**255),
    "message": abi_call("signMessage(bytes)", b"d" * 32),
    "cut off": safe_exec_call(TO, b"x" * 64)[:-200],
}


@pytest.mark.security
@pytest.mark.parametrize("content", TAKEOVERS.values(), ids=TAKEOVERS)
def test_a_safe_takeover_is_forbidden_in_every_encoding_and_wrapper(content):
    for form in other_forms(content):
        for each in wrapped_calls(form):
            assert is_forbidden(safe_effects(each)), each.hex()


def test_the_safe_takeover_check_follows_offsets_and_ignores_unused_bits():
    content = safe_exec_call(ITSELF, TAKEOVERS["module"])
    # The data moves behind the signatures, and a harmless call takes its place.
    moved = safe_exec_call(ITSELF, abi_call("harmless(address)", OTHER))
    moved = moved[:68] + (len(moved) - 4).to_bytes(32) + moved[100:] + content[324:420]
    assert "module" in summarize_effects([safe_effects(moved)])
    assert is_forbidden(safe_effects(safe_exec_call(OTHER, operation=257)))
    assert not is_forbidden(safe_effects(safe_exec_call(OTHER, operation=256)))


@pytest.mark.core
def test_safe_calls_that_are_nested_too_deeply_are_forbidden():
    content = b""
    for _ in range(5):
        content = safe_exec_call(ITSELF, content)
    assert is_forbidden(safe_effects(content))


@pytest.mark.core
def test_a_safe_payment_with_a_suffix_and_a_set_guard_call_are_not_forbidden():
    for content in (safe_exec_call(TO, value=1) + b"\x5a\xfe", abi_call("setGuard(address)", 0)):
        assert not is_forbidden(safe_effects(content))


@pytest.mark.core
def test_safe_typed_data_is_forbidden_if_it_hides_a_digest_or_a_delegatecall():
    assert is_forbidden(typed_data_effects(safe_message(b"\x19\x01" + b"\xab" * 64)))
    assert not is_forbidden(typed_data_effects(safe_message(b"Log in to example.com")))
    fields = [{"name": "safe", "type": "address"}, {"name": "callData", "type": "bytes"}]
    for operation in (0, 1):
        content = abi_call("executeUserOp(address,uint256,bytes,uint8)", OTHER, 0, b"", operation)
        document = typed_document("SafeOp", fields, {"safe": SAFE_TEXT, "callData": f"0x{content.hex()}"})
        assert is_forbidden(typed_data_effects(document)) == bool(operation)


@pytest.mark.core
@pytest.mark.parametrize(
    ("content", "words"),
    [
        (
            abi_call("addOwnerWithThreshold(address,uint256)", OTHER, 1),
            f"add owner {OTHER_TEXT} and set the threshold to 1",
        ),
        (
            abi_call("removeOwner(address,address,uint256)", 1, TO, 2),
            f"remove owner {PAYEE_TEXT} and set the threshold to 2",
        ),
        (
            abi_call("swapOwner(address,address,address)", 1, TO, OTHER),
            f"add owner {OTHER_TEXT} and remove owner {PAYEE_TEXT}",
        ),
        (abi_call("changeThreshold(uint256)", 1), "set the threshold to 1"),
    ],
    ids=["add", "remove", "swap", "threshold"],
)
def test_a_change_of_owners_is_decoded_and_comes_first(content, words):
    noise = [safe_effects(bytes([number] * 4)) for number in range(9)]
    for form in other_forms(content):
        for each in wrapped_calls(form):
            effects = safe_effects(each)
            assert not is_forbidden(effects)
            expected = f"CHANGE WHO CONTROLS Safe {SAFE_TEXT} on Ethereum: {words};"
            assert summarize_effects([*noise, effects]).startswith(expected)
            assert effect_warnings(effects)[0].startswith("THIS CHANGES WHO CONTROLS A SAFE")
    assert len(effect_warnings([OwnerChangeEffect("chain 1", SAFE_TEXT)])) == 1


@pytest.mark.parametrize(
    "library", [0x218543288004CD07832472D464648173C77D7EB7, 0xA83C336B20401AF773B6219BA5027174338D1836]
)
def test_batches_of_safe_150_are_decoded(library):
    first, second, _ = safe_effects(
        multi_send_call(multi_send_entry(0, TO, 5, b""), multi_send_entry(0, 0, 7, b""), library=library)
    )
    assert [(each.to, each.amount) for each in (first, second)] == [(PAYEE_TEXT, 5), (SAFE_TEXT, 7)]


@pytest.mark.core
def test_every_contract_that_is_called_is_named():
    taken = abi_call("transferFrom(address,address,uint256)", OTHER, TO, 5)
    no_items = abi_call(
        "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)", TO, TO, [], [], b""
    )
    for content in (
        safe_exec_call(int.from_bytes(USDC), taken),
        safe_exec_call(OTHER, safe_exec_call(TO, value=1)),
        safe_exec_call(OTHER, safe_exec_call(TO, b"call")),
        safe_exec_call(OTHER, no_items),
        no_items,
        multi_send_call(),
    ):
        assert SAFE_TEXT in summarize_effects([safe_effects(content)]), content.hex()


def test_a_safe_payment_on_tron_is_described_in_trx():
    parsed = tron.TronTransaction.parse(TETHERS).call
    fields = {1: parsed.owner, 2: parsed.to, 4: safe_exec_call(OTHER, safe_exec_call(TO, value=5_000_000))}
    content = b"".join(protobuf.encode_bytes_field(number, value) for number, value in fields.items())
    name = protobuf.encode_bytes_field(1, b"type.googleapis.com/protocol.TriggerSmartContract")
    message = protobuf.encode_bytes_field(
        11, b"\x08\x1f" + protobuf.encode_bytes_field(2, name + protobuf.encode_bytes_field(2, content))
    )
    paid = decode_with_both(message, "ecdsa", "sha256")[0]
    assert paid.startswith("Through Safe T")
    assert "pay 5 TRX to T" in paid
    assert "0x" not in paid


# Spending tiers


def required_approval_counts(batch, min_software):
    """Return how many approvals nodes and the coordinator demand, and how many the verifier demands."""
    asked, rules = intent("Sign", sign=batch, min_software=min_software), policy(**TIERS)
    target, _ = rosters("Sign")
    (vote,) = required_votes(asked, target, rules)
    (verified,) = quorate_verify.required_votes(asked.to_json(), target.node_ids, rules.to_json())
    shown = [quorate_read.say(each) for each in quorate_read.readings(asked.to_json())[0].effects]
    assert shown == [describe_effect(each) for each in asked.decoded_payloads[0].effects]
    return vote.needed, verified.needed


@pytest.mark.parametrize("batch", UNDERSTATED.values(), ids=UNDERSTATED)
def test_a_low_min_software_lowers_no_tier(batch):
    assert required_approval_counts(batch, "0.7.0") == required_approval_counts(batch, "0.1.0") == (3, 3)


@pytest.mark.core
@pytest.mark.parametrize("batch", OVERSTATED.values(), ids=OVERSTATED)
def test_a_low_min_software_raises_no_tier(batch):
    assert required_approval_counts(batch, "0.7.0") == required_approval_counts(batch, "0.1.0") == (2, 2)
