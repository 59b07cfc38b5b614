"""The built-in rules of the node's API, which the node evaluates without a rule server.

A rule applies to the actions in its `actions`, which default to signing alone, as in Sodot's API. All
applicable rules of a policy must allow a use of a key.
"""

import threading
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, time
from itertools import chain
from typing import Annotated, Any

from signers.checks.rules.signing_conditions import SigningConditions
from signers.errors import format_utc
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table
from signers.vertex_api.errors import VertexError, bad_params
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, integer, integers
from wire.intents.sign_batch import SignBatch

EXTERNAL = "External"
_FIELDS_BY_TYPE = {
    "HashAlgo": ("hash_algos",),
    "Path": ("paths",),
    "Rate": ("limit", "seconds"),
    "TimeOfDay": ("from", "until", "days"),
}
_ALL_WEEKDAYS = tuple(range(1, 8))
_MINUTE_MS, _DAY_MS = 60_000, 86_400_000


@dataclass(frozen=True)
class KeyUse:
    """An intended use of a key, which rules allow or deny.

    `action` is one of RIGHTS, and `time` is in Unix milliseconds. `party_id` identifies this node's party of
    the key, and stays the same after a refresh. Only signing sets the last three fields: a batch of one
    message, the public key that signs it, and the caller's extra data for rule servers.
    """

    action: str
    scheme: str
    party_id: str
    time: int
    batch: SignBatch | None = None
    derived_pubkey: bytes = b""
    extra_data: bytes = b""


class RateRuleCounter(Table):
    """The uses of each key that count against a Rate rule.

    A thread lock is enough, because only one process serves a node's API.
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self._lock = threading.Lock()

    def consume(self, rule_id: str, use: KeyUse, rule: BuiltInRule) -> int:
        """Return the earliest time at which the rule's limit allows the use, and count it if that is now."""
        window_ms = 1000 * rule.seconds
        counter_key, since = (rule_id, use.party_id), use.time - window_ms
        where = "WHERE rule_id = ? AND party_id = ? AND time"
        with self._lock, self._database.transaction():
            self._execute(f"DELETE FROM api_uses {where} <= ?", *counter_key, since)  # noqa: S608
            sql = f"SELECT COUNT(*), MIN(time) FROM api_uses {where} > ?"  # noqa: S608
            count, oldest = self._rows(sql, *counter_key, since)[0]
            if int(count) >= rule.limit:
                return int(oldest) + window_ms
            self._execute("INSERT INTO api_uses VALUES (?, ?, ?)", *counter_key, use.time)
        return use.time


def _parse_time_of_day(fields: FieldReader, name: str) -> time:
    try:
        return datetime.strptime(str(fields.take(name)), "%H:%M").time()  # noqa: DTZ007 - the time is in UTC
    except ValueError:
        raise WireError(fields.path(name), "must be a time such as 08:00") from None


_TIME_OF_DAY = Codec(_parse_time_of_day, lambda value: value.isoformat("minutes"))
_PositiveCount = Annotated[int, integer(low=1, high=10**7)]


@dataclass(frozen=True, kw_only=True)
class BuiltInRule(SigningConditions):
    """A built-in rule of any type. The default of each field allows everything.

    `limit` is the number of uses within `seconds`, or 0 for no limit. `start` and `until` are times of day in
    UTC. `days` are ISO weekdays, from 1 (Monday) to 7.
    """

    limit: _PositiveCount = 0
    seconds: _PositiveCount = 0
    start: Annotated[time, replace(_TIME_OF_DAY, name="from")] = time()
    until: Annotated[time, _TIME_OF_DAY] = time()
    days: Annotated[tuple[int, ...], integers(low=1, high=7, max_length=100)] = _ALL_WEEKDAYS
    # No rule restricts bare digests, because api.toml decides that for all keys.
    bare_digests: bool = True

    def next_allowed_time(self, now: int) -> int:
        """Return the first time from `now` on that is inside the rule's window, in Unix milliseconds."""
        next_minutes = range(now - now % _MINUTE_MS + _MINUTE_MS, now + 8 * _DAY_MS, _MINUTE_MS)
        return next(moment for moment in chain((now,), next_minutes) if self._is_in_window(moment))

    def _is_in_window(self, moment: int) -> bool:
        now = datetime.fromtimestamp(moment / 1000, UTC)
        after_start, before_end = self.start <= now.time(), now.time() < self.until
        # A window that spans midnight has its end before its start.
        in_hours = after_start and before_end if self.start < self.until else after_start or before_end
        return in_hours and now.isoweekday() in self.days


def enforce_built_in_rule(
    rule_id: str, rule: Mapping[str, Any], use: KeyUse, rate_counter: RateRuleCounter
) -> None:
    """Raise VertexError policy_validation_failed if the rule forbids the use. A Rate rule counts the use."""
    parsed = BuiltInRule.from_json(_rule_fields(rule))
    allowed_at = (
        rate_counter.consume(rule_id, use, parsed) if parsed.limit else parsed.next_allowed_time(use.time)
    )
    if allowed_at > use.time or (use.batch and not parsed.allows(use.batch)):
        until = f" until {format_utc(allowed_at)}" if allowed_at > use.time else ""
        raise VertexError("policy_validation_failed", f"The rule {rule['name']} forbids this request{until}.")


def normalize_rule(rule: Mapping[str, Any]) -> dict[str, Any]:
    """Validate a built-in rule, and return its canonical form. Raises VertexError bad_request_params."""
    rule_type = rule.get("type")
    if not isinstance(rule_type, str) or rule_type not in _FIELDS_BY_TYPE:
        raise bad_params("type", f"must be one of {', '.join(_FIELDS_BY_TYPE)}")
    if unknown := set(rule) - {"type", *_FIELDS_BY_TYPE[rule_type]}:
        raise bad_params(min(unknown), f"is not a field of a {rule_type} rule")
    rule = {"days": list(_ALL_WEEKDAYS), **rule}
    for name in _FIELDS_BY_TYPE[rule_type]:
        if not rule.get(name):
            raise bad_params(name, "is missing or empty")
    try:
        normalized = BuiltInRule.from_json(_rule_fields(rule)).to_json()
    except WireError as error:
        raise bad_params(error.field, error.message) from None
    return {"type": rule_type, **{name: normalized[name] for name in _FIELDS_BY_TYPE[rule_type]}}


def _rule_fields(rule: Mapping[str, Any]) -> dict[str, Any]:
    return {name: rule[name] for name in _FIELDS_BY_TYPE[rule["type"]]}
