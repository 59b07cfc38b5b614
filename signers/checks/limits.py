"""What a rule lets a signature pay: to whom, how much, and when (R34, R35).

A rule with limits fits payments alone, of money that the vault's book names. What nobody can read, allowances
and texts are another rule's.
"""

import re
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from dataclasses import fields as members
from functools import cached_property
from typing import Annotated

from signers.checks.fees import DEFAULT_FEES, maximum_fee
from signers.checks.requesters import Requester, api_keys
from signers.checks.toml_file import Table, texts
from signers.errors import Refusal, utc
from signers.store.payments import DAY_MS, Payment
from wire.amounts import Amounts, spoken, within
from wire.book import EMPTY, Book, Payee
from wire.effects.effect import NETWORK, UNLIMITED, Allow, Effect, OwnerChange, Pay, Text
from wire.effects.words import is_clear
from wire.fields import Fields, WireError
from wire.intent import Intent
from wire.record import Form
from wire.slots import slots_of
from wire.spending import amounts, total

ANYBODY = "*"
# The code of a refusal that ends by itself.
NOT_NOW = "not_now"
_MAX_NAMED = 3
_HOUR_MS, _MINUTE_MS = 3600 * 1000, 60 * 1000
_TIME = r"([01][0-9]|2[0-3]):([0-5][0-9])"
_HOURS = re.compile(rf"{_TIME}-(?:{_TIME}|24:00)")


@dataclass(frozen=True)
class Hours:
    """Of each day, in milliseconds from midnight UTC; over midnight where `end` is the smaller one."""

    start: int
    end: int

    def opens_at(self, now: int) -> int:
        """`now` if that is within them, else when they begin again."""
        of_day = now % DAY_MS
        within_them = self.start <= of_day < self.end
        if self.end <= self.start:
            within_them = of_day >= self.start or of_day < self.end
        return now if within_them else now + (self.start - of_day) % DAY_MS

    def contains(self, other: "Hours") -> bool:
        length, inner = (
            (self.end - self.start) % DAY_MS or DAY_MS,
            (other.end - other.start) % DAY_MS or DAY_MS,
        )
        return (other.start - self.start) % DAY_MS + inner <= length

    def __str__(self) -> str:
        times = (
            f"{each // _HOUR_MS:02}:{each % _HOUR_MS // _MINUTE_MS:02}" for each in (self.start, self.end)
        )
        return "-".join(times)


def _hours(fields: Fields, name: str) -> Hours:
    match = _HOURS.fullmatch(fields.text(name))
    if not match:
        raise WireError(fields.path(name), 'must be as "08:00-18:00", in UTC')
    start, start_minute, end, end_minute = (int(each or 0) for each in match.groups())
    end = end if match[3] else 24
    return Hours(start * _HOUR_MS + start_minute * _MINUTE_MS, end * _HOUR_MS + end_minute * _MINUTE_MS)


