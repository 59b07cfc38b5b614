"""The `decode` command: shows what a transaction in a file does, offline and without a node's state."""

import json
import sys
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from chains.address_validation import ADDRESS_VALIDATORS
from chains.amounts import MAX_DECIMALS
from chains.confusables import is_visible
from chains.decoders.effects import (
    NETWORK,
    UNLIMITED,
    AllowanceEffect,
    ContractCallEffect,
    DecodeError,
    Effect,
    PaymentEffect,
)
from chains.erc7730.rendering import Description, Field
from chains.evm_networks import evm_chain, labelled_name
from signers.errors import NodeError
from signers.input_files import read_file
from signers.offline.decoding import MAX_BYTES, DecodedFile, decode_file
from signers.offline.directory import GivenDirectory, load_descriptor
from wire.policy.address_book import AddressBook
from wire.summaries.effects import describe_effect, effect_warnings, format_amount, summarize_effects
from wire.summaries.facts import NO_PROOF
from wire.typed_input import parse_address
from wire.user_input import UserInputError

_UNUSED = "No descriptor is made for this contract, chain and function or message type."
_MAX_SYMBOL = 32


def _parse_evm_address(text: str, name: str) -> str:
    try:
        return parse_address(text, "chain 1")
    except UserInputError as error:
        raise click.BadParameter(f"{name} {error}") from None


def _parse_tokens(_: click.Context, __: click.Parameter, texts: Iterable[str]) -> dict[str, tuple[str, int]]:
    tokens: dict[str, tuple[str, int]] = {}
    for text in texts:
        address, symbol, decimals = (*map(str.strip, text.split(":", 2)), "", "")[:3]
        is_number = decimals.isascii() and decimals.isdecimal() and len(decimals) <= 2
        if not (0 < len(symbol) <= _MAX_SYMBOL and all(map(is_visible, symbol)) and is_number):
            raise click.BadParameter(
                f"{text!r} must be ADDRESS:SYMBOL:DECIMALS, such as 0xA0b8...eB48:USDC:6"
            )
        if int(decimals) > MAX_DECIMALS:
            raise click.BadParameter(f"{symbol} must have at most {MAX_DECIMALS} decimals")
        if not any(ADDRESS_VALIDATORS[chain](address) for chain in ("Solana", "Tron")):
            address = _parse_evm_address(address, f"the address of {symbol}")
        if tokens.setdefault(address, (symbol, int(decimals))) != (symbol, int(decimals)):
            raise click.BadParameter(f"{address} is given twice, with different symbols or decimals")
    return tokens


@click.command()
@click.argument(
    "file",
    type=click.Path(path_type=Path, dir_okay=False, allow_dash=True),
    help='The file to decode, or "-" for standard input.',
)
@click.option(
    "--descriptor",
    "descriptors",
    multiple=True,
    type=click.Path(path_type=Path, dir_okay=False),
    help="An ERC-7730 descriptor or a JSON ABI of a contract that is called. It can be repeated.",
)
@click.option(
    "--token",
    "tokens",
    multiple=True,
    metavar="ADDRESS:SYMBOL:DECIMALS",
    callback=_parse_tokens,
    help="A token whose amounts are shown with this symbol. It can be repeated.",
)
@click.option(
    "--from",
    "sender",
    metavar="ADDRESS",
    callback=lambda _, __, text: None if text is None else _parse_evm_address(text, "the address"),
    help="The EVM account that is to sign. A signed transaction shows it by itself.",
)
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def decode(
    file: Path,
    descriptors: tuple[Path, ...],
    tokens: dict[str, tuple[str, int]],
    sender: str | None,
    as_json: bool,
) -> None:
    """Show what a transaction in a file does, offline.

    FILE has up to 1 MiB: a transaction of an EVM chain (signed or not), Solana, Tron or Cosmos in hex or
    Base64, a PSBT, or EIP-712 typed data. The command needs no node, and never uses the network. It has no
    keys, so it lists a PSBT's change like any other output. A file that a descriptor includes must be at its
    relative path, or beside the descriptor.

    The JSON output has `type`, `effects`, `warnings`, `details`, `intent` and `fields`. Each field has a
    `label` and a `value`, which is an object for a nested call. A descriptor adds `owner`, `function` and
    `arguments`, and where they apply `interpolatedIntent`, `trailingBytes`, `problem` and `chainId`.
    """
    directory = GivenDirectory([load_descriptor(path) for path in descriptors], tokens)
    is_stdin = str(file) == "-"
    data = sys.stdin.buffer.read(MAX_BYTES + 1) if is_stdin else read_file(file, MAX_BYTES)
    try:
        decoded = decode_file(data, directory, sender)
    except DecodeError as error:
        raise NodeError(
            "undecodable", f"cannot decode {'the input' if is_stdin else file.name}: {error}"
        ) from None
    transfers = [each for each in decoded.effects if isinstance(each, PaymentEffect | AllowanceEffect)]
    book = directory.address_book(list({each.asset.chain for each in transfers}))
    warnings = effect_warnings(decoded.effects)
    if decoded.description:
        warnings += [NO_PROOF]
    elif descriptors:
        warnings += [_UNUSED]
    if as_json:
        click.echo(json.dumps(_serialize(decoded, book, warnings), indent=2))
    else:
        click.echo("\n".join(_lines(decoded, book, warnings)))


