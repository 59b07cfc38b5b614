"""The spending limits of a local rule: allowed recipients, amounts, fees, hours and requesters (R34, R35).

A rule with limits on payments matches only requests that consist of payments, in assets that the vault's
address book names. Blind signing, token allowances and text messages need another rule.
"""

import re
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from dataclasses import fields as members
from functools import cached_property
from typing import Annotated

from chains.amounts import Amounts, spoken, within
from chains.decoders.effects import NETWORK, UNLIMITED, Allow, Effect, OwnerChange, Pay, Text
from signers.checks.fee_limits import DEFAULT_FEES, maximum_fee
from signers.checks.requesters import Requester, api_keys
from signers.checks.toml_file import Table, texts
from signers.errors import Refusal, utc
from signers.store.spending import DAY_MS, Payment
from wire.address_book import EMPTY, Book, Payee
from wire.conflict_keys import slots_of
from wire.fields import Fields, WireError
from wire.intent import Intent
from wire.record import Form
from wire.spending import amounts, total
from wire.summaries.effects import is_clear

ANYBODY = "*"
# The code of a temporary refusal: the rule will allow the request later.
NOT_NOW = "not_now"
_MAX_NAMED = 3
_HOUR_MS, _MINUTE_MS = 3600 * 1000, 60 * 1000
_TIME = r"([01][0-9]|2[0-3]):([0-5][0-9])"
_HOURS = re.compile(rf"{_TIME}-(?:{_TIME}|24:00)")