@dataclass(frozen=True)
class Wanted:
    """What a request would have this node sign.

    book: of its vault; now: Unix milliseconds; decided: when this node approved it, 0 while it has not; day:
    gives what this node signed of the vault in the 24 hours before, but for this request; requester: gives
    the API client whose signature this node has verified.
    """

    intent: Intent
    book: Book = EMPTY
    now: int = 0
    decided: int = 0
    day: Callable[[], Sequence[Payment]] = tuple
    requester: Callable[[], Requester] = Requester

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        return tuple(effect for each in self.intent.readings for effect in each.effects)

    @property
    def is_read(self) -> bool:
        return all(map(is_clear, self.effects))

    @cached_property
    def paid(self) -> Amounts | None:
        """None for what is not payments alone, of money that the book names."""
        return total(self.effects, self.book) if all(isinstance(each, Pay) for each in self.effects) else None

    @cached_property
    def payees(self) -> Mapping[tuple[str, str, str], Payee | None]:
        """By chain, address and token: whose an address is on one chain it need not be on another."""
        found = (each for each in self.effects if isinstance(each, Pay) and each.to != NETWORK)
        places = ((each.asset.chain, each.to, each.asset.contract) for each in found)
        return {place: self.book.payee(*place) for place in places}

    @cached_property
    def fees(self) -> tuple[Amounts | None, ...]:
        """Return the maximum fee of each transaction; None for a coin that the address book does not name."""
        return tuple(maximum_fee(each.effects, self.book) for each in self.intent.readings)

    @property
    def unknown_safes(self) -> tuple[str, ...]:
        """Return the paying Safes that the address book does not list: any contract can pose as a Safe."""
        safes = (
            (each.asset.chain, safe) for each in self.effects if isinstance(each, Pay) for safe in each.via
        )
        return tuple(safe for chain, safe in dict.fromkeys(safes) if self.book.payee(chain, safe) is None)

    @property
    def changes_owners(self) -> bool:
        """Return whether the request changes who controls a Safe."""
        return any(isinstance(each, OwnerChange) for each in self.effects)

    @property
    def payments(self) -> tuple[Payment, ...]:
        """Return what counts towards `per_day`: payments, fees and allowances."""
        return tuple(
            Payment(
                self.now,
                frozenset(slots_of(self.intent, each)),
                tuple(
                    (effect.asset, UNLIMITED if effect.amount is None else effect.amount)
                    for effect in each.effects
                    if isinstance(effect, Pay | Allow)
                ),
            )
            for each in self.intent.readings
        )


