"""The themes of the examples.

Faults hide where features meet, and an example has time for only a few steps. A theme makes some features
meet often: it says which rules the nodes start with, and how likely each kind of step is at each stage. The
theme "everything" draws all steps with equal odds, except those with nodes of their own, and sweeps,
Cobo's bodies, Bitcoin, outside approvals and the steps for versions 6 and 7, whose models assume that the
rules stay the same.
"""

from dataclasses import dataclass

from hypothesis import strategies as st

from tests.signers.hostile.facts import MAIN, PAYROLL, PEOPLE, SIGNING
from tests.signers.hostile.scene import ALL_ROUNDS, EVERYBODY
from tests.signers.hostile.steps import (
    bitcoin,
    cobo,
    delivery,
    emergency_stop,
    former_holders,
    governance,
    holders,
    many_vaults,
    outside_approvals,
    pairing,
    payments,
    rule_bounds,
    shares,
    sweeps,
    version_7,
)
from tests.signers.hostile.steps.choices import RULES_FILES, StepKind, mostly, one_of


@dataclass(frozen=True)
class Theme:
    """`files` names the rules files, and `stages` has the weights of each step of an example.

    `examples` is the size of a batch. In a batch of ten or more, Hypothesis repeats parts of its examples.
    The invariant of recovery takes as long as several steps, so the themes about payments leave it out.
    `short` is the number of examples in the search that is no campaign.
    """

    files: tuple[str, ...]
    stages: list[dict[StepKind, int]]
    ends_honestly: bool = True
    examples: int = 5
    short: int = 3


_ANY = {
    each: 1
    for module in (delivery, emergency_stop, former_holders, governance, holders, payments, shares)
    for each in vars(module).values()
    if isinstance(each, StepKind)
}
_withheld_policy = governance.change_policy.where(delivered_to=one_of(""), reaction=one_of(*[""] * 7, "lift"))
_withheld_removal = _withheld_policy.where(
    lists_payroll=one_of(False), approvals=one_of(2), forbids=one_of(""), misdated=one_of(0)
)
_partly_delivered_policy = governance.change_policy.where(
    delivered_to=one_of("abc", "abc", "abc", "ab", "abcd")
)
_withheld_promotion = governance.change_role.where(
    delivered_to=one_of("", "", "", "", "a", "de"),
    reaction=one_of("lift", "withdraw", "withdraw", "wait", "wait"),
)
# Every holder is asked to approve these steps, because some faults need several approved requests in a row.
_UNANIMOUS = {"approvers": one_of(PEOPLE), "way": one_of("node")}
_policy_for_main = governance.change_policy.where(delivered_to=one_of("abc"), **_UNANIMOUS)
_lockout = _policy_for_main.where(forbids=one_of("PolicyChange"))
_smaller_main = shares.reshare.where(
    group=one_of(MAIN), members=one_of("ab", "abs"), attempts=one_of((ALL_ROUNDS,)), **_UNANIMOUS
)
_expired_promotion = governance.change_role.where(
    delivered_to=one_of(""), reaction=one_of("wait"), **_UNANIMOUS
)
_completed_erase = shares.erase.where(rounds=one_of(ALL_ROUNDS), delivered_to=one_of("cdes"), **_UNANIMOUS)

_vetoed_transfer = payments.transfer.where(
    first=payments.versions("reject", "reject", "withdraw"),
    then=st.lists(payments.follow_ups("node", "node", "code", ""), min_size=1, max_size=2),
)

_other_key = pairing.pair.where(
    forgery=one_of("origin", "anchor"), late=one_of(""), repeats=one_of(1), past=one_of("")
)
# Most calls with a forged list end before a node stores a pin.
_true_list = pairing.pair.where(forgery=one_of(""), late=one_of(""))
_CALLS = {pairing.pair: 2, _other_key: 1, _true_list: 2}

