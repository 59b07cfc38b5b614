"""The validator of Bitcoin transfers, which the APIs, the web console and the nodes share (R35).

The coordinator chooses a transfer's coins and change. Input 0 of the first attempt is the transfer's anchor.
A node binds the external id to it, so all attempts and cancellations spend it, and only one can be mined.

Two kinds of order name no amount, so the chosen coins decide it. Rules count what the transaction pays.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from chains.address_validation import bitcoin_script
from chains.bitcoin import transfers
from chains.bitcoin.key_finder import P2WPKH, ScriptKey
from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transaction import TxOutput
from chains.bitcoin.transfers import (
    CHANGE,
    DECIMALS,
    DUST,
    MAX_CHANGE_OUTPUTS,
    MAX_PAYMENTS,
    NETWORKS,
    RECEIVING,
)
from mpc.signing import MAX_ITEMS
from wire.codec.canonical_json import Json
from wire.codec.client_fields import ClientFields, read_external_id
from wire.codec.fields import FieldReader, WireError
from wire.intents.intent import Intent
from wire.signing.transfer_request import format_amount, parse_amount

# These are the kinds of order besides a payment of named amounts, whose kind is "". The first pays all of its
# inputs to one recipient, less the fee. The second pays nobody, and merges its inputs into one change output.
SEND_ALL, CONSOLIDATION = "all", "consolidation"
_BITCOIN = 10**DECIMALS
# This is Bitcoin Core's default `maxfeerate`, in satoshis per 1,000 virtual bytes.
_MAX_RATE = 10_000_000


def is_bitcoin_body(body: Json) -> bool:
    """Return whether the body of a request for a transfer names a Bitcoin network, and not an EVM chain."""
    return isinstance(body, Mapping) and body.get("network") is not None


def parse_script(network: str, address: str, field: str) -> bytes:
    """Return the output script of an address. Raises `WireError`."""
    if not (script := bitcoin_script(address, NETWORKS[network])):
        raise WireError(field, f"is not a valid address on the network {network}; copy the address again")
    return script


def parse_payment(
    network: str, to: str, amount: Json, to_field: str = "to", amount_field: str = "amount"
) -> TxOutput:
    """Return the output that pays `amount` BTC to an address. Raises `WireError`."""
    script = parse_script(network, to, to_field)
    return TxOutput(_parse_number(amount, amount_field, DECIMALS, DUST, 21_000_000 * _BITCOIN, "BTC"), script)


def read_fee_rate(fields: FieldReader, name: str) -> int:
    return _parse_number(fields.take(name), fields.path(name), 3, 1, _MAX_RATE, "sat/vB")


def read_max_fee(fields: FieldReader, name: str) -> int:
    # A number of satoshis, taken for BTC, would be no limit at all.
    return _parse_number(fields.take(name), fields.path(name), DECIMALS, 1, _BITCOIN - 1, "BTC")


def _parse_number(value: Json, field: str, decimals: int, low: int, high: int, unit: str) -> int:
    if not isinstance(value, str):
        raise WireError(field, 'must be a decimal number in quotes, such as "0.5"')
    if not low <= (number := parse_amount(value, decimals, field)) <= high:
        limits = " and ".join(format_amount(each, decimals) for each in (low, high))
        raise WireError(field, f"must be between {limits} {unit}")
    return number


@dataclass(frozen=True)
class BitcoinFees:
    """A caller's fee rate in satoshis per 1,000 virtual bytes, and highest fee in satoshis, or None."""

    rate: int | None = None
    maximum: int | None = None

    @classmethod
    def read(cls, fields: FieldReader) -> Self:
        rate = read_fee_rate(fields, "fee_rate") if fields.has("fee_rate") else None
        return cls(rate, read_max_fee(fields, "max_fee") if fields.has("max_fee") else None)


