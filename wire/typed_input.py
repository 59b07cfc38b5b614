"""Parsers for chains, addresses, amounts, symbols and names as people type and paste them.

Each function accepts every spelling that can mean only one thing, and returns the one spelling that signed
objects use. Anything else raises `UserInputError`. Signed objects and JSON-RPC are never parsed with this
module, because they must have exactly one meaning to every program that reads them.
"""

import re
import unicodedata
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import parse_qsl

from chains.address_validation import ADDRESS_VALIDATORS
from chains.addresses import evm_checksum_address
from chains.confusables import is_blank, is_spelling_joiner
from chains.evm_networks import KNOWN_CHAINS, NETWORKS, TEST_NETWORKS, display_name, evm_chain, evm_chain_id
from chains.ibc_addresses import is_cosmos_recipient
from wire.codec.canonical_json import MAX_SAFE_INTEGER
from wire.codec.fields import WireError
from wire.signing import transfer_request
from wire.user_input import UserInputError, check_length, normalize

_BITCOIN, _BITCOIN_TEST = "Bitcoin", "Bitcoin's test networks"
_COSMOS_SUFFIX = " (Cosmos)"
# These prefixes name a chain (ERC-3770). Safe puts them before every address that it copies.
_ADDRESS_PREFIXES = {
    **{prefix: chain for chain, network in NETWORKS.items() for prefix in network.prefixes},
    "solana": "Solana",
    "tron": "Tron",
}
# These are the names that exchanges and wallets use besides the display names.
_CHAIN_ALIASES = {
    **{chain: network.aliases for chain, network in NETWORKS.items()},
    _BITCOIN: ("BTC", "Bitcoin Mainnet"),
    _BITCOIN_TEST: ("Bitcoin Testnet", "Bitcoin Testnet4", "Bitcoin Signet", "Bitcoin Regtest"),
    "Solana": ("SOL",),
    "Tron": ("TRX",),
}
_EVM_CHAIN_ID = re.compile(r"(?:chain ?(?:id)?:? ?|eip155:)?(?:0x([0-9a-f]{1,16})|([0-9]{1,19}))")
_COSMOS_CHAIN_ID = re.compile(r"([a-z0-9][a-z0-9_.-]{0,49}) ?\(cosmos\)", re.IGNORECASE | re.ASCII)
# An ERC-681 link has a target, and optionally a chain id, a function and parameters.
_EVM_LINK = re.compile(r"(?:pay-)?([^@/?]*)(?:@([0-9]{1,19}))?(?:/([^?]*))?(?:\?(.*))?")
_LINK_NUMBER = re.compile(r"\+?([0-9]{1,78}(?:\.[0-9]{1,78})?)(?:[eE]\+?([0-9]{1,2}))?")
# BIP 21 and Solana Pay define these parameters as captions, which have no effect on the payment.
_LINK_CAPTIONS = frozenset({"label", "message"})
_OPTIONAL_PARAMETER = re.compile(r"(?!req-)[a-z0-9_.~-]+")
_SPACES = re.compile(r"[ \u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]+")
_NAME_PUNCTUATION = str.maketrans("\u2018\u2019\u02bc\u2010\u2011\u2012\u2013\u2014", "'''-----")
_NUMBER_PUNCTUATION = str.maketrans("\u2019\uff0e\uff0c", "'.,")
# This invisible character displays the digits after it in reverse order.
_RIGHT_TO_LEFT_OVERRIDE = "\u202e"
_EXPONENT = re.compile(r"[0-9]+(?:[.,][0-9]+)?e[+-]?[0-9]+", re.IGNORECASE)
# Sentences, e-mails and spreadsheets put these characters around an address.
_AROUND_ADDRESS = "\"'`<>()[].,;\u2018\u2019\u201c\u201d"
# The largest amount of 256 bits has 78 digits.
_MAX_AMOUNT_DIGITS = 78


@dataclass(frozen=True)
class PaymentLink:
    """A pasted recipient, with what its payment link asks for.

    `token` is a token's contract, "" for the chain's coin, or None if the link names no asset. `amount` is in
    base units, or None if the link names no amount.
    """

    address: str
    token: str | None = None
    amount: int | None = None


def remove_invisible(text: str) -> str:
    """Return the text without characters that display nothing, such as zero-width spaces."""
    return "".join(each for each in text if unicodedata.category(each) != "Cf" and not is_blank(each))


