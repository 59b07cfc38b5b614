"""Descriptions of decoded effects for approvers, identical on the coordinator and on every node.

Amounts and addresses appear in full, together with their names from the vault's address book. Untrusted text
is never included.
"""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import chain

from chains import evm_networks
from chains.amounts import decimal
from chains.decoders.effects import (
    NETWORK,
    UNLIMITED,
    Allow,
    Asset,
    Call,
    Effect,
    OwnerChange,
    Pay,
    Text,
    Unknown,
)
from wire.address_book import EMPTY, Book

# The maximum number of phrases in a summary. The full list of effects is shown beside the messages.
MAX_SAID = 8


def summary(messages: Iterable[Iterable[Effect]], book: Book = EMPTY) -> str:
    """Return one sentence for the effects of all messages, with undecoded effects first and fees last."""
    formatter = _Speaker(book)
    counts = Counter(map(formatter.phrase, sorted(chain.from_iterable(messages), key=formatter.rank)))
    phrases = [f"{phrase} ({count} times)" if count > 1 else phrase for phrase, count in counts.items()]
    if len(phrases) > MAX_SAID:
        phrases[MAX_SAID:] = [f"and {len(phrases) - MAX_SAID} MORE THINGS, listed beside the messages"]
    return _sentence("; ".join(phrases))


def sentence(effect: Effect, book: Book = EMPTY) -> str:
    """Return one sentence that describes a single effect."""
    return _sentence(_Speaker(book).phrase(effect))


def _sentence(phrase: str) -> str:
    return f"{phrase[:1].upper()}{phrase[1:]}."


def is_clear(effect: Effect) -> bool:
    """Return whether rules and notifications can evaluate the effect.

    Undecoded effects and changes of a Safe's owners need a person at the node.
    """
    return not isinstance(effect, Unknown | Call | OwnerChange)


def cautions(effects: Iterable[Effect]) -> list[str]:
    """Return the warnings that go with these effects."""
    kinds, warnings = set(map(type, effects)), []
    if OwnerChange in kinds:
        warnings.append(
            "THIS CHANGES WHO CONTROLS A SAFE. The owners can take everything in it: check each address and"
            " the threshold over another channel before you approve."
        )
    if kinds & {Unknown, Call}:
        warnings.append("Nobody here can tell all that this does. If you cannot either, reject it (R34).")
    return warnings


def _by(deadline: int | None) -> str:
    return "" if deadline is None else f" (if handed in by {_moment(deadline)})"


