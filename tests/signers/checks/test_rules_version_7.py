"""What version 7 of policy.toml adds: bounds on PSBTs, overlapping quorums, and counting a message once."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from signers.checks.rules.local_policy import parse_policy
from signers.checks.rules.rule_advice import list_file_warnings
from signers.checks.rules.rule_input import RuleInput, add_up
from tests.chains.decoders import tron_samples
from tests.chains.eip712_builders import encode_document, permit, safe_transaction
from tests.chains.evm_builders import BOOK, ETH, PAYEE_TEXT
from tests.chains.psbt_builders import Coin
from tests.signers.checks.bitcoin_transfers import PAID, psbt_batch, root_key, transfer_psbt
from tests.signers.checks.client_requests import CLIENT, PAYMENT, RULE, Transfers
from tests.signers.checks.local_rules import URL, rules, rules_document, verdict
from tests.signers.holder_actions import write_policies
from tests.signers.node_records import stored_record
from tests.signers.sign_requests import sync_until_ended
from tests.signers.world import GROUP
from tests.wire.builders import EXPECTED, intent
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload

ROOT = EXPECTED[0]
BTC = {"per_day": {"BTC": "1"}}
FIVE = [f"1/{index}" for index in range(5)]
SAFE_PAYMENT = safe_transaction(PAYEE_TEXT, value=ETH)
BY_CLIENT = f'{RULE}requesters = ["{CLIENT.key}"]\nper_day = {{ ETH = "9" }}\naction = "auto"\n'


def tron(*indexes, message=tron_samples.COINS):
    return SignBatch("ecdsa", "sha256", tuple(BatchItem(message, (0, index)) for index in indexes))


def typed(*indexes, document=SAFE_PAYMENT, root=ROOT):
    payloads = tuple(SignPayload("evm-typed", encode_document(document), (0, index)) for index in indexes)
    return complete_new_batch(SignBatch("ecdsa", "", (), payloads), root.extended())


@pytest.mark.security
@pytest.mark.parametrize(
    ("shape", "limits", "problem"),
    [
        ({}, BTC, ""),
        ({"change": FIVE[:4]}, BTC, ""),
        ({"payments": ((5_000_000 - 1410 - 546, PAID[1]),)}, BTC, ""),
        ({"change": FIVE}, {}, ""),
        ({"change": FIVE}, BTC, "this change"),
        ({"change": FIVE}, {"to": ["*"]}, "this change"),
        ({"payments": ((5_000_000 - 1410 - 545, PAID[1]),)}, BTC, "this change"),
        ({"payments": (), "fee": 0}, {"per_day": {"ETH": "1"}}, "spends BTC, which its limits do not list"),
        (
            {"payments": (), "fee": 0},
            BTC | {"most": {"ETH": "1"}},
            "spends BTC, which its limits do not list",
        ),
    ],
)
def test_r34_a_rule_with_limits_lists_the_coin_and_bounds_the_change_for_any_requester(
    shape, limits, problem
):
    batch = psbt_batch(ROOT, transfer_psbt(ROOT, **shape))
    result = verdict(batch, limits)
    assert result.startswith("no_rule") and problem in result if problem else result == "auto"


def test_change_that_returns_to_a_receiving_address_is_not_within_the_bounds():
    batch = psbt_batch(ROOT, transfer_psbt(ROOT, [Coin(5_000_000, path="m/84/0/0/0/3")], change=["0/3"]))
    assert "this change" in verdict(batch, BTC)


def test_a_psbt_is_bounded_even_if_it_follows_another_payload():
    (spend,) = intent("Sign", sign=psbt_batch(ROOT, transfer_psbt(ROOT, change=FIVE))).decoded_payloads
    mixed = SimpleNamespace(decoded_payloads=(*intent("Sign").decoded_payloads, spend))
    assert "this change" in rules(BTC).rules[0].explain_psbt_refusal(RuleInput(mixed))


def test_the_refusal_of_a_psbt_names_the_limit_of_the_rule_that_lists_its_coin():
    batch, low = psbt_batch(ROOT, transfer_psbt(ROOT)), {"most": {"BTC": "0.001"}}
    assert "the highest limit is 0.001 BTC" in verdict(batch, {"most": {"ETH": "1"}}, low)


@pytest.mark.parametrize(("batch", "limit"), [(tron(1, 2), {"TRX": "200"}), (typed(1, 2), {"ETH": "1.5"})])
@pytest.mark.parametrize("name", ["most", "per_day"])
def test_a_tron_or_safe_message_with_two_own_signers_counts_once(batch, limit, name):
    assert verdict(batch, {name: limit}) == "auto"


def test_other_messages_still_count_for_each_signer():
    def count(batch):
        request = RuleInput(intent("Sign", sign=batch), BOOK)
        return add_up(request.payments, BOOK), request.paid

    another = typed(2, document=safe_transaction(PAYEE_TEXT, value=ETH, nonce=1))
    both = replace(
        another, items=typed(1).items + another.items, payloads=typed(1).payloads + another.payloads
    )
    assert count(both) == ({"ETH": 2 * 10**36},) * 2
    transfers = SignBatch("ecdsa", "keccak256", tuple(BatchItem(PAYMENT.encode(), (0, n)) for n in (1, 2)))
    assert count(transfers)[1]["ETH"] > 2 * 10**36
    assert not any(RuleInput(intent("Sign", sign=typed(1, document=permit()))).slots)


@pytest.mark.paired
def test_a_safe_message_counts_once_across_requests_and_the_next_one_counts_again(keyed):
    rule = f'{RULE}requesters = ["*"]\nper_day = {{ ETH = "1.5" }}\naction = "auto"\n'
    write_policies(keyed, f"version = 7\n{rule}")
    verdicts = []
    for index, nonce in ((1, 0), (2, 0), (1, 1)):
        document = safe_transaction(PAYEE_TEXT, value=ETH, nonce=nonce)
        sync_until_ended(
            keyed, request := keyed.ask.sign(typed(index, document=document, root=root_key(keyed)))
        )
        verdicts.append(stored_record(keyed, request).verdict)
    assert verdicts == ["auto", "auto", "refused"]


@pytest.mark.security
@pytest.mark.paired
def test_r35_a_rule_for_api_keys_asks_its_holder_if_quorums_need_not_overlap(make_world):
    world = make_world(*"abc", kinds={"c": "service"})
    world.keygen()
    for node in world.nodes.values():
        node.signing.pairwise_setup.finish_one()
    transfers = Transfers(world, f"version = 7\n{BY_CLIENT}")
    write_policies(world, f"version = 7\nallow_disjoint_quorums = true\n{BY_CLIENT}", "b")
    request = transfers.present(PAYMENT, transfers.create(target_group_id=GROUP))
    assert [transfers.verdict(request, name) for name in "abc"] == ["ask", "auto", "auto"]
    printed = [world.command(name, "policy").output for name in "abc"]
    assert ["therefore asks you" in each for each in printed] == [True, False, False]
    assert all("only service signers in common" in each for each in printed)


@pytest.mark.parametrize("is_allowed", [False, True])
def test_the_node_says_what_the_opt_in_allows(is_allowed):
    rule = {"per_day": {"ETH": "1"}, "requesters": [CLIENT.key]}
    policy = parse_policy(rules_document(7, rule, allow_disjoint_quorums=is_allowed), URL)
    assert ["remove `allow_disjoint_quorums`" in x for x in list_file_warnings(policy)] == [True] * is_allowed
