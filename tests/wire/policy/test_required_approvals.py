"""Tests of required approvals: the coordinator and the nodes count them in the same way (R9, R12, R16,
R21).
"""

from dataclasses import replace

import pytest

from tests.chains.evm_builders import BOOK, PAYEE, USDC, transaction, usdc_transfer
from tests.wire.builders import card, intent, manifest, node_ids, policy, rosters
from wire.holders.manifest import Manifest
from wire.intents.intent import REQUEST_TYPES, HistoryLink
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.required_approvals import SOURCE, TARGET, RequiredVote, all_voters, required_votes
from wire.policy.vault_policy import SpendingTier, VaultPolicy

MAIN = node_ids("alice", "bob", "carol")
SIGNING = node_ids("dave", "erin")
RECOVERY = node_ids("frank", "grace", "heidi")


def votes_of(type: str, rules: VaultPolicy | None = None) -> tuple[RequiredVote, ...]:
    target, _ = rosters(type)
    return required_votes(intent(type), target, rules or policy())


@pytest.mark.parametrize(
    ("type", "expected"),
    [
        ("KeyGen", (RequiredVote(TARGET, MAIN, 3),)),
        ("KeyGenFromKeyGroup", (RequiredVote(SOURCE, MAIN, 2), RequiredVote(TARGET, SIGNING, 2))),
        (
            "Recovery",
            (RequiredVote(SOURCE, RECOVERY, 2), RequiredVote(TARGET, node_ids("alice", "bob", "ivan"), 3)),
        ),
        ("Refresh", (RequiredVote(TARGET, MAIN, 3),)),
        (
            "Reshare",
            (
                RequiredVote(SOURCE, MAIN, 2),
                RequiredVote(TARGET, node_ids("alice", "bob", "judy", "mallory"), 4),
            ),
        ),
        ("RoleChange", (RequiredVote(SOURCE, MAIN, 2), RequiredVote(TARGET, SIGNING, 2))),
        ("PolicyChange", (RequiredVote(SOURCE, MAIN, 2),)),
        ("Sign", (RequiredVote(SOURCE, SIGNING, 2),)),
        ("Import", (RequiredVote(TARGET, MAIN, 3),)),
        ("Export", (RequiredVote(SOURCE, MAIN, 2),)),
    ],
)
def test_each_request_type_requires_votes_from_the_expected_groups(
    type: str, expected: tuple[RequiredVote, ...]
) -> None:
    assert votes_of(type) == expected


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_r12_a_policy_asks_for_more_source_holders_and_never_for_fewer(type: str) -> None:
    for vote in votes_of(type, policy(required_approvals=3)):
        assert vote.needed == (3 if vote.side == SOURCE else len(vote.node_ids))
    big: Manifest
    big, _ = rosters("Reshare")
    source = intent("Reshare", source=intent("Reshare").target).source
    assert source is not None
    # The source set's own threshold is 3 here, the policy asks for 2.
    demanding = intent("Reshare", source=source, eligible=big.node_ids)
    assert required_votes(demanding, big, policy())[0].needed == 3


def test_r12_export_approvals_apply_to_exports_and_policy_changes_but_not_to_signing() -> None:
    rules = policy(creators={"Export": ("admin",), "Sign": ("admin",)}, export_approvals=3)
    assert votes_of("Export", rules) == (RequiredVote(SOURCE, MAIN, 3),)
    assert votes_of("Sign", rules) == (RequiredVote(SOURCE, SIGNING, 2),)
    # Two could else lower it, and then export.
    assert votes_of("PolicyChange", rules) == (RequiredVote(SOURCE, MAIN, 3),)
    assert votes_of("PolicyChange", replace(rules, export_approvals=5)) == (RequiredVote(SOURCE, MAIN, 3),)


def test_r35_higher_spending_tiers_require_more_approvals() -> None:
    usdc, eth = 12_500 * 10**36, 10**36
    steps = (SpendingTier({"USDC": usdc, "ETH": eth}, 3), SpendingTier({"USDC": 10 * usdc, "ETH": eth}, 4))
    rules = policy(book=BOOK, spending=steps)

    def needed(*messages: bytes, hash: str = "keccak256") -> int:
        batch = SignBatch("ecdsa", hash, tuple(BatchItem(each) for each in messages))
        target, _ = rosters("Sign")
        return required_votes(intent("Sign", sign=batch), target, rules)[0].needed

    assert needed(usdc_transfer()) == 2
    assert needed(usdc_transfer(12_500_000_001)) == needed(usdc_transfer(), usdc_transfer(1)) == 3
    assert needed(usdc_transfer(125_000_000_001)) == 4
    # Data that cannot be decoded, or a token that is not in the address book, may be worth any amount.
    assert needed(usdc_transfer(), hash="sha256") == needed(transaction(PAYEE, b"call")) == 4
    assert needed(transaction(USDC, value=1, chain=5)) == 4
    assert needed(b"\x19Ethereum Signed Message:\n5hello") == 2
    # Two could else lower it, and then pay.
    assert votes_of("PolicyChange", rules) == (RequiredVote(SOURCE, MAIN, 3),)


def test_r16_a_promotion_needs_only_enough_holders_of_the_promoted_group() -> None:
    target, _ = rosters("Reshare")
    _, promoted = required_votes(intent("RoleChange"), target, policy())
    assert (promoted.needed, promoted.unanimous) == (3, False)
    assert promoted.is_won(target.node_ids[1:])
    assert not promoted.is_won(target.node_ids[2:])


def test_r21_only_eligible_source_holders_count() -> None:
    target, _ = rosters("KeyGenFromKeyGroup")
    named = intent("KeyGenFromKeyGroup", eligible=MAIN[:2])
    source, _ = required_votes(named, target, policy())
    assert source.unanimous
    assert not source.is_won({MAIN[0], MAIN[2]})
    assert source.is_won({MAIN[0], MAIN[1]})


def test_each_holder_counts_once_in_a_vote() -> None:
    (vote,) = votes_of("PolicyChange")
    assert vote.approvers([MAIN[0], MAIN[0], "stranger"]) == (MAIN[0],)
    assert not vote.is_won([MAIN[0], MAIN[0], "stranger"])


def test_all_voters_are_listed_once_with_source_holders_first() -> None:
    alice, bob, carol = MAIN
    assert all_voters(votes_of("Reshare")) == (alice, bob, carol, *node_ids("judy", "mallory"))


@pytest.mark.parametrize(("is_proved", "threshold", "voters"), [(True, 2, 2), (True, 3, 3), (False, 2, 3)])
def test_r16_a_service_signer_votes_on_a_proved_promotion_only_if_there_are_too_few_people(
    is_proved: bool, threshold: int, voters: int
) -> None:
    people = manifest("dave", "erin", role="signing", threshold=threshold)
    target = replace(people, holders=(*people.holders, card("service", kind="service")))
    promotion = intent("RoleChange", history=HistoryLink(bytes(32)) if is_proved else None)
    _, vote = required_votes(promotion, target, policy())
    assert vote == RequiredVote(TARGET, target.node_ids[:voters], threshold)


@pytest.mark.parametrize(("history", "needed"), [(HistoryLink(bytes(32)), 3), (None, 4)])
def test_r12_a_recovery_group_below_the_required_approvals_recovers_only_a_proved_vault(
    history: HistoryLink | None, needed: int
) -> None:
    target, _ = rosters("Recovery")
    vote, _ = required_votes(intent("Recovery", history=history), target, policy(required_approvals=4))
    assert vote == RequiredVote(SOURCE, RECOVERY, needed)