def normalize_text(text: str) -> str:
    """Return the text in Unicode NFC, with one ASCII space for each run of spaces of any kind."""
    return _SPACES.sub(" ", normalize("NFC", text))


def normalize_name(text: str) -> str:
    """Return a name in any script as an address book stores it. A blank name becomes "".

    The result is in NFC, has single spaces, and has the plain apostrophes and hyphens that phones and word
    processors replace. Its only invisible characters are the joiners that Persian and Indic spelling needs.
    """
    visible = "".join(
        character if is_spelling_joiner(text, position) else remove_invisible(character)
        for position, character in enumerate(check_length(text))
    )
    name = normalize_text(" ".join(visible.split())).translate(_NAME_PUNCTUATION)
    if any(unicodedata.category(character) in ("Cc", "Cs") for character in name):
        raise UserInputError("contains a control character; type it again")
    return name


def parse_symbol(text: str, known: Iterable[str]) -> str:
    """Return the symbol in `known` that the text names in any letter case."""
    typed, symbols = normalize_name(text), list(dict.fromkeys(known))
    if typed in symbols:
        return typed
    matches = [symbol for symbol in symbols if symbol.casefold() == typed.casefold()]
    if len(matches) > 1:
        raise UserInputError(f"could be {' or '.join(sorted(matches))}; use the exact letter case")
    if not matches:
        choices = f"one of {', '.join(sorted(symbols, key=str.casefold))}" if symbols else "a known asset"
        raise UserInputError(f"must be {choices}; add other assets to the vault's address book")
    return matches[0]


def _name_key(name: str) -> str:
    return re.sub(r"[ _'-]", "", name.casefold())


_CHAINS_BY_NAME = {
    _name_key(name): chain
    for name, chain in (
        *((display_name(chain), chain) for chain in (*KNOWN_CHAINS, *ADDRESS_VALIDATORS)),
        *((name, chain) for chain, name in TEST_NETWORKS.items()),
        *((name, chain) for chain, names in _CHAIN_ALIASES.items() for name in names),
        *_ADDRESS_PREFIXES.items(),
    )
}


def parse_chain(text: str) -> str:
    """Return the chain with this name or EVM chain id as effects spell it, such as "chain 1" or "Bitcoin"."""
    typed = normalize_name(text)
    if chain := _CHAINS_BY_NAME.get(_name_key(typed)):
        return chain
    if cosmos := _COSMOS_CHAIN_ID.fullmatch(typed):
        return cosmos[1] + _COSMOS_SUFFIX
    if evm := _EVM_CHAIN_ID.fullmatch(typed.lower()):
        chain_id = int(evm[1], 16) if evm[1] else int(evm[2])
        if not 0 < chain_id <= MAX_SAFE_INTEGER:
            raise UserInputError(f"is not a chain id, which is between 1 and {MAX_SAFE_INTEGER}")
        return evm_chain(chain_id)
    raise UserInputError(
        "is not a known network; enter a name such as Ethereum, Bitcoin or Solana, the id of an EVM chain "
        "such as 137, or a Cosmos chain as in “cosmoshub-4 (Cosmos)”"
    )


def chain_name(chain: str) -> str:
    """Return the name of a chain for people, which `parse_chain` accepts. Test networks have names too."""
    return TEST_NETWORKS.get(chain) or display_name(chain)


def parse_address(text: str, chain: str) -> str:
    """Return an address on `chain` as effects spell it.

    A payment link is accepted if it names only the recipient and this chain. A caller that can honour a
    link's amount and token uses `parse_payment_link`.
    """
    link = parse_payment_link(text, chain)
    if link.token is not None or link.amount is not None:
        raise UserInputError(
            "is a payment link with an amount or a token, which cannot be used here; enter only the "
            f"recipient's address, {link.address}"
        )
    return link.address


def parse_payment_link(text: str, chain: str) -> PaymentLink:
    """Parse an address on `chain`, or a payment link for that chain (ERC-681, BIP 21)."""
    words = remove_invisible(check_length(text)).split()
    link = _parse_link("".join(words).strip(_AROUND_ADDRESS), chain)
    # A Solana address has no checksum, so with a neighbouring character it can become another valid address.
    for word in words if chain == "Solana" else ():
        if _spelling_on(chain, word.rpartition(":")[2].strip(_AROUND_ADDRESS)) not in ("", link.address):
            raise UserInputError("has other text beside the address; enter the address alone, on one line")
    return link