def _lines(decoded: DecodedFile, book: AddressBook, warnings: list[str]) -> Iterator[str]:
    """Yield the text output. What the built-in decoders know comes before anything from a descriptor."""
    yield decoded.kind
    yield from (f"  {sentence}" for sentence in _describe_effects(decoded, book))
    yield from (f"  {label}: {value}" for label, value in decoded.facts)
    if decoded.description:
        yield ""
        yield from _description_lines(decoded.description, "")
    if warnings:
        yield ""
    yield from (f"Warning: {warning}" for warning in warnings)


def _describe_effects(decoded: DecodedFile, book: AddressBook) -> Iterator[str]:
    """Yield a sentence for each effect. The description is that of the outer call, which has no `via`."""
    fits = decoded.description is not None and not decoded.description.problem
    for effect in decoded.effects:
        is_outer = isinstance(effect, ContractCallEffect) and not effect.via
        yield describe_effect(effect, book, is_described=fits and is_outer)


def _description_lines(description: Description, indent: str) -> Iterator[str]:
    owner = f" ({description.owner})" if description.owner else ""
    yield f"{indent}Description{owner}: {description.intent}"
    if description.chain_id is not None:
        yield f"{indent}  Network: {labelled_name(evm_chain(description.chain_id))}"
    if description.problem:
        yield f"{indent}  The descriptor does not fit: {description.problem}."
    if description.sentence:
        yield f"{indent}  {description.sentence}"
    for field in description.fields if description.fields != description.arguments else ():
        yield f"{indent}  {field.label}:{'' if field.call else f' {field.value}'}"
        if field.call:
            yield from _description_lines(field.call, f"{indent}    ")
    if description.trailing:
        yield f"{indent}  The call has extra bytes after its arguments: 0x{description.trailing.hex()}"
    yield f"{indent}All arguments of {description.function}:"
    yield from (f"{indent}  {argument.label}: {argument.value}" for argument in description.arguments)


def _serialize(decoded: DecodedFile, book: AddressBook, warnings: list[str]) -> dict[str, Any]:
    """Return the JSON output. Without a descriptor, the intent and the fields are the built-in decoders'."""
    known = {
        "type": decoded.kind,
        "effects": list(_describe_effects(decoded, book)),
        "details": [{"label": label, "value": value} for label, value in decoded.facts],
        "warnings": warnings,
    }
    if decoded.description:
        return known | _serialize_description(decoded.description)
    fields = [field for effect in decoded.effects for field in _effect_fields(effect, book)]
    fields += [Field("Effect", describe_effect(each, book)) for each in decoded.effects if _has_more(each)]
    return known | {"intent": summarize_effects([decoded.effects], book), "fields": _serialize_fields(fields)}


def _serialize_description(description: Description) -> dict[str, Any]:
    optional = {"interpolatedIntent": description.sentence, "problem": description.problem}
    optional["trailingBytes"] = f"0x{description.trailing.hex()}" if description.trailing else ""
    return {
        "intent": description.intent,
        **{name: value for name, value in optional.items() if value},
        **({} if description.chain_id is None else {"chainId": description.chain_id}),
        "owner": description.owner,
        "fields": _serialize_fields(description.fields),
        "function": description.function,
        "arguments": _serialize_fields(description.arguments),
    }


def _serialize_fields(fields: Iterable[Field]) -> list[dict[str, Any]]:
    return [
        {"label": field.label, "value": _serialize_description(field.call) if field.call else field.value}
        for field in fields
    ]


def _effect_fields(effect: Effect, book: AddressBook) -> list[Field]:
    """Return an effect's amount and recipient, in the released form that programs read."""
    if not isinstance(effect, PaymentEffect | AllowanceEffect):
        return [Field("Effect", describe_effect(effect, book))]
    token, asset = book.symbol_and_decimals(effect.asset), effect.asset
    if asset.number is None and effect.amount in (None, UNLIMITED):
        amount = f"Unlimited {token[0] if token else f'(token {asset.contract})'}"
    else:
        unit = replace(asset, decimals=None, unsure=False) if asset.contract and not token else asset
        number, _, name = format_amount(unit, effect.amount, book).partition(" ")
        amount = f"{number.replace(',', '')} {name}"
    if isinstance(effect, AllowanceEffect):
        return [Field("Allowance", amount), Field("Spender", effect.spender)]
    if effect.to == NETWORK:
        return [Field("Maximum fee", amount)]
    return [Field("Amount", amount), Field("To", effect.to)]


def _has_more(effect: Effect) -> bool:
    """Return whether an effect has facts besides its amount and recipient, such as a payer or an expiry."""
    if isinstance(effect, PaymentEffect):
        return effect.asset.unsure or effect != PaymentEffect(effect.asset, effect.amount, effect.to)
    return isinstance(effect, AllowanceEffect)
