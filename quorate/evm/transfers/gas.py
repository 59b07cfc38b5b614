"""Transfers that top up one of the vault's addresses with gas, for which no customer is credited."""

from chains.addresses import evm_checksum_address
from quorate.evm.accounts import Sender, list_senders
from quorate.payments.models import WatchedAddress
from vaults.errors import invalid
from vaults.models import Vault
from wire.intents.intent import MAX_GAS_INDEX
from wire.signing.own_addresses import FIRST_CUSTOMER_INDEX
from wire.signing.transfer_request import EvmCall


def resolve_gas_index(vault: Vault, sender: Sender, call: EvmCall, field: str = "is_gas") -> int:
    """Return `Transfer.gas_for` for a call that `field` states to be gas. Raises ServiceError 2006."""
    if call.data or not call.value:
        raise invalid(field, "can mark only a payment of the network's coin as gas")
    to = evm_checksum_address(call.to)
    watched = WatchedAddress.objects.filter(vault=vault, address=to.lower())
    # A worker may not have added the first addresses to the watched addresses yet.
    indexes = list(watched.values_list("index", flat=True)) or [
        each.path[-1] for each in list_senders(vault, FIRST_CUSTOMER_INDEX) if each.address == to
    ]
    if not indexes or to == sender.address:
        raise invalid(field, "can mark only a payment to another watched address of this vault as gas")
    if indexes[0] > MAX_GAS_INDEX:
        raise invalid(field, f"cannot mark a payment to an index above {MAX_GAS_INDEX:,} as gas")
    return indexes[0]