@dataclass(frozen=True, kw_only=True)
class Limits(Table):
    """to: names of payees in the vault's book; most: of one request; per_day: of all that this node signs of
    a vault in 24 hours. What an amount does not name may not be paid. fee: the maximum fee of one
    transaction, for the coins in which it differs from DEFAULT_FEES. requesters: API public keys (R35).
    texts_only: nothing but plain texts. None: no such limit."""

    to: Annotated[tuple[str, ...] | None, texts()] = None
    most: Annotated[Amounts | None, amounts(one_form=False)] = None
    per_day: Annotated[Amounts | None, amounts(one_form=False)] = None
    fee: Annotated[Amounts | None, amounts(one_form=False)] = None
    hours: Annotated[Hours | None, Form(_hours, str)] = None
    requesters: Annotated[tuple[str, ...] | None, api_keys()] = None
    texts_only: bool = False

    @property
    def limits(self) -> tuple[str, ...]:
        """The names of those that it has."""
        return tuple(each.name for each in members(Limits) if getattr(self, each.name) != each.default)

    @property
    def for_payments(self) -> bool:
        return (self.to, self.most, self.per_day) != (None,) * 3

    @property
    def for_any_requester(self) -> bool:
        return self.requesters is None or ANYBODY in self.requesters

    def accepts_requester(self, wanted: Wanted) -> bool:
        return self.for_any_requester or wanted.requester().api_key in (self.requesters or ())

    @property
    def fee_limit(self) -> Amounts | None:
        """Return the maximum fee of one transaction for each coin, or None if the rule limits no fee."""
        return None if self.fee is None else {**DEFAULT_FEES, **self.fee}

    def allows_fee(self, fee: Amounts | None) -> bool:
        """Return whether one transaction may have this maximum fee; None stands for an unnamed coin."""
        limit = self.fee_limit
        if limit is None:
            return True
        if self.fee is None:
            # Only the address book names some coins, so they have no default. Rules that were written before
            # `fee` existed keep paying them, as long as another limit bounds the amount.
            limit = {**(self.per_day or {}), **(self.most or {}), **limit}
        return fee is not None and within(fee, limit)

    @property
    def in_words(self) -> str:
        said = ["only plain texts"] if self.texts_only else []
        if self.requesters is not None:
            named = "any requester" if self.for_any_requester else f"API key {' or '.join(self.requesters)}"
            said.append(f"requested by {named}")
        if self.to is not None:
            said.append(f"to {', '.join(self.to).replace(ANYBODY, 'anybody')}")
        if self.most is not None:
            said.append(f"at most {spoken(self.most)} in a request")
        if self.per_day is not None:
            said.append(f"{spoken(self.per_day)} in 24 hours")
        if (fees := self.fee_limit) is not None:
            coins = {*(self.most or ()), *(self.per_day or ()), *(self.fee or ())}
            shown = {symbol: fees[symbol] for symbol in fees if symbol in coins} or fees
            said.append(f"a fee of at most {spoken(shown, 'or')} in a transaction")
        if self.hours is not None:
            said.append(f"{self.hours} UTC")
        return "; ".join(said)

    def unknown_in(self, books: Collection[Book]) -> str:
        """Why no payment of vaults with these books is within the limits, "" where one may be."""
        names = {ANYBODY, *(each.name for book in books for each in book.payees)}
        if self.to is not None and not names & {*self.to}:
            return f"the vault's book has no payee called {' or '.join(self.to)}"
        for name in ("most", "per_day"):
            limit = getattr(self, name)
            if limit is not None and not any(book.coins(limit) for book in books):
                return f"`{name}` names no coin in which fees are paid, as ETH"
        return ""

    def pays(self, wanted: Wanted) -> bool:
        """Whether it is nothing but payments, to these payees."""
        if self.texts_only:
            return all(isinstance(each, Text) for each in wanted.effects)
        if not self.for_payments:
            return True
        names = self.to if self.to is not None else (ANYBODY,)
        return wanted.paid is not None and (
            ANYBODY in names
            or (
                not wanted.unknown_safes
                and all(each is not None and each.name in names for each in wanted.payees.values())
            )
        )

    def affords(self, wanted: Wanted) -> bool:
        """Whether it would ever be little enough."""
        return all(most is None or within(wanted.paid or {}, most) for most in (self.most, self.per_day))

    def affords_fees(self, wanted: Wanted) -> bool:
        """Return whether every transaction of the request is within the fee limit."""
        return all(map(self.allows_fee, wanted.fees))

    def most_of(self, symbol: str) -> int:
        """For a rule that does not afford everything."""
        return min(most.get(symbol, 0) for most in (self.most, self.per_day) if most is not None)

    def opens_at(self, wanted: Wanted) -> int:
        """From when on, in Unix milliseconds; not after `now` if that is at once."""
        due = wanted.now if self.per_day is None else _has_room_at(self.per_day, wanted)
        if self.hours is None:
            return due
        # What was approved within them is signed whenever the others have approved it, too.
        in_time = wanted.decided and self.hours.opens_at(wanted.decided) == wanted.decided
        return due if in_time else self.hours.opens_at(due)

    def leaves_nothing_of(self, other: "Limits") -> bool:
        """Whether all that the other fits is within these limits, at any time."""
        if self.per_day is not None:
            return False  # it may be used up
        if self.for_payments and not other.for_payments:
            return False
        if self.texts_only and not other.texts_only:
            return False
        if not self.for_any_requester and (
            other.for_any_requester or not {*(other.requesters or ())} <= {*(self.requesters or ())}
        ):
            return False
        if self.fee_limit is not None and not self._allows_fees_of(other):
            return False
        return (
            (self.to is None or ANYBODY in self.to or (other.to is not None and {*self.to} >= {*other.to}))
            and (self.most is None or (other.most is not None and within(other.most, self.most)))
            and (self.hours is None or (other.hours is not None and self.hours.contains(other.hours)))
        )

    def _allows_fees_of(self, other: "Limits") -> bool:
        limits = [each for each in (other.most, other.per_day, other.fee_limit) if each is not None]
        if not limits:
            return False
        # A token's limit says nothing about fees, which are paid in coins.
        coins = {*DEFAULT_FEES, *(other.fee or ())}
        return self.allows_fee({coin: min(each.get(coin, 0) for each in limits) for coin in coins})


def _has_room_at(per_day: Amounts, wanted: Wanted) -> int:
    """When enough of what was signed is older than 24 hours."""
    signed = wanted.day()

    def has_room(forgotten: int) -> bool:
        sums = _sum((*signed[forgotten:], *wanted.payments), wanted.book)
        # An asset whose limit is used up, for example by an unlimited allowance, does not block the others.
        return within({symbol: sums.get(symbol, 0) for symbol in wanted.paid or ()}, per_day)

    forgotten = bisect_left(range(len(signed)), True, key=has_room)
    return signed[forgotten - 1].time + DAY_MS if forgotten else wanted.now