def _parse_link(text: str, chain: str) -> PaymentLink:
    scheme, has_scheme, rest = text.partition(":")
    if not has_scheme:
        return PaymentLink(_parse_plain_address(text, chain))
    scheme, rest = scheme.lower(), rest.removeprefix("//")
    if scheme == "ethereum":
        return _parse_evm_link(rest, chain)
    if scheme == "bitcoin":
        _check_chain(_BITCOIN_TEST if chain == _BITCOIN_TEST else _BITCOIN, chain)
    elif scheme in _ADDRESS_PREFIXES:
        _check_chain(_ADDRESS_PREFIXES[scheme], chain)
    else:
        raise UserInputError("has an unknown prefix; check its network, and enter the address alone")
    address, _, query = rest.partition("?")
    is_bip21 = scheme == "bitcoin"
    parameters = _parse_link_parameters(query, ("amount",) if is_bip21 else (), is_bip21=is_bip21)
    address = _parse_plain_address(address, chain)
    if "amount" in parameters:
        return PaymentLink(address, "", _parse_link_amount(parameters["amount"], 8))
    return PaymentLink(address)


def _check_chain(named: str, chosen: str) -> None:
    if named != chosen:
        raise UserInputError(
            f"is marked as an address on {chain_name(named)}, but the network is {chain_name(chosen)}"
        )


def _parse_evm_link(text: str, chain: str) -> PaymentLink:
    link = _EVM_LINK.fullmatch(text)
    if link is None:
        raise UserInputError("is not a valid payment link; enter only the recipient's address")
    # A link without a chain id is valid on every EVM chain.
    unnamed = chain if evm_chain_id(chain) else "chain 1"
    _check_chain(evm_chain(int(link[2])) if link[2] else unnamed, chain)
    target = _parse_plain_address(link[1], chain)
    if not link[3]:
        value = _parse_link_parameters(link[4] or "", ("value",)).get("value")
        return PaymentLink(target) if value is None else PaymentLink(target, "", _parse_link_amount(value, 0))
    if link[3] != "transfer":
        raise UserInputError("is a link that calls a contract; ask the recipient for a plain address")
    # In a link that pays a token, the target is the token's contract and not the recipient.
    parameters = _parse_link_parameters(link[4] or "", ("address", "uint256"))
    if "address" not in parameters:
        raise UserInputError("is a payment link without a recipient; ask the recipient for a plain address")
    amount = _parse_link_amount(parameters["uint256"], 0) if "uint256" in parameters else None
    return PaymentLink(_parse_plain_address(parameters["address"], chain), target, amount)


def _parse_link_parameters(
    query: str, supported: tuple[str, ...], *, is_bip21: bool = False
) -> dict[str, str]:
    parameters: dict[str, str] = {}
    for typed_name, value in parse_qsl(query.replace("+", "%2B"), keep_blank_values=True):
        name = typed_name.lower()
        # BIP 21 marks the parameters that a wallet must understand. "amp;amount" is an amount from HTML.
        if is_bip21 and name not in supported and _OPTIONAL_PARAMETER.fullmatch(name):
            continue
        if name in parameters or name not in (*supported, *_LINK_CAPTIONS):
            problem = "repeated" if name in parameters else "unsupported"
            raise UserInputError(
                f"is a payment link with the {problem} parameter {name[:20]!a}; check what the link asks "
                "for, and enter only the recipient's address"
            )
        parameters[name] = value
    return parameters


def _parse_link_amount(text: str, decimals: int) -> int:
    """Return a link's amount in base units. ERC-681 allows an exponent, as in 2.014e18."""
    problem = UserInputError("is a payment link with an invalid amount; enter only the recipient's address")
    number = _LINK_NUMBER.fullmatch(text)
    if number is None:
        raise problem
    try:
        return transfer_request.parse_amount(number[1], decimals + int(number[2] or 0), "amount")
    except WireError:
        raise problem from None


def _parse_plain_address(text: str, chain: str) -> str:
    if evm_chain_id(chain) is not None:
        if text.lower().endswith(".eth"):
            raise UserInputError("is an ENS name, which is not looked up; enter the address itself")
        try:
            account = transfer_request.parse_address(re.sub("^0X", "0x", text), "address")
        except WireError as error:
            raise UserInputError(_other_chain_problem(text, chain) or error.message) from None
        return evm_checksum_address(account)
    if address := _spelling_on(chain, text):
        return address
    raise UserInputError(
        _other_chain_problem(text, chain) or f"is not a valid address on {chain}; copy it again"
    )


