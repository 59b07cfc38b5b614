"""The translation of a signed body to a transfer or a Sign request."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from chains.decoders.ethereum import LEGACY
from quorate.bitcoin import accounts
from quorate.bitcoin.models import BitcoinTransfer
from quorate.bitcoin.transfers.orders import BitcoinOrder
from quorate.cobo import selectors, statuses
from quorate.cobo.models import Entry, Wallet
from quorate.cobo.networks.bitcoin import get_network
from quorate.cobo.networks.evm import get_chain, get_sender
from quorate.cobo.publishing import publish
from quorate.cobo.representation import describe_source
from quorate.evm.balances import read_balances
from quorate.evm.transfers import services
from quorate.evm.transfers.gas import resolve_gas_index
from quorate.evm.transfers.orders import OrderedTransfers, Plan
from quorate.evm.transfers.preparation import TransferOrder, describe_payment
from quorate.payments.errors import ProviderRefusal
from quorate.payments.models import Transfer
from tss.builders import RequestParams
from tss.builders.params import NATIVE
from tss.models import RequestType
from tss.services import create_request
from vaults import policies
from vaults.actors import Actor
from vaults.errors import duplicate, invalid, wrong_state
from vaults.models import Organisation
from vaults.text_validation import check_text
from wire.codec.canonical_json import Json, parse_json
from wire.signing import cobo_ids
from wire.signing.cobo_bitcoin import CoboBitcoinTransfer, is_bitcoin_order
from wire.signing.cobo_request import (
    LEGACY_FEE,
    CoboBody,
    CoboContractCall,
    CoboMessage,
    CoboOrder,
    CoboTransfer,
)
from wire.signing.fee_bump import DEFAULT_RISE, fee_increase
from wire.signing.signed_request import SignedHttpRequest

# Cobo's SDKs can send no new field, so this entry of `category_names` states that a transfer is gas.
GAS_CATEGORY = "quorate:gas"
BODIES: dict[str, type[CoboOrder]] = {
    "Withdrawal": CoboTransfer,
    "ContractCall": CoboContractCall,
    "MessageSign": CoboMessage,
}


def parse_order(type: str, fields: Json) -> CoboOrder | CoboBitcoinTransfer:
    is_bitcoin = type == "Withdrawal" and is_bitcoin_order(fields)
    return (CoboBitcoinTransfer if is_bitcoin else BODIES[type]).from_json(fields)


def describe_labels(body: CoboBody) -> dict[str, Any]:
    """Return the client's own names for a transaction. Raises ServiceError 2006."""
    if GAS_CATEGORY in body.category_names and not isinstance(body, CoboTransfer):
        raise invalid("category_names", f"can have {GAS_CATEGORY} only in a new transfer on an EVM chain")
    names = [check_text(each, field="category_names", max_length=100) for each in body.category_names]
    return {
        "request_id": body.request_id,
        "description": body.description,
        "category": names,
        "initiator_type": "API",
    }


def order_transfer(wallet: Wallet, body: CoboTransfer | CoboContractCall) -> OrderedTransfers:
    wanted = body.resolve(policies.current_policy(wallet.vault).book)
    field = "token_id" if isinstance(body, CoboTransfer) else "chain_id"
    get_chain(cobo_ids.chain_name(wanted.chain_id), field)
    sender = get_sender(wallet, wanted.sender)
    is_gas = GAS_CATEGORY in body.category_names
    order = TransferOrder(
        wanted.call,
        body.request_id,
        body.description,
        fees=wanted.fees,
        type=LEGACY if body.fee and body.fee.fee_type == LEGACY_FEE else None,
        may_depend_on_queue=isinstance(body, CoboContractCall),
        gas_for=resolve_gas_index(wallet.vault, sender, wanted.call, "category_names") if is_gas else None,
        transfer_id=_derive_id(wallet, body),
        rise=DEFAULT_RISE if body.fee_level == "Fast" else 0,
    )
    return OrderedTransfers(
        wallet.vault, wanted.chain_id, sender, [order], body.description, wanted.target_group_id
    )


def order_bitcoin(wallet: Wallet, body: CoboBitcoinTransfer) -> BitcoinOrder:
    network, terms = get_network(body.token_id, "token_id"), body.resolve()
    if terms.source and not wallet.bitcoin_addresses.filter(
        account__network=network, script=terms.source.hex()
    ):
        raise invalid("source.address", f"is not an address of wallet {wallet.pk}")
    return BitcoinOrder(wallet.vault, terms, str(wallet.pk), _derive_id(wallet, body))


def _derive_id(wallet: Wallet, body: CoboBody) -> UUID:
    return UUID(cobo_ids.derive_transaction_id(str(wallet.vault_id), body.request_id))


