"""The formats of single values ("Field formats" in ERC-7730).

Names, symbols and decimals of tokens come only from the reader's own `Directory`. A value that does not suit
its format is displayed raw.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from chains import evm_networks
from chains.addresses import evm_checksum_address
from chains.amounts import MAX_DECIMALS, format_decimal
from chains.confusables import is_visible
from chains.dates import format_unix_seconds
from chains.decoders.effects import FOREVER, DecodeError
from chains.decoders.eip712 import ChecksumAddress, Value
from chains.erc7730.descriptor import Descriptor

# This stands for the address of a sender who is not known.
SENDER = "Sender"
# This stands for the sender or the value of a nested call if the descriptor does not determine it.
UNKNOWN = "unknown (the descriptor does not say)"
MAX_TEXT = 200
_ADDRESS_SIZE = 20
_HEX, _DECIMAL = re.compile(r"0x[0-9a-fA-F]{1,64}"), re.compile(r"-?[0-9]{1,78}")
# A descriptor may replace an amount by a word such as "Unlimited" only from here on. Some tokens count in 96
# bits, so this is their largest allowance.
_HUGE_AMOUNT = 2**96 - 1
_SI_PREFIXES = ("", "k", "M", "G", "T", "P", "E")


class Directory(Protocol):
    """What the reader trusts about addresses. `chain_id` is None if the signed data names no chain."""

    def find_name(self, chain_id: int | None, address: str) -> str | None:
        """Return the name of an address."""

    def find_token(self, chain_id: int | None, address: str) -> tuple[str, int] | None:
        """Return the symbol and decimals of a token, or of a chain's coin for the address ""."""

    def find_descriptors(self, chain_id: int | None, address: str) -> Sequence[Descriptor]:
        """Return the descriptors that people have assigned to a contract."""


@dataclass(frozen=True)
class FormatContext:
    """What a format needs besides its value.

    `parameter` returns the value of a parameter, which may be a constant or a path, or None if it is not set.
    `sender` is None if it is unknown.
    """

    directory: Directory
    chain_id: int | None
    sender: str | None
    parameter: Callable[[str], Value]


def format_value(format: str, value: Value, context: FormatContext) -> str:
    """Format one value that is neither an array nor a struct. Raises `DecodeError` for a bad parameter."""
    if format in _ADDRESS_FORMATS and (address := to_address(value)):
        return _ADDRESS_FORMATS[format](address, context)
    number = to_integer(value)
    if format in _INTEGER_FORMATS and number is not None and (number >= 0 or format in _SIGNED_FORMATS):
        return _INTEGER_FORMATS[format](number, context)
    return _format_enum(value, context) if format == "enum" else format_raw(value)


def format_raw(value: Value) -> str:
    """Format a value completely, on one line."""
    if isinstance(value, bytes):
        return f"0x{value.hex()}"
    return str(value).lower() if isinstance(value, bool) else _escape(str(value))


def descriptor_text(text: Value) -> str:
    """Return a descriptor's own text as one short line. Raises `DecodeError` if it is not a string."""
    if not isinstance(text, str):
        raise DecodeError("a label or message in the descriptor is not a string")
    return _escape(text[:MAX_TEXT]) + "..." * (len(text) > MAX_TEXT)


def _escape(text: str) -> str:
    return "".join(each if is_visible(each) else each.encode("unicode_escape").decode() for each in text)


def to_integer(value: Value) -> int | None:
    """Return an integer, at most 32 bytes or a numeric string as an integer, and anything else as None."""
    if isinstance(value, bytes):
        return int.from_bytes(value) if 0 < len(value) <= 32 else None
    if isinstance(value, str):
        return int(value, 16) if _HEX.fullmatch(value) else int(value) if _DECIMAL.fullmatch(value) else None
    return int(value) if isinstance(value, int) else None


def to_address(value: Value) -> ChecksumAddress | None:
    """Return the address that a value holds, also as 20 bytes or as a word with leading zeros, or None."""
    if isinstance(value, str):
        is_address = len(value) == 2 + 2 * _ADDRESS_SIZE and value.startswith("0x")
    else:
        is_address = type(value) is int or (isinstance(value, bytes) and len(value) in (_ADDRESS_SIZE, 32))
    number = to_integer(value) if is_address else None
    if number is None or number >> 8 * _ADDRESS_SIZE:
        return None
    return ChecksumAddress(evm_checksum_address(number.to_bytes(_ADDRESS_SIZE)))


def is_among(value: Value, candidates: Value) -> bool:
    """Return whether a value equals a descriptor's constant, or one of a list of constants."""
    number, text = to_integer(value), format_raw(value)
    return any(
        text == format_raw(each) or (number is not None and number == to_integer(each))
        for each in (candidates if isinstance(candidates, list) else [candidates])
        if isinstance(each, str | int)
    )


