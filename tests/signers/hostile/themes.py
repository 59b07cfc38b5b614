"""The themes of the examples.

Faults hide where features meet, and an example has time for only a few steps. A theme makes some features
meet often: it says which rules the nodes start with, and how likely each kind of step is at each stage. The
theme "everything" draws all steps with equal odds, except those with nodes of their own, and sweeps,
Cobo's bodies, Bitcoin, outside approvals and the steps for versions 6 and 7, whose models assume that the
rules stay the same.
"""

from dataclasses import dataclass

from hypothesis import strategies as st

from tests.signers.hostile.facts import MAIN, PEOPLE
from tests.signers.hostile.scene import ALL_ROUNDS, EVERYBODY
from tests.signers.hostile.steps import (
    bitcoin,
    cobo,
    delivery,
    emergency_stop,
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
from tests.signers.hostile.steps.choices import RULES_FILES, StepKind, one_of


@dataclass(frozen=True)
class Theme:
    """`files` names the rules files, and `stages` has the weights of each step of an example.

    `examples` is the size of a batch. In a batch of ten or more, Hypothesis repeats parts of its examples.
    The invariant of recovery takes as long as several steps, so the themes about payments leave it out.
    """

    files: tuple[str, ...]
    stages: list[dict[StepKind, int]]
    ends_honestly: bool = True
    examples: int = 5


_ANY = {
    each: 1
    for module in (delivery, emergency_stop, governance, holders, payments, shares)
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
        ("after approvals", "any amount", "ask"),
        [
            {outside_approvals.change_tier.where(delivered_to=one_of(EVERYBODY)): 1},
            {outside_approvals.change_tier: 1, outside_approvals.replace_holder: 1, holders.restart: 1},
            *[{outside_approvals.pay_large_amount: 1}] * 3,
        ],
        ends_honestly=False,
    ),
    "outdated rules": Theme(("outdated",), [_PAYMENTS], ends_honestly=False),
    "version 7": Theme(
        ("version 7",), [_STRICT | {version_7.offer_first_policy: 3}] * 2, ends_honestly=False
    ),
}