def _plan(ordered: OrderedTransfers) -> Plan:
    try:
        return ordered.plan()
    except ProviderRefusal:
        # Each token has its own way to refuse an amount that the sender does not have.
        book = policies.current_policy(ordered.vault).book
        payment = describe_payment(ordered.orders[0].call, book, ordered.chain_id)
        (held,) = read_balances(ordered.vault, [ordered.chain_id], ordered.sender)
        if any(each.asset == payment.asset and each.balance < payment.amount for each in held.assets):
            raise wrong_state(
                f"insufficient funds: {held.address} has too little {payment.asset.symbol}."
            ) from None
        raise


@dataclass(frozen=True)
class Draft:
    """A checked order with its unsaved entry. A message has no `payment`."""

    entry: Entry
    body: CoboOrder | CoboBitcoinTransfer
    signed_call: SignedHttpRequest
    # A Bitcoin order comes with its fee rate, and an EVM order with its `Plan`.
    payment: tuple[OrderedTransfers | BitcoinOrder, Any] | None

    @classmethod
    def prepare(cls, organisation: Organisation, type: str, signed_call: SignedHttpRequest) -> Draft:
        """Ask the RPC provider, outside any transaction. Raises ServiceError or WireError."""
        # Composing the accents in typed data would change what is signed, so they are refused there.
        fields = parse_json(signed_call.message.split(b"|", 4)[4], compose=type != "MessageSign")
        body = parse_order(type, fields)
        wallet = selectors.get_wallet(organisation, body.source.wallet_id, None)
        if not isinstance(body, CoboBitcoinTransfer):
            get_sender(wallet, body.source.address)
        entry = Entry(pk=_derive_id(wallet, body), organisation=organisation, wallet=wallet, type=type)
        # A callback compares these with its own records, so they keep the client's spelling.
        entry.details = describe_labels(body) | {
            "source": describe_source(wallet.pk, fields["source"].get("address")),
            "destination": fields["destination"],
            "fee": fields.get("fee"),
        }
        if isinstance(body, CoboMessage):
            entry.chain_id = cobo_ids.chain_name(cobo_ids.find_chain(body.chain_id))
            if "\\u0000" in json.dumps(entry.details):
                raise invalid("destination.structured_data", "must not contain U+0000")
            return cls(entry, body, signed_call, None)
        if body.fee and body.fee_level:
            raise invalid("fee_level", "cannot be used together with fee")
        if isinstance(body, CoboBitcoinTransfer):
            rate = (order := order_bitcoin(wallet, body)).choose_rate()
            rate += fee_increase(rate, DEFAULT_RISE) if body.fee_level == "Fast" else 0
            entry.chain_id = entry.token_id = body.token_id
            return cls(entry, body, signed_call, (order, rate))
        ordered = order_transfer(wallet, body)
        entry.chain_id = cobo_ids.chain_name(ordered.chain_id)
        entry.token_id = body.token_id if isinstance(body, CoboTransfer) else entry.chain_id
        return cls(entry, body, signed_call, (ordered, _plan(ordered)))

    @contextmanager
    def lock_account(self) -> Iterator[Transfer | BitcoinTransfer | None]:
        """Lock the paying account, and yield the transfer that already has the order's id and terms."""
        if not self.payment:
            yield None
        elif isinstance(order := self.payment[0], BitcoinOrder):
            with accounts.locked(accounts.get_account(order.vault, order.terms.network)):
                yield order.find_existing()
        else:
            with services.locked_account(order.vault, order.chain_id, order.sender):
                same = services.find_existing(order.vault, order.chain_id, order.sender, order.orders)
                yield same[0] if same else None

    def carry_out(self, actor: Actor) -> None:
        """Ask the holders to sign. The entry must be stored. Raises ServiceError or WireError."""
        if self.payment:
            ordered, plan = self.payment
            made = ordered.create(plan, actor, self.signed_call)
            transfer = made if isinstance(made, BitcoinTransfer) else made[0]
            if transfer.pk != self.entry.pk:
                raise duplicate("request_id", f"already belongs to transfer {transfer.pk}")
        elif isinstance(self.body, CoboMessage):
            entry = Entry.objects.get(pk=self.entry.pk)
            params = RequestParams(
                actor=actor,
                vault=self.entry.wallet.vault,
                type=RequestType.SIGN,
                target_group_id=self.body.source.group_id,
                description=self.body.description,
                batch=self.body.build_batch(get_sender(self.entry.wallet, self.body.source.address).path),
                external_id=self.body.request_id,
                signed_call=self.signed_call,
                names=NATIVE,
            )
            entry.request = create_request(params)
            publish(entry, statuses.AWAITING_HOLDERS)