def _format_address(address: str, context: FormatContext) -> str:
    """Format an address in full, with its name if the directory has one."""
    # The placeholder is named too, because only the descriptor claims that it means the sender.
    if is_among(address, context.parameter("senderAddress")):
        return f"{SENDER}{f' {context.sender}' if context.sender else ''} (given as {address})"
    name = context.directory.find_name(context.chain_id, address)
    if not name and (token := context.directory.find_token(context.chain_id, address)):
        name = token[0]
    return f"{name} ({address})" if name else address


def find_chain(context: FormatContext) -> int | None:
    """Return the chain that a field names, or else that of its container."""
    chain_id = context.parameter("chainId")
    return context.chain_id if chain_id is None else to_integer(chain_id)


def _format_ticker(address: str, context: FormatContext) -> str:
    token = context.directory.find_token(find_chain(context), address)
    return token[0] if token else address


def _find_coin(chain_id: int | None, directory: Directory) -> tuple[str, int]:
    network = evm_networks.NETWORKS.get(evm_networks.evm_chain(chain_id))
    named = None if network and network.is_fixed else directory.find_token(chain_id, "")
    return named or (network.symbol if network else "native coins", evm_networks.COIN_DECIMALS)


def _decimal(amount: int, decimals: int) -> str:
    return "-" * (amount < 0) + format_decimal(abs(amount), decimals).replace(",", "")


def _format_coins(amount: int, context: FormatContext) -> str:
    symbol, decimals = _find_coin(context.chain_id, context.directory)
    return f"{_decimal(amount, decimals)} {symbol}"


def _format_tokens(amount: int, context: FormatContext) -> str:
    address, chain_id = to_address(context.parameter("token")), find_chain(context)
    token = context.directory.find_token(chain_id, address) if address else None
    if token is None and address and is_among(address, context.parameter("nativeCurrencyAddress")):
        token = _find_coin(chain_id, context.directory)
    unknown = f"token {address}" if address else "an unknown token"
    threshold = to_integer(context.parameter("threshold"))
    if threshold is not None and amount >= max(threshold, _HUGE_AMOUNT):
        message = descriptor_text(context.parameter("message") or "Unlimited")
        # A message with a number in it would pass for the amount.
        if not any(map(str.isnumeric, message)):
            return f"{message} {token[0] if token else f'({unknown})'}"
    return f"{_decimal(amount, token[1])} {token[0]}" if token else f"{amount} base units of {unknown}"


def _format_nft(number: int, context: FormatContext) -> str:
    collection = to_address(context.parameter("collection"))
    return f"NFT {number} of collection {_format_address(collection, context)}" if collection else str(number)


def _format_date(number: int, context: FormatContext) -> str:
    if context.parameter("encoding") == "blockheight":
        return f"block {number}"
    return f"{format_unix_seconds(number)}Z" if number < FOREVER else f"after the year 9999 ({number})"


def _format_duration(seconds: int, _: FormatContext) -> str:
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}"


def _format_unit(number: int, context: FormatContext) -> str:
    decimals = to_integer(context.parameter("decimals") or 0)
    if decimals is None or not 0 <= decimals <= MAX_DECIMALS:
        raise DecodeError(f"the decimals of a unit must be 0 to {MAX_DECIMALS}")
    step = 0
    if context.parameter("prefix") is True:
        step = min((len(str(abs(number) // 10**decimals)) - 1) // 3, len(_SI_PREFIXES) - 1)
    base = descriptor_text(context.parameter("base") or "")
    # A space keeps a unit that starts with a digit from extending the number.
    separator = " " * (base[:1].isnumeric() or base[:1] in (".", ","))
    return f"{_decimal(number, decimals + 3 * step)}{_SI_PREFIXES[step]}{separator}{base}".rstrip()


def _format_chain(chain_id: int, _: FormatContext) -> str:
    return evm_networks.display_name(evm_networks.evm_chain(chain_id))


def _format_enum(value: Value, context: FormatContext) -> str:
    names = context.parameter("$ref")
    if not isinstance(names, dict):
        raise DecodeError("an enum in the descriptor does not refer to an object")
    keys = format_raw(value), str(value), str(to_integer(value))
    return next((descriptor_text(names[key]) for key in keys if key in names), keys[0])


_ADDRESS_FORMATS: Mapping[str, Callable[[str, FormatContext], str]] = {
    "addressName": _format_address,
    "interoperableAddressName": _format_address,
    "tokenTicker": _format_ticker,
}
_INTEGER_FORMATS: Mapping[str, Callable[[int, FormatContext], str]] = {
    "amount": _format_coins,
    "tokenAmount": _format_tokens,
    "nftName": _format_nft,
    "date": _format_date,
    "duration": _format_duration,
    "unit": _format_unit,
    "chainId": _format_chain,
}
_SIGNED_FORMATS = ("amount", "tokenAmount", "unit")
