"""The choices that several steps share. A value that is listed twice is drawn twice as often."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from hypothesis import strategies as st

from tests.signers.hostile.facts import ETH, HOUR_MS, PEOPLE, Request, Rule, RulesFile
from tests.signers.hostile.model import PASSKEY_HOLDERS
from tests.signers.hostile.scene import EVERYBODY, Scene


def one_of(*values: Any) -> st.SearchStrategy:
    return st.sampled_from(values)


RULES_FILES = {
    "payroll": RulesFile((Rule("auto", True, 2 * ETH),)),
    "two limits": RulesFile((Rule("auto", True, 6 * ETH), Rule("auto", False, 3 * ETH // 2))),
    "client": RulesFile((Rule("auto", False, 9 * ETH, client_only=True),)),
    "client and payroll": RulesFile(
        (Rule("auto", False, 9 * ETH, client_only=True), Rule("auto", True, ETH))
    ),
    "passkey rule": RulesFile((Rule("passkey", True, 2 * ETH),), ("PolicyChange",)),
    "passkey alone": RulesFile((), ("Sign", "PolicyChange", "RoleChange", "Reshare", "KeyGenFromKeyGroup")),
    "not frozen": RulesFile((Rule("auto", False, 9 * ETH, not_frozen_by="c"),)),
    "ask": RulesFile(),
    "anybody": RulesFile((Rule("auto", False, 3 * ETH // 2),)),
    "sweeps": RulesFile((Rule("auto", False, 9 * ETH, client_only=True),), sweeps_by="client"),
    "cobo": RulesFile((Rule("auto", False, 9 * ETH, client_only=True, cobo_api=True),)),
    "any sweep": RulesFile((Rule("auto", True, 2 * ETH),), sweeps_by="anybody"),
    "version 6": RulesFile(sweeps_by="anybody"),
    "outdated": RulesFile((Rule("auto", False, 9 * ETH),), ("Sign",), version=6),
}
# The model of EVM payments does not know these rules, so only the Bitcoin steps use them.
_BITCOIN_RULE = Rule("auto", False, 9 * ETH, client_only=True, cobo_api=True, coin="BTC")
BITCOIN_FILES = {"Bitcoin": RulesFile((_BITCOIN_RULE,))}
STRICT_FILES = {
    "version 7": RulesFile((Rule("auto", True, 2 * ETH), Rule("auto", False, 9 * ETH, client_only=True)))
}
OUTSIDE_FILES = {
    "after approvals": RulesFile((Rule("auto", False, 9 * ETH, outside_approvals=2),)),
    "after one approval": RulesFile((Rule("auto", False, 9 * ETH, outside_approvals=1),)),
    "payroll after approvals": RulesFile((Rule("auto", True, 9 * ETH, outside_approvals=2),)),
    "orders after approvals": RulesFile(
        (Rule("auto", True, 9 * ETH, client_only=True, outside_approvals=2),)
    ),
    "after a delay": RulesFile((Rule("auto", True, 9 * ETH, outside_approvals=2, delay=1800),)),
    "one payment a day": RulesFile((Rule("auto", True, ETH, outside_approvals=2),), asks_per_day=ETH // 10),
    "asks within a limit": RulesFile(asks_per_day=3 * ETH // 2),
    "any amount": RulesFile((Rule("auto", False, 9 * ETH),)),
    "not frozen by b": RulesFile((Rule("auto", False, 9 * ETH, not_frozen_by="b"),)),
}
ALL_FILES = RULES_FILES | BITCOIN_FILES | STRICT_FILES | OUTSIDE_FILES

person = one_of(*"abcabcde")
some_people = one_of(PEOPLE, "abc", "ab", "cd", "bc", *"abcd")
mostly_everybody = one_of(*[PEOPLE] * 17, "abd", "bcd", "a")
# The coordinator builds a request on the policy and Main group that this node has.
viewpoint = one_of(*"aaabcd")
# How far back from the latest request, attempt or freeze.
recent = one_of(0, 0, 0, 1, 1, 2, 3)
quorum = one_of(0, 0, 0, 1, 2)
rarely, mostly = one_of(False, False, False, True), one_of(True, True, True, False)
# The coordinator chooses a request's date, relative to the present.
misdating = one_of(0, 0, 0, 59_000, -HOUR_MS)
# The nodes that hear of an outcome.
audience = one_of(EVERYBODY, EVERYBODY, "", "", "abc", "abc", "a", "cd", "de")
ways = one_of(*["node"] * 6, "passkey", "code")


@dataclass(frozen=True)
class Step:
    """A step with its arguments, which prints as a call in a failing example."""

    function: Callable[..., None]
    arguments: dict[str, Any]

    def __call__(self, scene: Scene) -> None:
        scene.tick()
        scene.counts["steps"] += 1
        self.function(scene, **self.arguments)

    def __repr__(self) -> str:
        arguments = ", ".join(f"{name}={value!r}" for name, value in self.arguments.items())
        return f"{self.function.__name__}({arguments})"

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        printer.text(repr(self))


@dataclass(frozen=True, eq=False)
class StepKind:
    """A function with a strategy for each of its arguments."""

    function: Callable[..., None]
    arguments: dict[str, st.SearchStrategy]

    def __call__(self, scene: Scene, *arguments: Any) -> None:
        self.function(scene, *arguments)

    def where(self, **arguments: st.SearchStrategy) -> StepKind:
        """Return the same kind of step with other odds for some arguments."""
        return StepKind(self.function, self.arguments | arguments)

    def steps(self) -> st.SearchStrategy[Step]:
        return st.fixed_dictionaries(self.arguments).map(partial(Step, self.function))


def step(**arguments: st.SearchStrategy) -> Callable[[Callable[..., None]], StepKind]:
    return lambda function: StepKind(function, arguments)


def any_step(weights: dict[StepKind, int]) -> st.SearchStrategy[Step]:
    return one_of(*(kind for kind, weight in weights.items() for _ in range(weight))).flatmap(StepKind.steps)


def collect_approvals(
    scene: Scene, request: Request, names: str, way: str, changes: Sequence[Request] = ()
) -> None:
    """Let holders approve on their "node". Those with a passkey may first try only that, or add a "code"."""
    if way != "node":
        scene.touch(request, names, with_code=way == "code")
    satisfied = request.votes.keys() & set(PASSKEY_HOLDERS) if way != "node" else ()
    scene.approve(request, [name for name in names if name not in satisfied], changes)
