"""Parsers for the request bodies that order transfers. All of them use the validator that nodes use."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from mpc.xpub import HARDENED
from quorate.evm import accounts
from quorate.evm.accounts import Sender
from quorate.evm.provider import has_provider
from quorate.evm.transfers.gas import resolve_gas_index
from quorate.evm.transfers.orders import OrderedTransfers
from quorate.evm.transfers.preparation import TransferOrder, row_errors
from quorate.networks.api.schemas import FROM_INDEX_PARAMETER, NEW_BATCH
from quorate.payments.errors import NoProvider, RowError
from tss.api import filters
from tss.api.schemas import EXPECTED_GROUP_PARAMETER
from vaults import policies
from vaults.api.base import ApiRequest
from vaults.api.declared import Body
from vaults.errors import ServiceError, as_api_errors, invalid
from vaults.models import Vault
from vaults.text_validation import check_text
from wire.signing.transfer_request import TransferRequest, parse_address

_MAX_DESCRIPTION = 1000


def parse_transfer(request: ApiRequest, vault: Vault, *, needs_id: bool = True) -> OrderedTransfers:
    filters.parse_uuids(request, EXPECTED_GROUP_PARAMETER.name)
    fields = dict(request.body().fields())
    sends_all, has_id = fields.get("amount") == "all", needs_id or fields.get("external_id") is not None
    # Nodes accept neither an open amount nor a missing id, so their validator gets placeholders.
    fields |= ({"amount": "1"} if sends_all else {}) | ({} if has_id else {"external_id": "-"})
    body = _validate(vault, fields)
    external_id = body.external_id if has_id else ""
    sender = _find_sender(request, vault, body.sender)
    gas_for = resolve_gas_index(vault, sender, body.call) if body.is_gas else None
    order = TransferOrder(
        body.call, external_id, body.description, body.nonce, body.fees, sends_all=sends_all, gas_for=gas_for
    )
    return OrderedTransfers(vault, body.chain_id, sender, [order], body.description, body.target_group_id)


def parse_batch(request: ApiRequest, vault: Vault) -> OrderedTransfers:
    fields = Body(request.body().as_client_fields(), NEW_BATCH)
    chain_id, address = fields["chain_id"], fields["from"]
    description, group_id = fields["description"], fields["target_group_id"]
    rows = fields.read_all()["transfers"]
    with as_api_errors():
        sender = _find_sender(request, vault, parse_address(address, "from"))
    if not has_provider(chain_id):
        raise NoProvider(chain_id)
    orders = []
    for position, row in enumerate(rows):
        with row_errors(position, len(rows)):
            body = _validate(vault, {**row, "chain_id": chain_id, "from": address})
            check_text(body.description, field="description", max_length=_MAX_DESCRIPTION)
        orders.append(TransferOrder(body.call, body.external_id, body.description))
    if len({order.external_id for order in orders}) < len(orders):
        raise invalid("external_id", "must be different in each row")
    return OrderedTransfers(vault, chain_id, sender, orders, description, group_id)


@contextmanager
def naming_rows() -> Iterator[None]:
    """Add the position of a batch's row to its error."""
    try:
        yield
    except RowError as error:
        row = f"transfers[{error.position}]"
        raise ServiceError(
            error.code, f"{row}: {error.message}", f"{row}.{error.field}".rstrip(".")
        ) from None


def _validate(vault: Vault, fields: dict[str, Any]) -> TransferRequest:
    with as_api_errors():
        return TransferRequest.parse(fields, policies.current_policy(vault).book)


def _find_sender(request: ApiRequest, vault: Vault, address: bytes) -> Sender:
    return find_sender(request, vault, address, "from", FROM_INDEX_PARAMETER.name)


def find_sender(
    request: ApiRequest, vault: Vault, address: bytes | None, field: str, index_name: str
) -> accounts.Sender:
    """Return the sender with the address in `field`, the index in the parameter `index_name`, or both."""
    index = request.query_int(index_name, high=HARDENED - 1, default=-1)
    if index < 0:
        return accounts.find_sender(vault, address, field)
    return accounts.sender_at(vault, index, address, field)