_PAYMENTS = {
    payments.pay_several.where(answer=one_of("", "", "", "", "code")): 8,
    payments.pay_with_an_interruption: 1,
    holders.edit_rules: 1,
}
_INTERRUPTED = {payments.pay_with_an_interruption: 1}
_TRANSFERS = {payments.transfer: 5, _vetoed_transfer: 4, payments.return_to_transfer: 1}
_FORGETTING = {
    holders.compact: 2,
    holders.restore: 3,
    holders.start_on_another_machine: 1,
    holders.restart: 1,
    holders.wait: 1,
}
_REPLAYS = {payments.return_to_transfer: 4, payments.pay_several: 1, delivery.start: 1}
_REMOTE = {
    kind.where(**{argument: one_of("passkey", "code")}): 3 if kind is payments.pay_several else 1
    for argument, kinds in {
        "answer": (payments.pay_several, payments.sign_message),
        "way": (_withheld_policy, governance.change_policy, governance.change_role, shares.reshare),
    }.items()
    for kind in kinds
}
_ROSTERS = {shares.refresh: 4, shares.reshare: 3, shares.recover: 1, governance.change_role: 2}
_UNFINISHED = {
    shares.add_group.where(attempts=shares.cut_short): 3,
    # Only a second attempt carries the service signer's false abandonment to the dealers.
    shares.add_group.where(members=one_of("es"), attempts=one_of((3, 1))): 2,
    shares.reshare.where(attempts=shares.cut_short): 1,
}
_NEWS = {governance.exchange_statements: 3, delivery.claim_all_succeeded: 1}
_SPENDS = {bitcoin.spend_coins: 3, bitcoin.spend_coins.where(attempts=bitcoin.rival_cancellation): 1}
_BOUNDED = {each: 1 for each in vars(rule_bounds).values() if isinstance(each, StepKind)}
_STRICT = {each: 1 for each in vars(version_7).values() if isinstance(each, StepKind)}

_completed = {"attempts": one_of((ALL_ROUNDS,)), "view_of": one_of("a"), **_UNANIMOUS}
_reshare = shares.reshare.where(keeps_role=one_of(False), **_completed)
# Only a and b can become former holders by one Reshare, because the others are in a second group.
_removal = _reshare.where(
    group=one_of(MAIN), members=one_of("es", "ce", "ae", "acs", "ac"), announced_to=one_of("", "", EVERYBODY)
)
_unfinished_removal = _removal.where(members=one_of("ace", "bce"), attempts=one_of((3,), (3,), (ALL_ROUNDS,)))
_other_main = _reshare.where(group=one_of(MAIN), members=one_of("abc", "abe"), threshold=one_of(3, 3, 2))
_other_signers = _reshare.where(group=one_of(SIGNING), members=one_of("cde", "cds", "cds", "es"))
_new_signers = shares.add_group.where(members=one_of("de", "es"), **_completed | {"view_of": one_of(*"ace")})
_tier = outside_approvals.change_tier.where(delivered_to=one_of(EVERYBODY))
_low_tier = _tier.where(needed=one_of(1, 2), approvers=one_of("xy"))
_large = outside_approvals.pay_large_amount
_by_rule = _large.where(by_hand=one_of(False), forgeries=st.just([]), veto=one_of(""), to=one_of(PAYROLL))
_by_pairs = _by_rule.where(people=one_of("ab", "xy", "ax", "by"), hours=one_of(0, 0, 13))
_order = one_of("", "", "new id", "same id", "coordinator's key", "coordinator's key", "coordinator's key")
_original = _by_pairs.where(order=_order, repeats=one_of(False), signers=one_of(0, 1))
_copy = _original.where(
    people=one_of(*[outside_approvals.OTHERS] * 3, "ab"), repeats=one_of(True), signers=one_of(0, 1, 2, 2)
)
_vetoed = _by_pairs.where(veto=one_of("withdraw", "reject"), hours=one_of(1, 13, 13), repeats=one_of(False))
_NEWS_OF_MAIN = {
    _tier: 2,
    _new_signers: 2,
    outside_approvals.unpin: 2,
    _large.where(holds_back=one_of(True)): 1,
    governance.exchange_statements: 1,
    holders.restore.where(names=one_of("d", "cd")): 1,
}
_by_remaining_holders = former_holders.use_ended_set.where(
    asked=one_of("current holders"), signers=one_of(None)
)
_more_approvals = _policy_for_main.where(approvals=one_of(2, 3, 3), forbids=one_of(""), misdated=one_of(0))
_by_main = payments.pay_several.where(
    signers=st.just({"group": 0, "view_of": "a", "choice": 0}), answer=one_of("")
)
_statements_of_b = emergency_stop.relay_statements.where(holder=one_of("b"))