def _sum(payments: Iterable[Payment], book: Book) -> Amounts:
    """Of those that replace each other only the largest can happen."""
    groups: list[tuple[frozenset[str], Amounts]] = []
    by_slot: dict[str, int] = {}
    for each in payments:
        paid = total((Pay(asset, amount, "") for asset, amount in each.paid if book.money(asset)), book) or {}
        common = each.slots
        known = {by_slot[name] for name in each.slots if name in by_slot}
        position = next((at for at in sorted(known) if groups[at][0] & common), len(groups))
        if position == len(groups):
            groups.append((common, paid))
        else:
            common, other = groups[position][0] & common, groups[position][1]
            paid = {name: max(paid.get(name, 0), other.get(name, 0)) for name in {*paid, *other}}
            groups[position] = common, paid
        by_slot |= dict.fromkeys(common, position)
    sums: dict[str, int] = {}
    for _, paid in groups:
        for symbol, amount in paid.items():
            sums[symbol] = sums.get(symbol, 0) + amount
    return sums


def refusal(rules: Sequence[Limits], wanted: Wanted) -> Refusal:
    """Why none of these rules allows it; of code NOT_NOW where one will."""
    paid, for_texts = wanted.paid, all(each.texts_only for each in rules)
    rules = [each for each in rules if each.pays(wanted)]
    if not rules and for_texts:
        return _no_rule("anything but plain texts")
    if rules and not any(each.accepts_requester(wanted) for each in rules):
        return _no_rule(f"this request from its requester; this node has verified {wanted.requester()}")
    rules = [each for each in rules if each.accepts_requester(wanted)]
    whom = _listed([f"{each.name} ({to})" if each else to for (_, to, _), each in wanted.payees.items()])
    if not rules and paid is None:
        return _no_rule("what is not only payments of money that the vault's book names")
    if not rules and wanted.unknown_safes:
        safes = _listed(wanted.unknown_safes)
        return _no_rule(f"payments to {whom} through Safe {safes}, which is not in the vault's address book")
    if not rules:
        return _no_rule(f"payments to {whom}")
    able = [each for each in rules if each.affords(wanted)]
    if not able and paid is not None:
        largest = {symbol: max(each.most_of(symbol) for each in rules) for symbol in paid}
        # Where none is too much, one rule allows the one, and one the other.
        above = {symbol: amount for symbol, amount in paid.items() if amount > largest[symbol]} or paid
        most = spoken({symbol: largest[symbol] for symbol in above})
        fees = ", with all fees" if wanted.book.coins(above) else ""
        return _no_rule(f"{spoken(above)} to {whom}{fees}: the largest is {most}")
    if not any(each.affords_fees(wanted) for each in able):
        return _fee_refusal(able[0], wanted)
    able = [each for each in able if each.affords_fees(wanted)]
    rule = min(able, key=lambda each: each.opens_at(wanted))
    why = f" between {rule.hours} UTC" if rule.hours else ""
    why += f" up to {spoken(rule.per_day)} in 24 hours" if rule.per_day is not None else ""
    until = utc(rule.opens_at(wanted))
    return Refusal(NOT_NOW, f"the rule here allows this{why}: this node looks again at {until} by itself")


def _fee_refusal(rule: Limits, wanted: Wanted) -> Refusal:
    fee = next(each for each in wanted.fees if not rule.allows_fee(each))
    if fee is None:
        return _no_rule("a fee in a coin that the vault's address book does not name: add the coin to it")
    limit = {symbol: (rule.fee_limit or {}).get(symbol, 0) for symbol in fee}
    return _no_rule(
        f"a fee of up to {spoken(fee)} in one transaction: the limit is {spoken(limit)}."
        " Ask again with a lower fee, or raise `fee` in the rule"
    )


def _no_rule(what: str) -> Refusal:
    return Refusal("no_rule", f"no rule in policy.toml allows {what}")


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - _MAX_NAMED} others" if len(names) > _MAX_NAMED else ""
    return ", ".join(names[:_MAX_NAMED]) + more