def _spelling_on(chain: str, text: str) -> str:
    """Return the valid spelling of an address on a chain that is not an EVM chain, or "" if there is none."""
    # The length is checked first, because Base58 takes quadratic time.
    if len(text) > 100 or not text.isascii():
        return ""
    if ADDRESS_VALIDATORS.get(chain, is_cosmos_recipient)(text):
        return text
    # QR codes have Bech32 in upper case. Solana addresses have no checksum, so their case is never changed.
    is_valid = (
        text.isupper()
        and chain != "Solana"
        and ADDRESS_VALIDATORS.get(chain, is_cosmos_recipient)(text.lower())
    )
    return text.lower() if is_valid else ""


def _other_chain_problem(text: str, chain: str) -> str:
    """Return the message for an address that belongs to another kind of chain, or ""."""
    if evm_chain_id(chain) is None and re.fullmatch("0x[0-9a-fA-F]{40}", text):
        return f"is an address on an EVM chain, but the network is {chain}"
    for other in ADDRESS_VALIDATORS:
        if other != chain and _spelling_on(other, text):
            return f"is an address on {other}, but the network is {chain_name(chain)}"
    return ""


def parse_amount(text: str, decimals: int, decimal_mark: str = "") -> int:
    """Return an amount such as "0.50", "1,250.50" or "1 250,50" in base units. Nothing is ever rounded.

    `decimal_mark` is "." or "," if the decimal separator is known. Otherwise "1.250" has a decimal point, and
    "1,250" is refused, because it means different amounts in different countries.
    """
    readings = amount_readings(check_length(text))
    if has_exponent(text):
        raise UserInputError("has an exponent, so it may be rounded; write out all of its digits")
    if not readings:
        raise UserInputError("must be a number without a sign or a currency, such as 1250.50")
    if decimal_mark and decimal_mark not in readings:
        raise UserInputError(f"does not use the decimal {'point' if decimal_mark == '.' else 'comma'}")
    if not decimal_mark and len(readings) > 1 and "," in clean_number(text):
        raise UserInputError(f"is ambiguous; write either {readings['.']} or {readings[',']}")
    number = readings[decimal_mark or next(iter(readings))]
    if max(map(len, number.split("."))) > _MAX_AMOUNT_DIGITS:
        raise UserInputError("has too many digits")
    try:
        return transfer_request.parse_amount(number, decimals, "amount")
    except WireError as error:
        raise UserInputError(error.message) from None


def has_exponent(text: str) -> bool:
    """Return whether the text is a number in scientific notation, which spreadsheets use when they round."""
    return bool(_EXPONENT.fullmatch(clean_number(text)))


def amount_readings(text: str) -> dict[str, str]:
    """Return the plain decimal number that the text means with each decimal separator that fits it."""
    cleaned = clean_number(text)
    return {mark: number for mark in ".," if (number := _read_number(cleaned, mark))}


def clean_number(text: str) -> str:
    """Return the text with ASCII digits and separators, or "" if it would look like another number.

    Tabs and line breaks remain, because they separate the cells of a spreadsheet and never group digits.
    """
    # Among the digits of another script, the Arabic zero passes for a decimal point.
    zeros = {ord(character) - int(character) for character in text if character.isdecimal()}
    if len(zeros) > 1 or _RIGHT_TO_LEFT_OVERRIDE in text:
        return ""
    spaced = normalize_text(remove_invisible(text)).strip().translate(_NUMBER_PUNCTUATION)
    return "".join(str(unicodedata.decimal(character, character)) for character in spaced)


def _read_number(text: str, mark: str) -> str | None:
    whole, has_mark, fraction = text.partition(mark)
    separators = " '" + ("," if mark == "." else ".")
    grouped = rf"[1-9][0-9]{{0,2}}([{separators}])[0-9]{{3}}(?:\1[0-9]{{3}})*"
    if not text or not re.fullmatch(f"[0-9]*|{grouped}", whole):
        return None
    if has_mark and not re.fullmatch("[0-9]+", fraction):
        return None
    return (re.sub("[^0-9]", "", whole).lstrip("0") or "0") + (f".{fraction}" if has_mark else "")
