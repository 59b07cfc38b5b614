"""Tests of well-known thefts, replayed against real nodes (R34).

A hostile coordinator shows people something harmless and requests a signature for something else. Every node
decodes the payload itself, refuses, and gives the reason.
"""

from dataclasses import replace
from typing import Any

import pytest
from embit.psbt import PSBT
from embit.script import Script

from mpc.message_hash import hash_message
from signers.checks.intent_checks import parse_intent
from signers.checks.rules.local_policy import parse_policy
from signers.checks.rules.rule_input import RuleInput
from signers.errors import RefusalError
from signers.store.tables.requests import ASK, REFUSED
from signers.workflow.requests.request_status import full_description
from tests.chains.eip712_builders import OWNER_TEXT, permit, safe_message, safe_transaction
from tests.chains.evm_builders import BOOK, PAYEE, USDC_TEXT, abi_call, transaction
from tests.chains.psbt_builders import PAYEE as PAYROLL
from tests.chains.psbt_builders import Coin, payment
from tests.chains.safe_builders import NEW_OWNER, THIEF
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import Request
from tests.signers.world import World
from tests.wire.batch_builders import PATH, typed_data_batch
from tests.wire.builders import intent
from wire.intents.payloads import complete_new_batch, derive_items
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload
from wire.policy.address_book import NamedRecipient

TRANSFER = abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 5)
# What the coordinator shows, and what it wants: the owners of a Safe sign both.
SHOWN, THEFT = (
    safe_transaction(USDC_TEXT, TRANSFER),
    safe_transaction(THIEF, b"\xde\xad\xbe\xef", operation=1),
)


def request_signature(world: World, batch: SignBatch) -> Request:
    request = world.ask.sign(batch, description="Pay 5 to payroll, as every month")
    world.sync()
    return request


def verdicts(world: World, request: Request) -> set[tuple[str, str, str]]:
    """Of all nodes: verdict, code and message."""
    records = [world.store(name).requests.get(request.digest) for name in world.names]
    return {(each.verdict, each.code, each.message) for each in records if each is not None}


def unanimous_refusal(world: World, batch: SignBatch) -> tuple[str, str]:
    """Code and message, the same from every node and told to the coordinator."""
    request = request_signature(world, batch)
    ((verdict, code, message),) = verdicts(world, request)
    assert verdict == REFUSED
    world.sync()
    assert list(request.refusals.values()) == [(code, message)] * len(world.names)
    return code, message


@pytest.mark.parametrize(
    ("theft", "why"),
    [
        (THEFT, f"DELEGATECALL: the code of {THIEF} may take over Safe {OWNER_TEXT}"),
        (
            safe_transaction(OWNER_TEXT, abi_call("enableModule(address)", int(THIEF, 16))),
            f"module {THIEF} may take over Safe {OWNER_TEXT}",
        ),
    ],
    ids=["foreign code", "a module"],
)
def test_typed_data_that_could_take_over_a_safe_is_refused(
    keyed: World, theft: dict[str, Any], why: str
) -> None:
    code, message = unanimous_refusal(keyed, typed_data_batch(theft))
    assert code == "gives_account_away"
    assert f"{why} and all its assets" in message


def test_an_exec_transaction_call_that_could_take_over_a_safe_is_refused(keyed: World) -> None:
    fields = (0, b"\xde\xad\xbe\xef", 1, 0, 0, 0, 0, 0, b"signatures")
    execute = "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)"
    message = transaction(bytes.fromhex(OWNER_TEXT[2:]), abi_call(execute, int(THIEF, 16), *fields))
    item = BatchItem(message, PATH)
    assert unanimous_refusal(keyed, SignBatch("ecdsa", "keccak256", (item,)))[0] == "gives_account_away"


def test_a_rule_that_allows_blind_signing_matches_a_safe_takeover() -> None:
    rule = {"types": ["Sign"], "vaults": ["*"], "action": "ask", "bare_digests": True}
    rules = parse_policy({"version": 7, "rule": [rule]}, "https://quorate.example")
    assert rules.rule_for(RuleInput(intent("Sign", sign=typed_data_batch(THEFT)))).bare_digests


def test_signing_items_that_do_not_match_the_displayed_payload_are_refused(keyed: World) -> None:
    """The harmless one beside the digest of the other."""
    shown = typed_data_batch(SHOWN)
    code, message = unanimous_refusal(keyed, replace(shown, items=typed_data_batch(THEFT).items))
    assert (code, message) == ("bad_intent", "intent.sign.items: do not match the payloads")


@pytest.mark.parametrize("hash", ["keccak256", "none"])
def test_a_typed_data_digest_without_its_payload_is_refused_as_blind_signing(keyed: World, hash: str) -> None:
    (item,) = typed_data_batch(THEFT).items
    hidden = item if hash == "keccak256" else replace(item, message=hash_message("keccak256", item.message))
    code, message = unanimous_refusal(keyed, SignBatch("ecdsa", hash, (hidden,)))
    assert code == "bare_digest"
    assert "the request needs blind signing" in message


def test_a_safe_message_that_may_be_a_digest_is_refused(keyed: World) -> None:
    """What a contract signs as its own (ERC-1271) is the digest of something else."""
    code, message = unanimous_refusal(keyed, typed_data_batch(safe_message(b"d" * 32)))
    assert code == "gives_account_away"
    assert (
        f"typed data (SafeMessage) for {OWNER_TEXT} on Ethereum, with a 32-byte value that may be a digest"
        in message
    )
    assert {
        verdict
        for verdict, *_ in verdicts(keyed, request_signature(keyed, typed_data_batch(safe_message(b"hello"))))
    } == {ASK}


