"""Address books and spending tiers as people write them in JSON, converted to the form that is signed.

Only text values are converted. Anything of another shape is left for the policy's strict parser to refuse.
"""

from collections.abc import Callable, Iterable, Mapping, Sized
from contextlib import suppress
from functools import partial
from typing import Any

from chains.amounts import MAX_DECIMALS
from chains.evm_networks import NATIVE_SYMBOLS
from vaults.errors import invalid
from wire.policy.address_book import MAX_CONTRACTS, MAX_RECIPIENTS, MAX_TOKENS, AddressBook
from wire.policy.recipient_names import MAX_NAME_LENGTH
from wire.policy.vault_policy import MAX_CALLS, MAX_SPENDING_TIERS, MIN_APPROVALS
from wire.signing.transfer_request import format_amount
from wire.typed_input import normalize_name, parse_address, parse_amount, parse_chain, parse_symbol
from wire.user_input import UserInputError

# The lists are counted before they are converted. The limit of `above` exceeds the number of symbols.
_MAX_ENTRIES = {
    "payees": MAX_RECIPIENTS,
    "tokens": MAX_TOKENS,
    "contracts": MAX_CONTRACTS,
    "spending": MAX_SPENDING_TIERS,
    "calls": MAX_CALLS,
    "above": 1000,
}


def normalize_rules(rules: Mapping[str, Any], book: AddressBook, path: str) -> dict[str, Any]:
    """Return changed rules with the canonical spelling of each chain, address, name, symbol and amount.

    `book` is the current address book, and `path` is the prefix of field names. Raises ServiceError 2006.
    """
    normalized, symbols = dict(rules), book.symbols
    if isinstance(lists := rules.get("book"), Mapping):
        normalized["book"] = lists = dict(lists)
        names = {entry.name for entry in book.payees}
        names |= {entry.name for entry in book.contracts}
        normalize_named = partial(_normalize_recipient, names)
        converters: dict[str, Callable[[dict[str, Any], str], None]] = {
            "payees": normalize_named,
            "tokens": _normalize_token,
            "contracts": normalize_named,
        }
        for name, convert in converters.items():
            if name in lists:
                lists[name] = _convert_objects(lists[name], f"{path}book.{name}", convert)
        if isinstance(tokens := lists.get("tokens"), list):
            typed = (token.get("symbol") for token in tokens if isinstance(token, Mapping))
            symbols = NATIVE_SYMBOLS.union(
                symbol for symbol in typed if isinstance(symbol, str) and len(symbol) <= MAX_NAME_LENGTH
            )
    if "spending" in rules:
        normalized["spending"] = _convert_objects(
            rules["spending"], f"{path}spending", partial(_normalize_tier, symbols)
        )
    if "calls" in rules:
        normalized["calls"] = _convert_objects(rules["calls"], f"{path}calls", _normalize_call)
    return normalized


def _check_count(entries: Sized, path: str) -> None:
    if len(entries) > (limit := _MAX_ENTRIES[path.rpartition(".")[2]]):
        raise invalid(path, f"must have at most {limit} entries")


def _convert_objects(value: Any, path: str, convert: Callable[[dict[str, Any], str], None]) -> Any:
    """Return a copy of a list in which `convert` has changed each object."""
    if not isinstance(value, list):
        return value
    _check_count(value, path)
    entries = [dict(entry) if isinstance(entry, Mapping) else entry for entry in value]
    for index, entry in enumerate(entries):
        if isinstance(entry, dict):
            convert(entry, f"{path}[{index}]")
    return entries


def _convert_text(entry: dict[str, Any], name: str, path: str, parse: Callable[[str], str]) -> bool:
    """Replace a field by its parsed value, and return whether the field holds text."""
    if not isinstance(entry.get(name), str):
        return False
    try:
        entry[name] = parse(entry[name])
    except UserInputError as error:
        raise invalid(f"{path}.{name}", str(error)) from None
    return True


def _normalize_recipient(current_names: set[str], entry: dict[str, Any], path: str) -> None:
    # The rules of nodes refer to recipients by name, so a name that is in use never changes its spelling.
    _convert_text(entry, "name", path, lambda name: name if name in current_names else normalize_name(name))
    if _convert_text(entry, "chain", path, parse_chain):
        _convert_text(entry, "address", path, partial(parse_address, chain=entry["chain"]))
    # A memo is compared byte for byte, so it is never respelled. The signed form leaves an empty one out.
    if entry.get("memo") == "":
        del entry["memo"]


def _normalize_token(entry: dict[str, Any], path: str) -> None:
    _convert_text(entry, "symbol", path, normalize_name)
    has_chain = _convert_text(entry, "chain", path, parse_chain)
    # A native coin has no contract, and a token on a Cosmos chain has a denomination instead of an address.
    if has_chain and entry.get("contract") and not entry["chain"].endswith("(Cosmos)"):
        _convert_text(entry, "contract", path, partial(parse_address, chain=entry["chain"]))


def _normalize_call(entry: dict[str, Any], path: str) -> None:
    _convert_text(entry, "contract", path, normalize_name)
    _convert_text(entry, "function", path, lambda text: " ".join(text.split()))
    for name, default in (("arguments", {}), ("payable", False), ("suffix", False)):
        if entry.get(name) is None:
            entry[name] = default


def _normalize_tier(symbols: Iterable[str], tier: dict[str, Any], path: str) -> None:
    people = tier.pop("outside_approvals", None)
    # The signed form omits a zero. No signature needs fewer holders than the minimum.
    if people is not None and (people != 0 or isinstance(people, bool)):
        tier["outside_approvals"] = people
        tier.setdefault("approvals", MIN_APPROVALS)
    if not isinstance(typed := tier.get("above"), Mapping):
        return
    _check_count(typed, f"{path}.above")
    tier["above"] = amounts = {}
    for symbol, amount in typed.items():
        with suppress(UserInputError):  # The strict parser names an unknown symbol.
            symbol = parse_symbol(symbol, symbols)
        if symbol in amounts:
            raise invalid(f"{path}.above", f"contains {symbol} twice")
        amounts[symbol] = amount
        _convert_text(amounts, symbol, f"{path}.above", _normalize_amount)


def _normalize_amount(text: str) -> str:
    return format_amount(parse_amount(text, MAX_DECIMALS), MAX_DECIMALS)
