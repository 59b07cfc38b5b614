"""The spending limits of a local rule: allowed recipients, amounts, fees, hours and requesters (R34, R35).

A rule with limits on payments matches only requests that consist of payments and of operations such as
staking (`wire/policy/operations.py`), in assets that the vault's address book names. Blind signing, token
allowances and text messages need another rule. `calls` adds contract calls
(`signers/checks/rules/call_rules.py`).
"""

import re
from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from dataclasses import fields as dataclass_fields
from typing import Annotated

from chains.amounts import Amounts, format_amounts, is_within
from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transfers import DUST, MAX_CHANGE_OUTPUTS
from chains.decoders.effects import (
    TextEffect,
)
from signers.checks.payments.requesters import api_keys_codec
from signers.checks.rules.call_rules import RuleCall, explain_login_refusal, parse_logins
from signers.checks.rules.rule_input import RuleInput, add_up
from signers.checks.rules.toml_file import TomlTable, table_list, text_list
from signers.store.tables.spending import DAY_MS, SignedPayment
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, integer, integers
from wire.holders.manifest import MAX_PARTICIPANTS
from wire.policy.address_book import AddressBook
from wire.policy.fee_limits import DEFAULT_FEES
from wire.policy.spending import amounts_codec
from wire.signing.own_addresses import EVM_PATH, FIRST_CUSTOMER_INDEX
from wire.user_input import normalize

ANYBODY = "*"
_INDEXES = integers(high=FIRST_CUSTOMER_INDEX - 1, max_length=FIRST_CUSTOMER_INDEX)
_HOUR_MS, _MINUTE_MS = 3600 * 1000, 60 * 1000
_TIME = r"([01][0-9]|2[0-3]):([0-5][0-9])"
_HOURS = re.compile(rf"{_TIME}-(?:{_TIME}|24:00)")


@dataclass(frozen=True)
class DailyHours:
    """A daily time window, in milliseconds from midnight UTC. It spans midnight if `end` is not after
    `start`.
    """

    start: int
    end: int

    def opens_at(self, now: int) -> int:
        """Return `now` if it is inside the window, or else the time at which the window next opens."""
        of_day = now % DAY_MS
        is_inside = self.start <= of_day < self.end
        if self.end <= self.start:
            is_inside = of_day >= self.start or of_day < self.end
        return now if is_inside else now + (self.start - of_day) % DAY_MS

    def contains(self, other: DailyHours) -> bool:
        """Return whether the window `other` lies completely inside this window."""
        length, inner = (
            (self.end - self.start) % DAY_MS or DAY_MS,
            (other.end - other.start) % DAY_MS or DAY_MS,
        )
        return (other.start - self.start) % DAY_MS + inner <= length

    def __str__(self) -> str:
        times = (
            f"{time_ms // _HOUR_MS:02}:{time_ms % _HOUR_MS // _MINUTE_MS:02}"
            for time_ms in (self.start, self.end)
        )
        return "-".join(times)


def _parse_hours(fields: FieldReader, name: str) -> DailyHours:
    match = _HOURS.fullmatch(fields.text(name))
    if not match:
        raise WireError(fields.path(name), 'must be a time range in UTC, such as "08:00-18:00"')
    start, start_minute, end, end_minute = (int(digits or 0) for digits in match.groups())
    end = end if match[3] else 24
    return DailyHours(start * _HOUR_MS + start_minute * _MINUTE_MS, end * _HOUR_MS + end_minute * _MINUTE_MS)


def _parse_names(fields: FieldReader, name: str) -> tuple[str, ...]:
    """Parse recipients' names. An address book has them in NFC, but an editor may save any normal form."""
    return tuple(normalize("NFC", text) for text in text_list().read(fields, name))


