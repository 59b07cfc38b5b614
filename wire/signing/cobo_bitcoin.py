"""Cobo's request bodies for Bitcoin transfers, for the API, its OpenAPI document and the nodes (R35)."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated

from chains.bitcoin.transfers import MAX_PAYMENTS
from wire.codec.canonical_json import Json
from wire.codec.fields import WireError
from wire.codec.record import Codec, Id, list_of, text
from wire.signing.bitcoin_request import (
    BitcoinFees,
    BitcoinTransferRequest,
    parse_payment,
    parse_script,
    read_fee_rate,
    read_max_fee,
)
from wire.signing.cobo_ids import BITCOIN_NAMES
from wire.signing.cobo_request import CoboBody, CoboRecord, Source, only


def is_bitcoin_order(body: Json) -> bool:
    """Return whether the body of POST /v2/transactions/transfer names Bitcoin as its token."""
    return isinstance(body, Mapping) and body.get("token_id") in BITCOIN_NAMES.values()


@dataclass(frozen=True)
class UtxoSource(Source):
    # Only the token tells on which network this address must be valid.
    address: Annotated[str, text()] = ""  # type: ignore[assignment]
    included_utxos: Annotated[Json, only([])] = None
    excluded_utxos: Annotated[Json, only([])] = None

    def resolve(self, network: str) -> bytes:
        return parse_script(network, self.address, "source.address") if self.address else b""


@dataclass(frozen=True)
class UtxoFee(CoboRecord):
    fee_type: Annotated[str, only("UTXO")]
    token_id: Id
    fee_rate: Annotated[int | None, Codec(read_fee_rate)] = None
    max_fee_amount: Annotated[int | None, Codec(read_max_fee)] = None

    def resolve(self, network: str) -> BitcoinFees:
        if self.token_id != BITCOIN_NAMES[network]:
            raise WireError("fee.token_id", f"must be {BITCOIN_NAMES[network]}, not {self.token_id}")
        return BitcoinFees(self.fee_rate, self.max_fee_amount)


@dataclass(frozen=True)
class UtxoOutput(CoboRecord):
    address: Annotated[str, text()]
    amount: Annotated[str, text()]
    memo: Annotated[str, only("")] = ""


@dataclass(frozen=True)
class UtxoDestination(CoboRecord):
    destination_type: Annotated[str, only("Address")]
    utxo_outputs: Annotated[tuple[UtxoOutput, ...], list_of(UtxoOutput, MAX_PAYMENTS)] = ()
    account_output: UtxoOutput | None = None
    change_output_type: Annotated[str, only("Last")] = ""
    force_internal: Annotated[bool, only(False)] = False
    force_external: bool = False  # Every transfer is made on the chain.

    def list_outputs(self) -> dict[str, UtxoOutput]:
        """Return the outputs by their field paths. Raises `WireError`."""
        if bool(self.utxo_outputs) == bool(self.account_output):
            raise WireError("destination", "must have either utxo_outputs or account_output")
        if self.account_output:
            return {"destination.account_output": self.account_output}
        return {f"destination.utxo_outputs[{index}]": each for index, each in enumerate(self.utxo_outputs)}


@dataclass(frozen=True, kw_only=True)
class CoboBitcoinTransfer(CoboBody):
    source: UtxoSource
    token_id: Annotated[str, only(*BITCOIN_NAMES.values())]
    destination: UtxoDestination
    fee: UtxoFee | None = None
    fee_level: Annotated[str, only("Slow", "Recommended", "Fast")] = ""
    transaction_process_type: Annotated[str, only("AutoProcess")] = ""
    auto_fuel: Annotated[str, only("DisableAutoFuel")] = ""

    def resolve(self) -> BitcoinTransferRequest:
        network = next(network for network, name in BITCOIN_NAMES.items() if name == self.token_id)
        payments = tuple(
            parse_payment(network, each.address, each.amount, f"{path}.address", f"{path}.amount")
            for path, each in self.destination.list_outputs().items()
        )
        fees = self.fee.resolve(network) if self.fee else BitcoinFees()
        group, script = self.source.group_id, self.source.resolve(network)
        return BitcoinTransferRequest(
            network, payments, self.request_id, self.description, group, fees, script
        )


@dataclass(frozen=True, kw_only=True)
class CoboBitcoinReplacement(CoboBody):
    fee: UtxoFee
    source: UtxoSource | None = None
    auto_fuel: Annotated[str, only("DisableAutoFuel")] = ""

    def resolve(self, transfer: BitcoinTransferRequest) -> BitcoinFees:
        if self.source and self.source.resolve(transfer.network) not in (b"", transfer.source):
            raise WireError("source.address", "must be omitted, or be the address that the transfer named")
        return self.fee.resolve(transfer.network)
