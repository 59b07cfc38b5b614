"""Replays the histories that history.pml prints on the real `compute_state`, and compares the states.

The model names entries, share sets and groups by index, and prints sets of them as bit masks. The real
entries get random dates and ids and a random order, so agreement also shows that none of these matters.
"""

import random
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import cache
from hashlib import sha256
from typing import NamedTuple
from uuid import UUID

from tests.wire import builders
from wire.history.state import Entry, compute_state
from wire.intents import intent as intents
from wire.intents.intent import GroupReference, HistoryLink, RetiredSets

# These are in the order of the kinds in state.pml. It has two kinds of Recovery.
TYPES = (
    intents.KEY_GEN,
    intents.KEY_GEN_FROM_KEY_GROUP,
    intents.REFRESH,
    intents.RESHARE,
    intents.POLICY_CHANGE,
    intents.ROLE_CHANGE,
    intents.RECOVERY,
    intents.RECOVERY,
    intents.ERASE,
)
_RETIRING = (intents.REFRESH, intents.RESHARE, intents.RECOVERY, intents.ERASE)
_template = cache(builders.intent)


class ModelEntry(NamedTuple):
    kind: int
    after: int
    source: int
    target: int
    group: int
    epoch: int
    overrules: int
    keeps: int
    former_mains: int


class ModelSide(NamedTuple):
    tip: int
    main_group: int
    policy: int
    retired: int
    live: int
    rivals: int
    obsolete: int
    erased: int


class ModelState(NamedTuple):
    shown: int
    counted: int
    disputed: int
    disputed_sets: int
    sides: list[ModelSide]


@dataclass
class History:
    """The entries of one trace, and the model's state for each subset of them."""

    recovery_groups: int
    entries: list[ModelEntry] = field(default_factory=list)
    states: list[ModelState] = field(default_factory=list)

    def describe(self) -> str:
        return "\n".join(f"{index} {TYPES[each.kind]}: {each}" for index, each in enumerate(self.entries))


def read_histories(output: str) -> Iterator[History]:
    for block in output.split("HISTORY ")[1:]:
        first, *lines = block.splitlines()
        history = History(int(first))
        for word, _, rest in (line.partition(" ") for line in lines):
            if word == "ENTRY":
                history.entries.append(ModelEntry(*map(int, rest.split())))
            elif word == "STATE":
                history.states.append(ModelState(*map(int, rest.split()), []))
            elif word == "SIDE":
                history.states[-1].sides.append(ModelSide(*map(int, rest.split())))
        yield history


def replay(output: str) -> int:
    """Return how many states were compared. Raises AssertionError at the first difference."""
    chance, compared = random.Random(0), 0
    for history in read_histories(output):
        entries = _build_entries(history, chance)
        for expected in history.states:
            actual = _compute_real_state(entries, expected.shown, chance)
            assert actual == expected, f"{history.describe()}\nmodel: {expected}\ncode:  {actual}"
            compared += 1
    return compared


def _build_entries(history: History, chance: random.Random) -> list[Entry]:
    built, policies = list[Entry](), list[int]()
    for index, each in enumerate(history.entries):
        type = TYPES[each.kind]
        template, date = _template(type), builders.NOW + chance.randrange(builders.DAY)
        before = policies[each.after] if index else 0
        policies.append(index if type == intents.POLICY_CHANGE else before)
        old = target = _refer_to(history, each.target)
        if template.makes_shares:
            previous = old.certificate_hash if each.epoch > 1 else b""
            target = replace(_refer_to(history, index), certificate_hash=previous)
        settles = [built[other].digest for other in _members(each.overrules)]
        keeps = tuple(built[other].created_set for other in _members(each.keeps))
        after = built[each.after].digest if index else b""
        intent = replace(
            template,
            request_id=f"{chance.randrange(10**32):032}",
            not_before=date,
            expires=date + builders.DAY,
            source=_refer_to(history, each.source) if index else None,
            target=target,
            retires=(RetiredSets(old.group_id, old.epoch, old.certificate_hash),) * (type in _RETIRING),
            policy_hash=_hash("policy", before),
            new_policy_hash=_hash("policy", index) if type == intents.POLICY_CHANGE else b"",
            history=HistoryLink(after, settles=tuple(settles or [after] * bool(keeps)), keeps=keeps),
        )
        if type == intents.ROLE_CHANGE:
            is_retired = each.former_mains & ~history.entries[each.after].former_mains
            intent = replace(intent, original_main=intents.RETIRED if is_retired else intents.CONVERTED)
        built.append(Entry(intent, _hash("set", index) if intent.makes_shares else b""))
    return built


def _compute_real_state(entries: list[Entry], shown: int, chance: random.Random) -> ModelState:
    """Return the real state of the entries in the mask `shown`, in the model's terms."""
    given = [entries[index] for index in _members(shown)]
    chance.shuffle(given)
    state, indexes = compute_state(given), range(len(entries))
    digests = {each.digest: index for index, each in enumerate(entries)}
    sets = {_hash("set", index): index for index in indexes}
    policies = {_hash("policy", index): index for index in indexes}
    sides = []
    for side in state.sides:
        # Which of two rivals is listed as live depends on their hashes, and no rule uses it.
        live = (
            each.certificate_hash for each in side.sets.values() if each.group_id not in side.rivals.values()
        )
        sides.append(
            ModelSide(
                tip=digests[side.tip],
                main_group=UUID(side.governance.main_group_id).int,
                policy=policies[side.governance.policy_hash],
                retired=_mask(UUID(each).int for each in side.retired),
                live=_mask(sets[each] for each in live),
                rivals=_mask(sets[each] for each in side.rivals),
                obsolete=0 if side.rivals else _mask(sets[each] for each in side.obsolete),
                erased=_mask(digests[each.digest] for each in side.erased),
            )
        )
    return ModelState(
        shown,
        counted=_mask(digests[each] for each in state.entries),
        disputed=_mask(digests[each] for each in state.conflict - sets.keys()),
        disputed_sets=_mask(sets[each] for each in state.conflict & sets.keys()),
        sides=sorted(sides),
    )


def _refer_to(history: History, index: int) -> GroupReference:
    entry = history.entries[index]
    role = "signing" if TYPES[history.entries[entry.group].kind] == intents.KEY_GEN_FROM_KEY_GROUP else "main"
    role = "recovery" if entry.group in _members(history.recovery_groups) else role
    group_id = str(UUID(int=entry.group))
    return GroupReference(group_id, role, _hash("roster", index), 2, 3, entry.epoch, _hash("set", index))


@cache
def _hash(name: str, index: int) -> bytes:
    return sha256(f"{name} {index}".encode()).digest()


def _members(mask: int) -> list[int]:
    return [index for index in range(mask.bit_length()) if mask >> index & 1]


def _mask(members: Iterable[int]) -> int:
    return sum(1 << each for each in set(members))