def test_a_psbt_with_a_swapped_recipient_or_a_false_input_amount_is_refused(keyed: World) -> None:
    request = keyed.ask.sign(typed_data_batch(SHOWN))
    root = request.intent.expected[0].extended()

    def psbt(payee: Script = PAYROLL) -> PSBT:
        return payment(root, [Coin(10**8)], [(10**7, payee)])

    thief = SignPayload("psbt", psbt(Script(b"\0\x14" + b"\x66" * 20)).serialize())
    theft = complete_new_batch(SignBatch("ecdsa", "", (), (thief,)), root)
    shown = replace(theft, payloads=(SignPayload("psbt", psbt().serialize()),))
    assert unanimous_refusal(keyed, shown) == ("bad_intent", "intent.sign.items: do not match the payloads")

    # With a smaller coin the rest, which is the fee, looks small.
    cheap = psbt()
    cheap.inputs[0].witness_utxo = None
    cheap.inputs[0].non_witness_utxo.vout[1].value = 10**7 + 500
    lying = replace(theft, payloads=(SignPayload("psbt", cheap.serialize()),))
    with pytest.raises(RefusalError, match="is not the transaction that it spends"):
        parse_intent(replace(request.intent, sign=lying).encode().decode())


def test_no_node_signs_a_psbt_that_mixes_test_and_main_paths(keyed: World) -> None:
    root = keyed.ask.sign(typed_data_batch(SHOWN)).intent.expected[0].extended()
    psbt = payment(root, [Coin(10**8), Coin(600, path="m/84/1/0/0/0")], [Coin(10**8, path="m/84/1/0/1/0")])
    batch = derive_items(SignBatch("ecdsa", "", (), (SignPayload("psbt", psbt.serialize()),)), root)
    assert unanimous_refusal(keyed, batch)[0] == "mixed_networks"


def test_a_holder_is_warned_of_a_new_owner_of_a_safe(keyed: World) -> None:
    request = request_signature(keyed, typed_data_batch(safe_transaction(OWNER_TEXT, NEW_OWNER)))
    assert {verdict for verdict, *_ in verdicts(keyed, request)} == {ASK}
    store = keyed.store(keyed.names[0])
    shown = " ".join(full_description(store, store.requests.get(request.digest)).split())
    assert f"add owner {THIEF} and set the threshold to 1" in shown
    assert "THIS CHANGES WHO CONTROLS A SAFE" in shown


@pytest.mark.security
@pytest.mark.parametrize("version", [1, 2])
def test_no_automatic_rule_changes_the_owners_of_a_safe(version: int) -> None:
    rule = {"types": ["Sign"], "vaults": ["*"], "action": "auto", "bare_digests": True}
    rules = parse_policy({"version": version, "rule": [rule]}, "https://quorate.example")
    with pytest.raises(RefusalError, match="automatic rules never approve a change of who controls a Safe"):
        rules.rule_for(
            RuleInput(intent("Sign", sign=typed_data_batch(safe_transaction(OWNER_TEXT, NEW_OWNER))))
        )


STRANGERS = {
    "a permit to a stranger": (
        permit(spender=THIEF, value=2**256 - 1),
        f"Allow {THIEF} to spend an unlimited amount of token {USDC_TEXT}",
    ),
    "a changed payee": (
        safe_transaction(USDC_TEXT, abi_call("transfer(address,uint256)", int(THIEF, 16), 5)),
        f"Pay 5 base units of token {USDC_TEXT} to {THIEF}",
    ),
}


@pytest.mark.parametrize(("document", "said"), STRANGERS.values(), ids=STRANGERS)
def test_every_node_shows_an_unknown_beneficiary_and_asks_its_holder(
    keyed: World, document: dict[str, Any], said: str
) -> None:
    request = request_signature(keyed, typed_data_batch(document))
    assert {verdict for verdict, *_ in verdicts(keyed, request)} == {ASK}
    for name in keyed.names:
        record = keyed.store(name).requests.get(request.digest)
        assert record is not None
        assert said in " ".join(full_description(keyed.store(name), record).split())


@pytest.mark.parametrize("document", [document for document, _ in STRANGERS.values()], ids=STRANGERS)
def test_an_auto_rule_refuses_typed_data_for_an_unknown_beneficiary(
    keyed: World, document: dict[str, Any]
) -> None:
    rule = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\naction = "auto"\n'
    rule += 'requesters = ["*"]\nper_day = { ETH = "9" }\n'
    for name in keyed.names:
        (keyed.state(name) / "policy.toml").write_text(f"version = 7\n{rule}")
    assert unanimous_refusal(keyed, typed_data_batch(document))[0] == "no_rule"


WITH_SAFE = replace(BOOK, payees=(*BOOK.payees, NamedRecipient("our Safe", "chain 1", OWNER_TEXT)))
TO_PAYROLL = """
version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
to = ["payroll"]
requesters = ["*"]
per_day = { USDC = "12500" }
action = "auto"
"""


def test_a_rule_for_one_recipient_approves_payments_only_to_that_recipient(world: World) -> None:
    """Whom the vault's book calls so."""
    world.ask.policy = vault_policy(book=WITH_SAFE)
    world.run(world.open_request(policy=world.ask.policy))
    for name in world.names:
        (world.state(name) / "policy.toml").write_text(TO_PAYROLL)
    honest = request_signature(world, typed_data_batch(SHOWN))
    world.sync()
    assert honest.approved == sorted(map(world.node_id, world.names))
    for document, why in (
        (
            permit(spender=THIEF),
            "no rule in policy.toml allows this request, which does more than pay assets",
        ),
        (STRANGERS["a changed payee"][0], f"no rule in policy.toml allows payments to {THIEF}"),
        (THEFT, f"DELEGATECALL: the code of {THIEF}"),
    ):
        assert why in unanimous_refusal(world, typed_data_batch(document))[1]