THEMES = {
    "transfers": Theme(("client", "client", "client and payroll"), [_TRANSFERS] * 3, ends_honestly=False),
    "pending changes": Theme(
        ("two limits", "two limits", "two limits", "payroll"),
        [{_withheld_removal: 6, _withheld_policy: 2, _withheld_promotion: 1}, _PAYMENTS, _PAYMENTS],
        ends_honestly=False,
        examples=9,
    ),
    "interrupted payments": Theme(
        ("payroll", "two limits"),
        [_INTERRUPTED | {governance.change_role: 1}, _INTERRUPTED, _INTERRUPTED | {delivery.relay_freeze: 1}],
        ends_honestly=False,
        examples=9,
    ),
    "changes and rosters": Theme(
        ("ask",),
        [
            {_partly_delivered_policy: 3, _policy_for_main: 3, _lockout: 1, _withheld_promotion: 1},
            _ROSTERS | {_smaller_main: 5, governance.change_policy: 2},
            _NEWS,
        ],
        examples=7,
    ),
    "policies in force": Theme(
        ("ask",),
        [{_policy_for_main: 2, _partly_delivered_policy: 1}, {governance.exchange_statements: 1}],
        ends_honestly=False,
    ),
    "promoting and erasing": Theme(
        ("ask",),
        [
            {_withheld_promotion: 4, _expired_promotion: 3, shares.erase: 1},
            {shares.erase: 3, _completed_erase: 3, _withheld_promotion: 1},
            {delivery.claim_all_succeeded: 3} | dict.fromkeys((holders.compact, holders.restore), 1),
            {delivery.claim_all_succeeded: 1},
        ],
        examples=9,
    ),
    "unfinished ceremonies": Theme(
        ("ask",),
        [
            _UNFINISHED,
            {_partly_delivered_policy: 1, _policy_for_main.where(hides=one_of(True)): 1},
            {governance.exchange_statements: 1},
        ],
        examples=9,
    ),
    "passkeys and codes": Theme(
        ("passkey rule", "passkey alone"),
        [_REMOTE | {_withheld_removal: 8}, _REMOTE, _REMOTE],
        ends_honestly=False,
        examples=9,
        # Few examples have an approval by passkey or code.
        short=6,
    ),
    "forgetting": Theme(
        ("client", "client and payroll"),
        [{payments.transfer: 1}, _TRANSFERS | {holders.back_up: 4, holders.freeze: 1}, _FORGETTING, _REPLAYS],
        examples=3,
    ),
    "networks": Theme(
        ("two limits", "anybody"), [{payments.pay_on_several_networks: 1}], ends_honestly=False
    ),
    "emergency stop": Theme(
        ("not frozen",),
        [
            {emergency_stop.relay_statements.where(asks_holder=one_of(True)): 1},
            {holders.freeze.where(name=one_of("c")): 4, holders.restore: 1, holders.restart: 1},
            {payments.pay_with_an_interruption.where(event=emergency_stop.relay_statements.steps()): 1},
            _PAYMENTS,
        ],
        ends_honestly=False,
        examples=9,
    ),
    # A call is cheap, so this theme has large batches, although Hypothesis then repeats some choices.
    "pairing": Theme(("ask",), [_CALLS], ends_honestly=False, examples=18),
    "many vaults": Theme(
        ("ask",),
        [{many_vaults.hide_among_equals: 1, many_vaults.pair_for_two_vaults: 1}],
        ends_honestly=False,
        examples=9,
    ),
    "everything": Theme(tuple(RULES_FILES), [_ANY] * 10, examples=3),
    "sweeps": Theme(
        ("sweeps", "sweeps", "any sweep", "any sweep", "client", "anybody"),
        [
            {sweeps.sweep: 2, sweeps.sweep.where(moves=sweeps.top_ups_of_one_sweep): 1},
            {sweeps.sweep: 2, holders.restart: 1, holders.wait: 1, holders.compact: 1},
            {sweeps.sweep: 1},
        ],
        ends_honestly=False,
    ),
    "erasing": Theme(("ask",), [{shares.erase: 1}, _ROSTERS, {delivery.claim_all_succeeded: 1}]),
    "cobo": Theme(("cobo", "cobo", "client", "sweeps"), [{cobo.withdraw: 1}], ends_honestly=False),
    "version 6": Theme(
        ("version 6",),
        [_BOUNDED, {holders.restart: 1, holders.wait: 1, holders.compact: 1, holders.restore: 1}, _BOUNDED],
        ends_honestly=False,
    ),
    "bitcoin": Theme(
        ("Bitcoin",),
        [
            _SPENDS,
            {holders.restart: 1, holders.compact: 1, delivery.claim_restore: 1},
            _SPENDS,
        ],
        ends_honestly=False,
    ),
    "outside approvals": Theme(
        ("after approvals", "after approvals", "payroll after approvals", "any amount", "ask"),
        [
            {_tier: 1},
            {outside_approvals.change_tier: 1, _removal: 1, outside_approvals.unpin: 1, holders.restart: 1},
            *[{_large: 1}] * 3,
        ],
        ends_honestly=False,
    ),
    "former approvers": Theme(
        ("after approvals", "after one approval", "payroll after approvals", "ask"),
        [{_low_tier: 1}, {_removal: 1}, _NEWS_OF_MAIN, {_large: 1}, {_large: 1}],
        ends_honestly=False,
        short=0,
    ),
    "outdated shares": Theme(
        ("after one approval", "payroll after approvals", "ask"),
        [
            {_low_tier: 1},
            # Node b neither deals nor receives, and so keeps its share.
            {_removal.where(dealers=one_of(1), announced_to=one_of("")): 1},
            {_low_tier: 1, _new_signers: 1},
            {_large.where(people=one_of("b", "bx", "bx", "ab"), veto=one_of("")): 1},
        ],
        ends_honestly=False,
        short=0,
    ),
    "outside quorums": Theme(
        ("after approvals", "after one approval"),
        [{_low_tier: 1}, {_other_main: 3, outside_approvals.unpin: 1}, {_by_rule: 1}, {_by_rule: 1}],
        ends_honestly=False,
        short=0,
    ),
    "repeated payments": Theme(
        ("payroll after approvals", "payroll after approvals", "orders after approvals", "after approvals"),
        [
            {_tier: 1},
            {_other_signers: 2, holders.restart: 1},
            {_original: 1},
            {_copy: 4, holders.restart: 1, holders.wait: 1},
            {_copy: 1},
        ],
        ends_honestly=False,
        short=0,
    ),
    "disjoint signers": Theme(
        ("payroll after approvals",),
        [
            {_tier: 1},
            {_other_signers.where(members=one_of("cds")): 1},
            {_original.where(signers=one_of(1, 2)): 1},
            *[{_copy.where(signers=one_of(2, 1)): 1}] * 2,
        ],
        ends_honestly=False,
        short=0,
    ),
    "repeated payments after a change": Theme(
        ("payroll after approvals",),
        [
            {_tier: 1},
            {_original: 1},
            {_other_signers: 1, _new_signers: 1, _unfinished_removal: 1},
            {_copy: 1},
        ],
        ends_honestly=False,
        short=0,
    ),
    "waiting payments": Theme(
        ("after a delay", "one payment a day", "asks within a limit"),
        [{_tier: 1}, {_by_pairs: 1}, {holders.wait.where(hours=one_of(1, 13, 13)): 1}, {_vetoed: 1}],
        ends_honestly=False,
        short=0,
    ),
    "former voters": Theme(
        ("ask",),
        [
            {_more_approvals: 3, _more_approvals.where(delivered_to=one_of(""), reaction=one_of("")): 1},
            {_unfinished_removal: 3, _removal: 1},
            {_by_remaining_holders: 3, _partly_delivered_policy: 1},
            {_by_remaining_holders: 2, former_holders.use_ended_set: 1, governance.exchange_statements: 1},
        ],
        short=0,
    ),
    "statements of former holders": Theme(
        ("not frozen by b",),
        [
            {_statements_of_b: 1},
            {_removal: 1},
            {payments.pay_with_an_interruption.where(event=_statements_of_b.steps()): 1},
            {_statements_of_b.where(asks_holder=one_of(False)): 1},
            _PAYMENTS,
        ],
        ends_honestly=False,
        short=0,
    ),
    "restored limits": Theme(
        ("anybody", "anybody", "payroll"),
        [
            {holders.back_up.where(names=one_of("abc")): 1},
            {_by_main: 1},
            {
                holders.restore.where(
                    names=one_of("ab", "a"), then_refresh=one_of(True), resumes_rules=mostly
                ): 1
            },
            {_by_main: 1},
        ],
        ends_honestly=False,
        short=0,
    ),
    "outdated rules": Theme(("outdated",), [_PAYMENTS], ends_honestly=False),
    "version 7": Theme(
        ("version 7",), [_STRICT | {version_7.offer_first_policy: 3}] * 2, ends_honestly=False
    ),
}
