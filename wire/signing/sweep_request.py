"""The validator of sweeps, which the REST API, the web console and the nodes share (R35)."""

from dataclasses import dataclass
from hashlib import sha256

from wire.codec.canonical_json import Json, canonical_bytes
from wire.codec.client_fields import ClientFields, read_external_id
from wire.codec.fields import WireError
from wire.intents.intent import Intent
from wire.policy.address_book import AddressBook, NamedToken
from wire.signing.own_addresses import EVM_PATH, FIRST_CUSTOMER_INDEX, list_own_moves
from wire.signing.transfer_request import COIN_DECIMALS, find_asset, parse_address, parse_amount

MAX_SENDERS = 1024


@dataclass(frozen=True)
class SweepRequest:
    """The validated body of POST /v2/vaults/{id}/sweeps. Amounts are in base units.

    Without `senders`, the coordinator chooses among the customers' addresses. Without `gas_from`, `max_gas`
    is 0, and no address gets gas.
    """

    chain_id: int
    asset: NamedToken
    to: bytes
    senders: tuple[bytes, ...]
    min_amount: int
    gas_from: bytes
    max_gas: int
    external_id: str
    description: str
    target_group_id: str

    @classmethod
    def parse(cls, body: Json, book: AddressBook) -> SweepRequest:
        """Parse a request body, and look up its asset in `book`. Raises `WireError`."""
        fields = ClientFields(body, "")
        chain_id = fields.integer("chain_id", low=1)
        asset = find_asset(book, chain_id, fields.text("asset"), "asset")
        to = parse_address(fields.text("to"), "to")
        senders: tuple[bytes, ...] = ()
        min_amount, gas_from, max_gas = 0, b"", 0
        if fields.has("senders"):
            texts = fields.list("senders", max_length=MAX_SENDERS)
            senders = tuple(parse_address(text, f"senders[{at}]") for at, text in enumerate(texts))
            if not senders or len({to, *senders}) <= len(senders):
                raise WireError(
                    "senders", "must list one or more different addresses, and not the destination"
                )
        if fields.has("min_amount") or not senders:
            min_amount = parse_amount(fields.text("min_amount"), asset.decimals, "min_amount")
        if fields.has("gas_from") or fields.has("max_gas"):
            gas_from = parse_address(fields.text("gas_from"), "gas_from")
            max_gas = parse_amount(fields.text("max_gas"), COIN_DECIMALS, "max_gas")
            if not asset.contract:
                raise WireError("gas_from", "must be omitted for a coin, which pays its own fee")
            if gas_from in (to, *senders):
                raise WireError("gas_from", "must be neither the destination nor an address to empty")
        note, group = (
            fields.text(name, empty=True) if fields.has(name) else ""
            for name in ("description", "target_group_id")
        )
        external_id = read_external_id(fields)
        fields.end()
        return cls(chain_id, asset, to, senders, min_amount, gas_from, max_gas, external_id, note, group)

    def hash_terms(self, vault_id: str) -> str:
        """Return a hash of everything that decides what the sweep may move."""
        addresses = (each.hex() for each in (self.to, self.gas_from, *sorted(self.senders)))
        terms = (vault_id, self.chain_id, self.asset.contract, self.min_amount, self.max_gas, *addresses)
        return sha256(b"quorate/sweep/v1" + canonical_bytes(list(map(str, terms)))).hexdigest()

    def check_intent(self, intent: Intent) -> None:
        """Raise `WireError` unless the intent only funds, or only empties, senders of this sweep."""
        moves = list_own_moves(intent)
        if not moves:
            raise WireError("sign", "must have only plain payments to the vault's own addresses")
        for move in moves:
            matches = {"chain_id": move.transaction.chain_id == self.chain_id}
            if intent.gas_for:
                address, path = move.recipient, (*EVM_PATH, move.index)
                matches["gas_from"] = move.sender == self.gas_from
            else:
                address, path = move.sender, move.path
                matches["to"] = move.recipient == self.to
                matches["asset"] = move.token == bytes.fromhex(self.asset.contract[2:])
                matches["min_amount"] = move.amount >= self.min_amount
            is_customer = path[:-1] == EVM_PATH and path[-1] >= FIRST_CUSTOMER_INDEX
            matches["senders"] = address in self.senders if self.senders else is_customer
            for name, is_match in matches.items():
                if not is_match:
                    raise WireError(name, "differs from what the requester signed")
