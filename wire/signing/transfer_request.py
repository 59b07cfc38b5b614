"""The validator of EVM transfers, which the REST API, JSON-RPC, the web console and the nodes share."""

import re
from dataclasses import dataclass
from typing import NamedTuple

from chains import evm_networks
from chains.addresses import evm_checksum_address
from chains.amounts import format_decimal
from mpc.message_hash import hash_message
from wire.codec.canonical_json import MAX_SAFE_INTEGER, Json
from wire.codec.client_fields import ClientFields, read_external_id
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook, NamedToken

COIN_DECIMALS = evm_networks.COIN_DECIMALS
MAX_UINT256 = 2**256 - 1
_ADDRESS = re.compile(r"0x[0-9a-fA-F]{40}")
_DECIMAL = re.compile(r"([0-9]{1,78})(?:\.([0-9]{1,78}))?")
_ERC20_TRANSFER = hash_message("keccak256", b"transfer(address,uint256)")[:4]
_WORD, _ADDRESS_SIZE = 32, 20


class EvmCall(NamedTuple):
    """What a transaction does, without its nonce and fees. An empty `to` creates a contract."""

    to: bytes
    value: int
    data: bytes


@dataclass(frozen=True)
class FeeChoice:
    """The gas limit and the prices in wei that a caller named. None leaves a value to the coordinator."""

    gas: int | None = None
    max_fee_per_gas: int | None = None
    max_priority_fee_per_gas: int | None = None


@dataclass(frozen=True)
class TransferRequest:
    """The validated body of POST /v2/vaults/{id}/transfers. `nonce` is None if the coordinator chooses it."""

    chain_id: int
    sender: bytes
    call: EvmCall
    external_id: str
    description: str
    target_group_id: str
    nonce: int | None
    fees: FeeChoice
    is_gas: bool = False

    @classmethod
    def parse(cls, body: Json, book: AddressBook) -> TransferRequest:
        """Parse a request body, and look up its asset in `book`. Raises `WireError`."""
        fields = ClientFields(body, "")

        def optional_text(name: str) -> str:
            return fields.text(name, empty=True) if fields.has(name) else ""

        def optional_price(name: str) -> int | None:
            return parse_amount(fields.text(name), 0, name) if fields.has(name) else None

        chain_id = fields.integer("chain_id", low=1)
        sender, recipient = (parse_address(fields.text(name), name) for name in ("from", "to"))
        asset = find_asset(book, chain_id, fields.text("asset"), "asset")
        amount = fields.take("amount")
        if not isinstance(amount, str):
            raise WireError("amount", 'must be a decimal number in quotes, such as "12.5"')
        request = cls(
            chain_id=chain_id,
            sender=sender,
            call=build_transfer_call(asset, recipient, parse_amount(amount, asset.decimals, "amount")),
            external_id=read_external_id(fields),
            description=optional_text("description"),
            target_group_id=optional_text("target_group_id"),
            nonce=fields.integer("nonce") if fields.has("nonce") else None,
            fees=FeeChoice(
                fields.integer("gas", low=1, high=MAX_SAFE_INTEGER) if fields.has("gas") else None,
                optional_price("max_fee_per_gas"),
                optional_price("max_priority_fee_per_gas"),
            ),
            is_gas=fields.has("is_gas") and fields.boolean("is_gas"),
        )
        fields.end()
        return request


def parse_address(text: object, field: str) -> bytes:
    """Parse an EVM address. An address in mixed case must have a valid EIP-55 checksum."""
    if not isinstance(text, str) or not _ADDRESS.fullmatch(text):
        raise WireError(field, "must be an address of 40 hex digits after 0x")
    digits, address = text[2:], bytes.fromhex(text[2:])
    if digits not in (digits.lower(), digits.upper()) and text != evm_checksum_address(address):
        # The correct checksum is not suggested, because the address itself is probably mistyped.
        raise WireError(
            field, "has an invalid checksum (EIP-55), so it contains a typo; copy the address again"
        )
    return address


def parse_amount(text: str, decimals: int, field: str) -> int:
    """Return a decimal string such as "12.5" in base units, exactly. Nothing is ever rounded."""
    match = _DECIMAL.fullmatch(text)
    if match is None:
        example = '"12.5"' if decimals else '"12"'
        raise WireError(field, f"must be a decimal number without sign or separators, such as {example}")
    fraction = (match[2] or "").rstrip("0")
    if len(fraction) > decimals:
        raise WireError(
            field, f"must have at most {decimals} decimals" if decimals else "must be a whole number"
        )
    amount = int(match[1] + fraction.ljust(decimals, "0"))
    if amount > MAX_UINT256:
        raise WireError(field, "is too large for 256 bits")
    return amount


def format_amount(amount: int, decimals: int) -> str:
    """Return base units as the decimal string that `parse_amount` accepts."""
    return format_decimal(amount, decimals).replace(",", "")


def list_assets(book: AddressBook, chain_id: int) -> list[NamedToken]:
    """Return the assets with a name on a chain: its coin, which has no `contract`, and then its tokens."""
    return book.list_assets(evm_networks.evm_chain(chain_id))


def find_asset(book: AddressBook, chain_id: int, symbol: str, field: str) -> NamedToken:
    """Return the asset with this symbol, in any letter case. Raises `WireError` if there is none.

    A network's coin also has the name that wallets use, such as ETH for testETH. A coin that `book` lists
    does not, because older rules files can approve it, and must accept no more requests than before (R35).
    """
    assets, network = list_assets(book, chain_id), evm_networks.NETWORKS.get(evm_networks.evm_chain(chain_id))
    for asset in assets:
        if asset.symbol.lower() == symbol.lower():
            return asset
    is_coin = network and symbol.lower() in (network.coin.lower(), network.symbol.lower())
    if is_coin and assets[0] not in book.tokens:
        return assets[0]
    known = f"one of {', '.join(each.symbol for each in assets)}" if assets else "a named asset"
    advice = "add other assets to the vault's address book"
    if all(each.contract for each in assets):
        entry = (
            f'{{"chain": "chain {chain_id}", "contract": "", "symbol": "...", "decimals": {COIN_DECIMALS}}}'
        )
        advice = f"to pay this network's own coin, add {entry} to the tokens in the vault's address book"
    raise WireError(field, f"must be {known} on chain {chain_id}; {advice}")


def build_transfer_call(asset: NamedToken, recipient: bytes, amount: int) -> EvmCall:
    """Return the call that pays `amount` base units. Raises `WireError` if the funds would be lost."""
    if not amount:
        raise WireError("amount", "must be greater than zero")
    if not any(recipient):
        raise WireError("to", "is the zero address, from which nobody can recover funds")
    if not asset.contract:
        return EvmCall(recipient, amount, b"")
    contract = bytes.fromhex(asset.contract[2:])
    if recipient == contract:
        raise WireError("to", f"is the contract of {asset.symbol} itself, where the tokens would be lost")
    return EvmCall(contract, 0, _ERC20_TRANSFER + recipient.rjust(_WORD, b"\0") + amount.to_bytes(_WORD))


def decode_token_transfer(call: EvmCall) -> tuple[bytes, int] | None:
    """Return the recipient and amount of a plain ERC-20 `transfer` call, or None for any other call."""
    prefix = _ERC20_TRANSFER + bytes(_WORD - _ADDRESS_SIZE)
    if call.to and not call.value and len(call.data) == 4 + 2 * _WORD and call.data.startswith(prefix):
        return call.data[len(prefix) : -_WORD], int.from_bytes(call.data[-_WORD:])
    return None