@dataclass(frozen=True)
class Hours:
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

    def contains(self, other: "Hours") -> bool:
        """Return whether the window `other` lies completely inside this window."""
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
    """The facts about a request that the local rules are matched against.

    `book` is the vault's address book, and `now` is in Unix milliseconds. `decided` is the time at which this
    node approved the request, or 0 if it has not. `day` is a function that returns the payments that this
    node signed for the vault in the last 24 hours, except those of this request. `requester` is a function
    that returns the API client whose signature this node has verified.
    """

    intent: Intent
    book: Book = EMPTY
    now: int = 0
    decided: int = 0
    day: Callable[[], Sequence[Payment]] = tuple
    requester: Callable[[], Requester] = Requester

    @cached_property
    def effects(self) -> tuple[Effect, ...]:
        """Return the decoded effects of all payloads in the request."""
        return tuple(effect for each in self.intent.readings for effect in each.effects)

    @property
    def is_read(self) -> bool:
        """Return whether every effect was decoded completely, so that nothing would be signed blindly."""
        return all(map(is_clear, self.effects))

    @cached_property
    def paid(self) -> Amounts | None:
        """Return the total paid in each asset, including fees.

        Return None if the request does anything other than pay assets that the address book names.
        """
        return total(self.effects, self.book) if all(isinstance(each, Pay) for each in self.effects) else None

    @cached_property
    def payees(self) -> Mapping[tuple[str, str, str], Payee | None]:
        """Return the address book entry of each recipient, or None for an unlisted one, by chain, address and
        token.

        The chain is part of the key because the same address can have different owners on different chains.
        """
        payments = (each for each in self.effects if isinstance(each, Pay) and each.to != NETWORK)
        places = ((each.asset.chain, each.to, each.asset.contract) for each in payments)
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
    """The spending limits of one rule. A limit that is None does not apply.

    `to` lists names of recipients in the vault's address book. `most` is the maximum of one request, and
    `per_day` is the maximum of everything that this node signs for a vault in 24 hours; an asset that such a
    limit does not name may not be paid. `fee` is the maximum fee of one transaction, for the coins in which
    it differs from `DEFAULT_FEES`. `requesters` lists API public keys (R35). `texts_only` allows only plain
    text messages.
    """

    to: Annotated[tuple[str, ...] | None, texts()] = None
    most: Annotated[Amounts | None, amounts(one_form=False)] = None
    per_day: Annotated[Amounts | None, amounts(one_form=False)] = None
    fee: Annotated[Amounts | None, amounts(one_form=False)] = None
    hours: Annotated[Hours | None, Form(_hours, str)] = None
    requesters: Annotated[tuple[str, ...] | None, api_keys()] = None
    texts_only: bool = False

    @property
    def limits(self) -> tuple[str, ...]:
        """Return the names of the limits that this rule sets."""
        return tuple(each.name for each in members(Limits) if getattr(self, each.name) != each.default)

    @property
    def for_payments(self) -> bool:
        """Return whether the rule limits recipients or amounts, and so matches only payments."""
        return (self.to, self.most, self.per_day) != (None,) * 3

    @property
    def for_any_requester(self) -> bool:
        return self.requesters is None or ANYBODY in self.requesters

    def accepts_requester(self, request: Wanted) -> bool:
        """Return whether the rule accepts the API client that is verified to have signed the request."""
        return self.for_any_requester or request.requester().api_key in (self.requesters or ())

    @property
    def fee_limit(self) -> Amounts | None:
        """Return the maximum fee of one transaction for each coin, or None if the rule limits no fee."""
        return None if self.fee is None else {**DEFAULT_FEES, **self.fee}

    def allows_fee(self, fee: Amounts | None) -> bool:
        """Return whether one transaction may have this maximum fee. None means a coin that the address book
        lacks.
        """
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
        """Return a description of the limits for the holder."""
        parts = ["only plain texts"] if self.texts_only else []
        if self.requesters is not None:
            named = "any requester" if self.for_any_requester else f"API key {' or '.join(self.requesters)}"
            parts.append(f"requested by {named}")
        if self.to is not None:
            parts.append(f"to {', '.join(self.to).replace(ANYBODY, 'anybody')}")
        if self.most is not None:
            parts.append(f"at most {spoken(self.most)} in a request")
        if self.per_day is not None:
            parts.append(f"{spoken(self.per_day)} in 24 hours")
        if (fees := self.fee_limit) is not None:
            coins = {*(self.most or ()), *(self.per_day or ()), *(self.fee or ())}
            shown = {symbol: fees[symbol] for symbol in fees if symbol in coins} or fees
            parts.append(f"a fee of at most {spoken(shown, 'or')} in a transaction")
        if self.hours is not None:
            parts.append(f"{self.hours} UTC")
        return "; ".join(parts)

    def unknown_in(self, books: Collection[Book]) -> str:
        """Return why no payment can meet these limits with these address books, or "" if one can."""
        names = {ANYBODY, *(each.name for book in books for each in book.payees)}
        if self.to is not None and not names & {*self.to}:
            return f"the vault's book has no payee called {' or '.join(self.to)}"
        for name in ("most", "per_day"):
            limit = getattr(self, name)
            if limit is not None and not any(book.coins(limit) for book in books):
                return f"`{name}` names no coin in which fees are paid, as ETH"
        return ""

    def pays(self, request: Wanted) -> bool:
        """Return whether the rule allows the request's kinds of effect and its recipients, regardless of
        amounts.
        """
        if self.texts_only:
            return all(isinstance(each, Text) for each in request.effects)
        if not self.for_payments:
            return True
        names = self.to if self.to is not None else (ANYBODY,)
        return request.paid is not None and (
            ANYBODY in names
            or (
                not request.unknown_safes
                and all(each is not None and each.name in names for each in request.payees.values())
            )
        )

    def affords(self, request: Wanted) -> bool:
        """Return whether the request's amounts are within `most` and `per_day`, ignoring earlier payments."""
        return all(most is None or within(request.paid or {}, most) for most in (self.most, self.per_day))

    def affords_fees(self, request: Wanted) -> bool:
        """Return whether every transaction of the request is within the fee limit."""
        return all(map(self.allows_fee, request.fees))

    def most_of(self, symbol: str) -> int:
        """Return the largest amount of an asset that one request may pay. `most` or `per_day` must be set."""
        return min(most.get(symbol, 0) for most in (self.most, self.per_day) if most is not None)

    def opens_at(self, request: Wanted) -> int:
        """Return the earliest time, in Unix milliseconds, at which `per_day` and `hours` allow the request.

        The result is not after the current time if they allow it now.
        """
        due = request.now if self.per_day is None else _has_room_at(self.per_day, request)
        if self.hours is None:
            return due
        # A request that this node approved within the hours is signed whenever the other holders approve it.
        in_time = request.decided and self.hours.opens_at(request.decided) == request.decided
        return due if in_time else self.hours.opens_at(due)

    def leaves_nothing_of(self, other: "Limits") -> bool:
        """Return whether these limits allow, at any time, every request that `other` allows."""
        if self.per_day is not None:
            return False  # A daily limit may be used up.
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
        """Return whether this rule's fee limit allows the highest fee that `other` allows in each coin."""
        limits = [each for each in (other.most, other.per_day, other.fee_limit) if each is not None]
        if not limits:
            return False
        # A token's limit says nothing about fees, which are paid in coins.
        coins = {*DEFAULT_FEES, *(other.fee or ())}
        return self.allows_fee({coin: min(each.get(coin, 0) for each in limits) for coin in coins})