@dataclass(frozen=True)
class BitcoinTransferRequest:
    """A validated order for a transfer. `source` is the script that all its coins must have, or is empty.

    An order of the kind `SEND_ALL` has one payment, whose amount is 0. Only a consolidation has `max_rate`.
    `output_ids` has an external id or "" for each payment, and is empty if no payment has its own id.
    """

    network: str
    payments: tuple[TxOutput, ...]
    external_id: str
    description: str = ""
    target_group_id: str = ""
    fees: BitcoinFees = field(default_factory=BitcoinFees)
    source: bytes = b""
    kind: str = ""
    max_rate: int | None = None
    max_coins: int = MAX_ITEMS
    output_ids: tuple[str, ...] = ()

    @classmethod
    def parse(cls, body: Json) -> Self:
        """Parse the body of POST /v2/vaults/{id}/transfers. Raises `WireError`."""
        fields = ClientFields(body, "")
        network = fields.text("network", choices=tuple(NETWORKS))
        if fields.has("asset") and fields.text("asset").upper() != "BTC":
            raise WireError("asset", f"must be BTC on the network {network}")
        description, group = (
            fields.text(name, empty=True) if fields.has(name) else ""
            for name in ("description", "target_group_id")
        )
        request = cls(network, (), read_external_id(fields), description, group, BitcoinFees.read(fields))
        is_consolidation = fields.has("consolidate")
        request = request._with_consolidation(fields) if is_consolidation else request._with_payments(fields)
        fields.end()
        return request

    def _with_payments(self, fields: ClientFields) -> Self:
        outputs = [fields]
        if fields.has("outputs"):
            outputs = [*fields.objects("outputs", max_length=MAX_PAYMENTS)]
            if not outputs or fields.has("to") or fields.has("amount"):
                raise WireError("outputs", "must have at least one entry, and replaces `to` and `amount`")
        payments, ids = [], list[str]()
        for each in outputs:
            to, amount = each.text("to"), each.take("amount")
            if each is fields and amount == SEND_ALL:
                script = parse_script(self.network, to, "to")
                return replace(self, kind=SEND_ALL, payments=(TxOutput(0, script),))
            payments.append(parse_payment(self.network, to, amount, each.path("to"), each.path("amount")))
            output_id = read_external_id(each) if each.has("external_id") else ""
            if output_id and output_id in (self.external_id, *ids):
                raise WireError(each.path("external_id"), "is already used in this transfer")
            ids.append(output_id)
            each.end()
        return replace(self, payments=tuple(payments), output_ids=tuple(ids) if any(ids) else ())

    def _with_consolidation(self, fields: ClientFields) -> Self:
        if any(map(fields.has, ("to", "amount", "outputs"))):
            raise WireError("consolidate", "replaces `to`, `amount` and `outputs`")
        terms = ClientFields(fields.take("consolidate"), "consolidate")
        rate = read_fee_rate(terms, "max_fee_rate")
        count = terms.integer("max_coins", low=2, high=MAX_ITEMS) if terms.has("max_coins") else MAX_ITEMS
        terms.end()
        if (self.fees.rate or 0) > rate:
            raise WireError("fee_rate", "must not be above consolidate.max_fee_rate")
        return replace(self, kind=CONSOLIDATION, max_rate=rate, max_coins=count)

    def replaced(self, fees: BitcoinFees) -> Self:
        """Return the order with the fees of a replacement. The maximum stays unless `fees` has another."""
        return replace(self, fees=BitcoinFees(fees.rate, fees.maximum or self.fees.maximum), max_rate=None)

    def check_spend(self, spend: BitcoinSpend, *, cancels: bool) -> None:
        """Raise `WireError` unless the PSBT makes exactly this transfer, or with `cancels` pays nobody."""
        transaction, payments = spend.psbt.transaction, () if cancels else self.payments
        form = transaction.version, transaction.lock_time, {each.sequence for each in transaction.inputs}
        if form != (transfers.VERSION, 0, {transfers.SEQUENCE}):
            raise WireError("sign", "must have version 2, no lock time, and the sequence number 0xfffffffd")
        # These keys sign with ECDSA, for which the decoder has checked every amount against its parent.
        if not all(self._is_on(key, RECEIVING) or self._is_on(key, CHANGE) for key in spend.keys):
            raise WireError("network", f"every input must be a P2WPKH coin of the vault on {self.network}")
        if self.source and any(each.script != self.source for each in spend.spent):
            raise WireError("source.address", "must be the address of every input")
        if self.kind and not cancels:
            if len(transaction.outputs) != 1:
                raise WireError("outputs", "must be exactly one, because the order names no amount")
            if len(spend.keys) > self.max_coins:
                raise WireError("consolidate.max_coins", "is below the number of inputs")
            payments = tuple(TxOutput(transaction.outputs[0].amount, each.script) for each in payments)
        # With a key origin, an ordered payment to the vault itself could pass for change.
        count = len(payments)
        if transaction.outputs[:count] != payments or any(spend.output_keys[:count]):
            raise WireError("outputs", "differ from what the requester signed")
        change = spend.change[count:]
        if (
            not cancels <= len(change) <= MAX_CHANGE_OUTPUTS
            or not all(self._is_on(key, CHANGE) for key in change)
            or any(each.amount < DUST for each in transaction.outputs)
        ):
            raise WireError(
                "change",
                f"must be up to {MAX_CHANGE_OUTPUTS} outputs to the vault's change addresses, and no dust",
            )
        if self.fees.maximum and spend.fee > self.fees.maximum:
            raise WireError("max_fee", f"is below the fee of {format_amount(spend.fee, DECIMALS)} BTC")
        if rate := self.fees.rate or self.max_rate:
            # A rest that is too small for a change output goes to the miner, unless the recipient gets it.
            has_rest = not (change or self.kind)
            fee = transfers.fee_at(rate, len(spend.keys), payments, len(change) + has_rest)
            if spend.fee > (fee + DUST - 1 if has_rest else fee):
                raise WireError("fee_rate", "is below the rate of the transaction")

    def _is_on(self, key: ScriptKey | None, branch: int) -> bool:
        parent = transfers.key_path(self.network, branch, 0)[:-1]
        return key is not None and key.kind == P2WPKH and key.path[:-1] == parent


def find_spend(intent: Intent) -> BitcoinSpend | None:
    """Return the intent's PSBT if the intent signs nothing else, or else None."""
    payloads = intent.decoded_payloads
    return payloads[0] if len(payloads) == 1 and isinstance(payloads[0], BitcoinSpend) else None