@dataclass(frozen=True, kw_only=True)
class SpendingLimits(TomlTable):
    """The spending limits of one rule. A limit that is None does not apply.

    `to` lists names of recipients and contracts in the vault's address book. `most` is the maximum of one
    request, and `per_day` is the maximum of everything that this node signs for a vault in 24 hours, or
    releases with an outside approval; an asset that such a limit does not name may not be paid. `fee` is the
    maximum fee of one transaction, for the coins in which it differs from `DEFAULT_FEES`. `requesters` lists
    API public keys (R35). `texts_only` allows only plain text messages. `fill_gaps` allows gap fillers,
    whatever `to` and `requesters` say. `cobo_api` extends `requesters` to the bodies of Cobo's API, which
    need not name the group.

    `calls` allows contract calls; without `to`, it allows nothing else. `logins` allows only logins to these
    domains. `collect_to` allows only moves to the vault's EVM addresses with these indexes, which count with
    their fees alone, and gas top-ups of at most `gas_per_address` in 24 hours, which count in full.
    `fees_per_day` is the maximum of a vault's fees for sweeps and gap fillers in 24 hours.

    `outside_approvals` is the number of people outside the group who must approve first (R42). Without
    named recipients, at least the Main group's threshold is needed. `per_day` then counts only what rules
    with that entry have signed, and no other rule counts those payments.
    """

    to: Annotated[tuple[str, ...] | None, Codec(_parse_names, list)] = None
    most: Annotated[Amounts | None, amounts_codec(canonical=False)] = None
    per_day: Annotated[Amounts | None, amounts_codec(canonical=False)] = None
    fee: Annotated[Amounts | None, amounts_codec(canonical=False)] = None
    hours: Annotated[DailyHours | None, Codec(_parse_hours, str)] = None
    requesters: Annotated[tuple[str, ...] | None, api_keys_codec()] = None
    cobo_api: bool = False
    texts_only: bool = False
    fill_gaps: bool = False
    calls: Annotated[tuple[RuleCall, ...] | None, table_list(RuleCall, "calls")] = None
    logins: Annotated[tuple[str, ...] | None, Codec(parse_logins, list)] = None
    collect_to: Annotated[tuple[int, ...] | None, _INDEXES] = None
    gas_per_address: Annotated[Amounts | None, amounts_codec(canonical=False)] = None
    fees_per_day: Annotated[Amounts | None, amounts_codec(canonical=False)] = None
    outside_approvals: Annotated[int | None, integer(low=1, high=MAX_PARTICIPANTS)] = None

    def collects(self, request: RuleInput) -> bool:
        """Return whether the request only moves funds from other addresses to those in `collect_to`."""
        if not self.collect_to or request.intent.gas_for or not request.own_moves:
            return False
        # Moves back and forth between collection addresses could use up a token that takes a fee.
        paths = {(*EVM_PATH, index) for index in self.collect_to}
        return all(move.index in self.collect_to and move.path not in paths for move in request.own_moves)

    def _allows_gas(self, request: RuleInput) -> bool:
        """Return whether the request only tops up addresses, each within `gas_per_address`."""
        return bool(request.daily_gas and request.own_moves) and all(
            _fits(self.gas_per_address or {}, request, top_ups) for top_ups in request.daily_gas
        )

    def view(self, request: RuleInput) -> RuleInput:
        """Return the facts about the request as this rule counts its amounts."""
        request = request.as_approved() if self.outside_approvals else request
        return replace(request, fees_only=True) if self.collects(request) else request.with_calls(self.calls)

    @property
    def names_recipients(self) -> bool:
        """Return whether the rule pays only entries of the address book."""
        return self.to is not None and ANYBODY not in self.to

    @property
    def counts_passkeys(self) -> bool:
        """Return whether the rule bounds what the coordinator could get with planted passkeys (R42)."""
        return self.names_recipients and None not in (self.most, self.per_day)

    @property
    def pays_nothing(self) -> bool:
        """Return whether the rule matches only texts, or only logins."""
        return self.texts_only or self.logins is not None

    @property
    def names_of_set_limits(self) -> tuple[str, ...]:
        """Return the names of the limits that this rule sets."""
        return tuple(
            entry.name
            for entry in dataclass_fields(SpendingLimits)
            if getattr(self, entry.name) != entry.default
        )

    @property
    def for_payments(self) -> bool:
        """Return whether the rule limits recipients, amounts or calls, and so matches nothing else."""
        return (self.to, self.most, self.per_day, self.calls, self.collect_to) != (None,) * 5

    @property
    def for_any_requester(self) -> bool:
        return self.requesters is None or ANYBODY in self.requesters

    @property
    def lists_api_keys(self) -> bool:
        """Return whether the rule is only for certain API clients, and so relies on their external ids."""
        return bool(self.requesters) and not self.for_any_requester

    @property
    def pays_once(self) -> bool:
        """Return whether the rule promises not to repeat an order, or a payment that people have approved."""
        return self.lists_api_keys or bool(self.outside_approvals)

    def accepts_requester(self, request: RuleInput) -> bool:
        """Return whether the rule accepts the API client that is verified to have signed the request."""
        return self.for_any_requester or self.fills_gap(request) or self.lists_requester(request)

    def lists_requester(self, request: RuleInput) -> bool:
        """Return whether `requesters` has the key of the API client that signed the request."""
        # The coordinator chooses a sweep's amounts and top-ups, which only a rule for sweeps limits.
        if request.requester.is_sweep and not self.collect_to:
            return False
        if request.requester.is_cobo and not self.cobo_api:
            return False
        return request.requester.api_key in (self.requesters or ())

    def fills_gap(self, request: RuleInput) -> bool:
        """Return whether the request is a gap filler, and the rule allows those."""
        return self.fill_gaps and request.is_gap_filler

    @property
    def fee_limit(self) -> Amounts | None:
        """Return the maximum fee of one transaction for each coin, or None if the rule limits no fee."""
        return None if self.fee is None else {**DEFAULT_FEES, **self.fee}

    def allows_fee(self, fee: Amounts | None) -> bool:
        """Return whether one transaction may have this maximum fee. None means a coin that the address book
        lacks.
        """
        limit = self.fee_limit
        return limit is None or (fee is not None and is_within(fee, limit))

    @property
    def description(self) -> str:
        """Return a description of the limits for the holder."""
        parts = ["plain text messages only"] if self.texts_only else []
        if self.outside_approvals:
            people = "Main holders or listed approvers" if self.counts_passkeys else "Main holders"
            floor = "" if self.names_recipients else " (and at least their threshold)"
            parts.append(
                "only payments for which the vault requires outside approvals, after"
                f" {self.outside_approvals} of the {people} have approved{floor}, with their own daily total"
            )
        if self.logins is not None:
            parts.append(f"logins to {', '.join(self.logins)} only")
        parts += [f"calls of {entry.description}" for entry in self.calls or ()]
        if self.requesters is not None:
            keys = f"API key {' or '.join(self.requesters)}" if self.requesters else "no API client"
            parts.append(f"requested by {'any requester' if self.for_any_requester else keys}")
        if self.cobo_api:
            parts.append("also through Cobo's API")
        if self.to is not None:
            parts.append(f"to {', '.join(self.to).replace(ANYBODY, 'anybody')}")
        if self.collect_to:
            into = " or ".join(map(str, self.collect_to))
            parts.append(
                f"sweeps into the vault's address {into}, of any amount because only their fees count"
            )
        if self.gas_per_address:
            parts.append(f"gas of at most {format_amounts(self.gas_per_address)} per address in 24 hours")
        if self.most is not None:
            parts.append(f"at most {format_amounts(self.most)} per request")
        if self.per_day is not None:
            parts.append(f"at most {format_amounts(self.per_day)} in 24 hours")
        if (fees := self.fee_limit) is not None:
            coins = {*(self.most or ()), *(self.per_day or ()), *(self.fee or ())}
            shown = {symbol: fees[symbol] for symbol in fees if symbol in coins} or fees
            parts.append(f"a fee of at most {format_amounts(shown, 'or')} per transaction")
        if (daily := self.fees_per_day) is not None:
            shown = {coin: daily[coin] for coin in self.per_day or () if coin in daily} or {**daily}
            parts.append(f"at most {format_amounts(shown)} of fees for sweeps and gap fillers in 24 hours")
        if self.hours is not None:
            parts.append(f"{self.hours} UTC")
        if self.fill_gaps:
            parts.append("gap fillers from any requester, within the same limits")
        return "; ".join(parts)

    def describe_use(self, totals: Amounts) -> str:
        """Return how much of `per_day` these totals of the last 24 hours use, or "" without that limit."""
        used = {symbol: totals.get(symbol, 0) for symbol in self.per_day or ()}
        return f"your node has signed {format_amounts(used)} in the last 24 hours" if used else ""

    def explain_never_matches(self, books: Collection[AddressBook]) -> str:
        """Return why no payment can meet these limits with these address books, or "" if one can."""
        names = {
            ANYBODY,
            *(recipient.name for book in books for recipient in book.payees),
            *(contract.name for book in books for contract in book.contracts),
        }
        if self.to is not None and not names & {*self.to} and not (self.fill_gaps and not self.to):
            return f"the vault's address book has no recipient named {' or '.join(self.to)}"
        for name in ("most", "per_day", "fees_per_day"):
            limit = getattr(self, name)
            if limit is not None and not any(book.fee_symbols(limit) for book in books):
                return f"`{name}` lists no coin in which fees are paid, such as ETH"
        return ""

    def allows_effects(self, request: RuleInput) -> bool:
        """Return whether the rule allows the request's kinds of effect and its recipients, regardless of
        amounts.
        """
        if self.collect_to:
            return self.collects(request) or self._allows_gas(request)
        request = request.with_calls(self.calls)
        if self.logins is not None:
            return not any(explain_login_refusal(effect, self.logins) for effect in request.effects)
        if self.texts_only:
            return all(isinstance(effect, TextEffect) for effect in request.effects)
        if not self.for_payments:
            return True
        # No limit counts the tokens that a paymaster charges, so "anybody" does not include paymasters.
        if request.find_unnamed_paymaster(self.to or ()):
            return False
        if self.calls is not None and self.to is None and not self.fills_gap(request):
            return request.paid is not None and request.has_only_allowed_calls and not request.unknown_safes
        names = (ANYBODY,) if self.to is None or self.fills_gap(request) else self.to
        return request.paid is not None and (
            ANYBODY in names
            or (
                not request.unknown_safes
                and all(name in names for name in request.contract_names)
                and all(
                    recipient is not None and recipient.name in names
                    for recipient in request.recipients.values()
                )
            )
        )

    def explain_psbt_refusal(self, request: RuleInput) -> str:
        """Return why the rule allows no PSBT of this form, or "". Change counts against no limit."""
        for spend in request.intent.decoded_payloads if self.for_payments else ():
            if not isinstance(spend, BitcoinSpend):
                continue
            if any(
                limit is not None and spend.coin.symbol not in limit for limit in (self.most, self.per_day)
            ):
                return f"a transaction that spends {spend.coin.symbol}, which its limits do not list"
            if not spend.has_bounded_change:
                return (
                    f"this change: it must be at most {MAX_CHANGE_OUTPUTS} outputs to the vault's change"
                    f" addresses, each with at least {DUST} satoshis"
                )
        return ""

    def allows_amounts(self, request: RuleInput) -> bool:
        """Return whether the request's amounts are within `most` and `per_day`, ignoring earlier payments."""
        paid = self.view(request).paid
        return all(most is None or is_within(paid or {}, most) for most in (self.most, self.per_day))

    def allows_all_fees(self, request: RuleInput) -> bool:
        """Return whether every transaction of the request is within the fee limit."""
        return all(map(self.allows_fee, request.fees))

    def overhead_limit(self, request: RuleInput) -> Amounts | None:
        """Return `fees_per_day` if the rule takes the request as a part of a sweep or as a gap filler."""
        return self.fees_per_day if self.collect_to or self.fills_gap(request) else None

    def allows_overhead(self, request: RuleInput) -> bool:
        """Return whether the request's fees are within `fees_per_day`, ignoring earlier requests."""
        limit = self.overhead_limit(request)
        return limit is None or is_within(request.as_overhead().paid or {}, limit)

    def _list_daily_limits(self, request: RuleInput) -> Iterator[tuple[Amounts, RuleInput]]:
        """Yield each daily limit that applies, with the facts as that limit counts them."""
        if self.per_day is not None:
            yield self.per_day, self.view(request)
        if (limit := self.overhead_limit(request)) is not None:
            yield limit, request.as_overhead()

    def max_amount(self, symbol: str) -> int:
        """Return the largest amount of an asset that one request may pay. `most` or `per_day` must be set."""
        return min(most.get(symbol, 0) for most in (self.most, self.per_day) if most is not None)

    def allows_now(self, request: RuleInput) -> bool:
        """Return whether the daily limits and `hours` allow the request at the current time."""
        return self._opens_at(request, request.now) == request.now and all(
            _has_room_now(*each) for each in self._list_daily_limits(request)
        )

    def earliest_time(self, request: RuleInput) -> int:
        """Return the earliest time (Unix milliseconds) at which daily limits and `hours` allow the request.

        The result is not after the current time if they allow it now. Unlike `allows_now`, this reads all
        payments of the last 24 hours.
        """
        due = max((_has_room_at(*each) for each in self._list_daily_limits(request)), default=request.now)
        return self._opens_at(request, due)

    def _opens_at(self, request: RuleInput, due: int) -> int:
        """Return the first time from `due` on at which `hours` allows the request."""
        if self.hours is None:
            return due
        # A request that this node approved within the hours is signed whenever the other holders approve it.
        in_time = request.approved_at and self.hours.opens_at(request.approved_at) == request.approved_at
        return due if in_time else self.hours.opens_at(due)

    def covers(self, other: SpendingLimits) -> bool:
        """Return whether these limits allow, at any time, every request that `other` allows."""
        return (
            self.per_day is None  # A daily limit may be used up.
            and self._covers_purpose(other)
            and self._covers_requesters(other)
            and self._covers_recipients(other)
            and (self.fee_limit is None or self._allows_fees_of(other))
            and (self.most is None or (other.most is not None and is_within(other.most, self.most)))
            and (self.hours is None or (other.hours is not None and self.hours.contains(other.hours)))
        )

    def _covers_purpose(self, other: SpendingLimits) -> bool:
        """Return whether this rule allows the sweeps, payments, calls, texts and logins that `other` does."""
        if self.collect_to or (other.collect_to and (self.for_payments or not self.for_any_requester)):
            return False
        if self.for_payments and (not other.for_payments or self.calls != other.calls):
            return False
        if self.texts_only and not other.pays_nothing:
            return False
        return self.logins is None or (other.logins is not None and {*other.logins} <= {*self.logins})

    def _covers_requesters(self, other: SpendingLimits) -> bool:
        return self.for_any_requester or (
            not other.for_any_requester
            and other.cobo_api <= self.cobo_api
            and {*(other.requesters or ())} <= {*(self.requesters or ())}
        )

    def _covers_recipients(self, other: SpendingLimits) -> bool:
        if self.to is None:
            # Without `to`, a rule with `calls` allows no payment.
            return self.calls is None or other.to is None
        return ANYBODY in self.to or (other.to is not None and {*self.to} >= {*other.to})

    def _allows_fees_of(self, other: SpendingLimits) -> bool:
        """Return whether this rule's fee limit allows the highest fee that `other` allows in each coin."""
        limits = [limit for limit in (other.most, other.per_day, other.fee_limit) if limit is not None]
        if not limits:
            return False
        # A token's limit says nothing about fees, which are paid in coins.
        coins = {*DEFAULT_FEES, *(other.fee or ())}
        return self.allows_fee({coin: min(limit.get(coin, 0) for limit in limits) for coin in coins})


def _has_room_now(per_day: Amounts, request: RuleInput) -> bool:
    """Return whether the request fits into `per_day` beside the payments of the last 24 hours."""
    earlier = request.load_recent_payments() if request.spent is None else request.spent
    return _fits(per_day, request, (*earlier, *request.payments))


def _fits(per_day: Amounts, request: RuleInput, payments: Iterable[SignedPayment]) -> bool:
    totals = add_up(payments, request.book)
    # An asset whose limit is used up, for example by an unlimited allowance, does not block the others.
    return is_within({symbol: totals.get(symbol, 0) for symbol in request.paid or ()}, per_day)


def _has_room_at(per_day: Amounts, request: RuleInput) -> int:
    """Return the time at which enough earlier payments are 24 hours old for the request to fit into
    `per_day`.
    """
    signed = request.load_recent_payments()

    def has_room(expired_count: int) -> bool:
        return _fits(per_day, request, (*signed[expired_count:], *request.payments))

    if not signed or has_room(0):
        return request.now
    return signed[bisect_left(range(1, len(signed)), True, key=has_room)].time + DAY_MS