def _has_room_at(per_day: Amounts, request: Wanted) -> int:
    """Return the time at which enough earlier payments are 24 hours old for the request to fit into
    `per_day`.
    """
    signed = request.day()

    def has_room(expired_count: int) -> bool:
        sums = _sum((*signed[expired_count:], *request.payments), request.book)
        # An asset whose limit is used up, for example by an unlimited allowance, does not block the others.
        return within({symbol: sums.get(symbol, 0) for symbol in request.paid or ()}, per_day)

    expired_count = bisect_left(range(len(signed)), True, key=has_room)
    return signed[expired_count - 1].time + DAY_MS if expired_count else request.now


def _sum(payments: Iterable[Payment], book: Book) -> Amounts:
    """Return the total of the payments in each asset.

    Of transactions that share a conflict key, such as a nonce, only one can be executed, so only the largest
    amount counts.
    """
    groups: list[tuple[frozenset[str], Amounts]] = []
    by_conflict_key: dict[str, int] = {}
    for payment in payments:
        paid = (
            total((Pay(asset, amount, "") for asset, amount in payment.paid if book.money(asset)), book) or {}
        )
        common = payment.slots
        candidates = {by_conflict_key[name] for name in payment.slots if name in by_conflict_key}
        position = next((index for index in sorted(candidates) if groups[index][0] & common), len(groups))
        if position == len(groups):
            groups.append((common, paid))
        else:
            common, other = groups[position][0] & common, groups[position][1]
            paid = {name: max(paid.get(name, 0), other.get(name, 0)) for name in {*paid, *other}}
            groups[position] = common, paid
        by_conflict_key |= dict.fromkeys(common, position)
    sums: dict[str, int] = {}
    for _, paid in groups:
        for symbol, amount in paid.items():
            sums[symbol] = sums.get(symbol, 0) + amount
    return sums


def refusal(rules: Sequence[Limits], request: Wanted) -> Refusal:
    """Return the Refusal that explains why none of `rules` allows the request.

    Its code is `NOT_NOW` if one of the rules will allow the request later.
    """
    paid, for_texts = request.paid, all(each.texts_only for each in rules)
    rules = [each for each in rules if each.pays(request)]
    if not rules and for_texts:
        return _no_rule("anything but plain texts")
    if rules and not any(each.accepts_requester(request) for each in rules):
        return _no_rule(f"this request from its requester; this node has verified {request.requester()}")
    rules = [each for each in rules if each.accepts_requester(request)]
    recipients = _listed(
        [f"{each.name} ({to})" if each else to for (_, to, _), each in request.payees.items()]
    )
    if not rules and paid is None:
        return _no_rule("what is not only payments of money that the vault's book names")
    if not rules and request.unknown_safes:
        safes = _listed(request.unknown_safes)
        return _no_rule(
            f"payments to {recipients} through Safe {safes}, which is not in the vault's address book"
        )
    if not rules:
        return _no_rule(f"payments to {recipients}")
    within_amounts = [each for each in rules if each.affords(request)]
    if not within_amounts and paid is not None:
        largest = {symbol: max(each.most_of(symbol) for each in rules) for symbol in paid}
        # If no single amount is above its largest limit, then different rules allow different assets. All
        # amounts are named.
        above = {symbol: amount for symbol, amount in paid.items() if amount > largest[symbol]} or paid
        most = spoken({symbol: largest[symbol] for symbol in above})
        fees = ", with all fees" if request.book.coins(above) else ""
        return _no_rule(f"{spoken(above)} to {recipients}{fees}: the largest is {most}")
    if not any(each.affords_fees(request) for each in within_amounts):
        return _fee_refusal(within_amounts[0], request)
    within_amounts = [each for each in within_amounts if each.affords_fees(request)]
    rule = min(within_amounts, key=lambda each: each.opens_at(request))
    conditions = f" between {rule.hours} UTC" if rule.hours else ""
    conditions += f" up to {spoken(rule.per_day)} in 24 hours" if rule.per_day is not None else ""
    until = utc(rule.opens_at(request))
    return Refusal(
        NOT_NOW, f"the rule here allows this{conditions}: this node looks again at {until} by itself"
    )


def _fee_refusal(rule: Limits, request: Wanted) -> Refusal:
    """Return the Refusal for the first transaction whose fee is above the rule's limit."""
    fee = next(each for each in request.fees if not rule.allows_fee(each))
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
    """Join the first few names with commas, and say how many more there are."""
    more = f" and {len(names) - _MAX_NAMED} others" if len(names) > _MAX_NAMED else ""
    return ", ".join(names[:_MAX_NAMED]) + more
