"""The entries `calls` and `logins` of a local rule (R35). `wire/policy/allowed_calls.py` checks the calls."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Self

from chains.decoders.effects import AllowanceEffect, Effect, OperationEffect, TextEffect
from chains.decoders.sign_in import parse_origin
from signers.checks.rules.toml_file import text_list
from wire.codec.fields import FieldReader, WireError
from wire.policy.address_book import AddressBook
from wire.policy.allowed_calls import ALLOWED_CALL, TOKEN, AllowedCall, apply_allowlist
from wire.user_input import normalize


@dataclass(frozen=True)
class RuleCall(AllowedCall):
    """An entry of a rule's `calls`. `approve` also allows token allowances for the entry's contract."""

    ALLOW_DEFAULTS = True

    approve: bool = False

    @classmethod
    def from_fields(cls, fields: FieldReader) -> Self:
        """Parse an entry. An address book has its names in NFC, but an editor may save any normal form."""
        entry = super().from_fields(fields)
        return replace(entry, contract=normalize("NFC", entry.contract))

    @property
    def description(self) -> str:
        return super().description + " and allowances for it" * self.approve


def apply_rule_calls(
    effects: Iterable[Effect], calls: Sequence[AllowedCall], book: AddressBook
) -> list[Effect]:
    """Return the effects with an operation in place of each call and allowance that `calls` allows."""
    spenders = {entry.contract for entry in calls if isinstance(entry, RuleCall) and entry.approve}

    def convert(effect: Effect) -> Effect:
        if not isinstance(effect, AllowanceEffect):
            return effect
        asset = effect.asset
        spender = book.find_contract(asset.chain, effect.spender)
        if spender is None or spender.name not in spenders:
            return effect
        return OperationEffect(asset.chain, ALLOWED_CALL, asset, effect.amount, outgoing=True, via=effect.via)

    return [convert(effect) for effect in apply_allowlist(effects, calls, book)]


def list_call_warnings(calls: Iterable[AllowedCall], books: Collection[AddressBook]) -> Iterator[str]:
    """Yield a warning for each entry that cannot match, and for each argument that an attacker can choose."""
    names = {contract.name for book in books for contract in book.contracts}
    symbols = {symbol for book in books for symbol in book.symbols | book.network_symbols}
    for entry in calls:
        if books and entry.contract not in names:
            yield f"`calls` names {entry.contract}, but the vault's address book has no such contract"
        for symbol in sorted(entry.symbols - symbols) if books else ():
            yield f"`calls` counts an amount in {symbol}, but the vault's address book has no such token"
        for path in entry.unchecked_arguments:
            yield (
                f"the argument {path} of {entry.abi.name} may be anything: check that it cannot name a"
                " receiver or hold another call"
            )
        if entry.has_uncounted_amount:
            yield (
                f"no argument of {entry.abi.name} counts towards `most` and `per_day`: if the call spends"
                ' tokens, give their amount the condition "amount in ..."'
            )
        if entry.symbols and TOKEN in entry.conditions.values():
            yield (
                f"{entry.abi.name} counts an amount in {min(entry.symbols)}, but an argument may name any"
                ' listed token: write "amount in argument NAME", so that the token that is spent counts'
            )


def parse_logins(fields: FieldReader, name: str) -> tuple[str, ...]:
    """Parse a rule's `logins`, which lists domains."""
    origins = []
    for position, text in enumerate(text_list().read(fields, name)):
        if (origin := parse_origin(text)) is None:
            raise WireError(
                f"{fields.path(name)}[{position}]",
                'must be a domain in ASCII, without a path or a wildcard, such as "app.example.com"',
            )
        origins.append(origin)
    if not origins:
        raise WireError(fields.path(name), "must list at least one domain")
    return tuple(origins)


def explain_login_refusal(effect: Effect, origins: Collection[str]) -> str:
    """Return what the effect is, unless it is only a login of the signing key to one of `origins`."""
    login = effect.login if isinstance(effect, TextEffect) else None
    if login is None:
        return "anything other than logins (Sign-In with Ethereum)"
    if login.origin not in origins:
        return f"a login to {login.origin}"
    if not login.own:
        return f"a login as {login.account}, which is not the address of the signing key"
    return "" if login.is_plain else "a login that also names another site, or delegates rights"