def _moment(seconds: int) -> str:
    """Format Unix seconds as a UTC date and time.

    The calculation starts each year in March, so that the leap day comes last (Richards' algorithm).
    """
    days, rest = divmod(seconds, 86400)
    eras, day_of_era = divmod(days + 719468, 146097)
    year = (day_of_era - day_of_era // 1460 + day_of_era // 36524 - day_of_era // 146096) // 365
    day_of_year = day_of_era - (365 * year + year // 4 - year // 100)
    march = (5 * day_of_year + 2) // 153
    day, month = day_of_year - (153 * march + 2) // 5 + 1, march % 12 + 3 if march < 10 else march - 9
    date = f"{400 * eras + year + (month <= 2):04}-{month:02}-{day:02}"
    return f"{date} {rest // 3600:02}:{rest // 60 % 60:02}:{rest % 60:02} UTC"


def _unnamed_safes(effect: Effect) -> list[tuple[str, str]]:
    """Return chain and address of the Safes in `via`, except the Safe that the phrase names as the actor."""
    match effect:
        case Text():
            return []
        case Pay(asset, payer=actor) | Allow(asset, owner=actor):
            where = asset.chain
        case Call(where, caller=actor) | OwnerChange(where, safe=actor):
            pass
        case Unknown(actor):
            where = ""
    return [(where, each) for each in dict.fromkeys(effect.via) if each not in actor]


@dataclass(frozen=True)
class _Speaker:
    """A formatter for effects, which takes names from the address book of the signing vault."""

    book: Book

    def rank(self, effect: Effect) -> int:
        """Return the effect's sort key in a summary. Dangerous effects come first, and fees last."""
        # Many harmless unknown calls must not push these out of a summary.
        if isinstance(effect, OwnerChange) or (isinstance(effect, Unknown) and effect.forbidden):
            return -1
        if not is_clear(effect) or self._is_trap(effect):
            return 0
        return 2 if isinstance(effect, Pay) and effect.to == NETWORK else 1

    def phrase(self, effect: Effect) -> str:
        """Return the phrase for an effect, including the Safes through which it happens."""
        safes = ", ".join(f"Safe {self._name(where, each)}" for where, each in _unnamed_safes(effect))
        return f"through {safes}, {self._phrase(effect)}" if safes else self._phrase(effect)

    def _phrase(self, effect: Effect) -> str:
        match effect:
            case Pay(asset, amount, to, payer) if to == NETWORK:
                return f"fee at most {self._amount(asset, amount)}{self._from(asset, payer)}"
            case Pay(asset, amount, to, payer, deadline):
                what, counterparty = self._amount(asset, amount), self._name(asset.chain, to, asset.contract)
                where = f"{evm_networks.spoken(asset.chain)}{self._from(asset, payer)}"
                if effect.rent:
                    return f"pay at most {what} to {counterparty} on {where}, as rent for its token account"
                return f"pay {what} to {counterparty} on {where}{_by(deadline)}"
            case Allow(asset, amount, spender, more, owner, until, deadline):
                what, counterparty = (
                    f"{'another ' * more}{self._amount(asset, amount)}",
                    self._name(asset.chain, spender),
                )
                where = f"{evm_networks.spoken(asset.chain)}{self._from(asset, owner)}"
                long = "at any time" if until is None else f"until {_moment(until)}"
                return f"let {counterparty} take {what} on {where}, {long}{_by(deadline)}"
            case Call(where, contract, selector, caller):
                by = f" by {self._name(where, caller)}" if caller else ""
                what = f"{self._name(where, contract)} on {evm_networks.spoken(where)}{by} (0x{selector})"
                return f"call {what}: what that does nobody here can tell"
            case OwnerChange(where, safe, added, removed, threshold):
                steps = [f"add owner {self._name(where, added)}"] if added else []
                steps += [f"remove owner {self._name(where, removed)}"] if removed else []
                steps += [] if threshold is None else [f"set the threshold to {threshold}"]
                what = f"Safe {self._name(where, safe)} on {evm_networks.spoken(where)}"
                return f"CHANGE WHO CONTROLS {what}: {' and '.join(steps)}"
            case Text():
                return "sign a text"
            case Unknown(why):
                return f"do what nobody here can tell: {why}"

    def _is_trap(self, effect: Effect) -> bool:
        """Return whether the recipient or spender only looks like an entry of the address book."""
        counterparty = (
            effect.to if isinstance(effect, Pay) else effect.spender if isinstance(effect, Allow) else ""
        )
        return self.book.alike(counterparty) is not None

    def _name(self, chain: str, address: str, token: str = "") -> str:
        """Return the full address, with its name or a lookalike warning if the address book has either.

        `token` is the contract of the token that is paid.
        """
        if recipient := self.book.payee(chain, address, token):
            return f"{recipient.name} ({address})"
        if lookalike := self.book.alike(address):
            return f"{address} (MIND: this only looks like {lookalike.name}, which is {lookalike.address})"
        return address

    def _from(self, asset: Asset, account: str) -> str:
        return f" from {self._name(asset.chain, account)}" if account else ""

    def _amount(self, asset: Asset, amount: int | None) -> str:
        """Format an amount of an asset exactly, without rounding."""
        if symbol_and_decimals := self.book.money(asset):
            symbol, decimals = symbol_and_decimals
            if amount is None or amount == UNLIMITED:
                return f"any amount of {symbol}"
            return f"{decimal(amount, decimals)} {symbol}"
        if not asset.contract:
            return f"{decimal(amount or 0, asset.decimals or 0)} coins"
        if amount is None:
            return f"everything of {asset.contract}"
        if asset.number is not None:
            return f"{amount:,} of item {asset.number} of {asset.contract}"
        if asset.decimals is not None:
            return f"{decimal(amount, asset.decimals)} of token {asset.contract}"
        if amount == UNLIMITED:
            return f"any amount of token {asset.contract}"
        item = f" (or item {amount}, if that is a collection)" if asset.unsure else ""
        return f"{amount:,} base units of token {asset.contract}{item}"
