"""API views for named addresses."""

from mpc.xpub import path_text
from quorate.payments import responses
from quorate.payments.api import query
from quorate.payments.api.schemas import ADDRESS
from quorate.payments.evm import accounts, addresses
from quorate.payments.models import WatchedAddress
from tss.api.addresses import AddressListView
from tss.representation import milliseconds
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, ApiOperation, QueryParameter, ref
from vaults.api.pagination import paginate_without_total
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.api.views import require_vault
from vaults.errors import as_api_errors
from wire.codec.client_fields import ClientFields, read_external_id

_TAG = "Deposits"


class AddressesView(AddressListView):
    # Operations are not inherited.
    handle_get = AddressListView.handle_get

    @ApiOperation(
        "mpc_vault.update",
        "Allocate the vault's next unused address",
        _TAG,
        body=ref("NewAddress"),
        description="A repeated `external_id` returns its address, with the label that it got first.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.AllocatedAddress:
        vault = require_vault(request, ids["vault_id"])
        with as_api_errors():
            body = ClientFields(request.body().fields(), "")
            external_id = read_external_id(body)
            label = body.text("label", empty=True) if body.has("label") else ""
            body.end()
        return _serialize(
            addresses.allocate_address(actor=request.actor, vault=vault, external_id=external_id, label=label)
        )


class AllocatedAddressListView(ApiView):
    @ApiOperation(
        "mpc_vault.read",
        "List a vault's allocated addresses",
        _TAG,
        (
            QueryParameter("external_id", TEXT, "Filter by your id"),
            QueryParameter("address", ADDRESS, "Filter by address"),
            *PAGE_PARAMETERS,
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.AllocatedAddressPage:
        rows = addresses.select_allocated(require_vault(request, ids["vault_id"]))
        if external_ids := query.parse_texts(request, "external_id"):
            rows = rows.filter(external_id__in=external_ids)
        if wanted := query.parse_addresses(request, "address"):
            rows = rows.filter(address__in=[each.lower() for each in wanted])
        return paginate_without_total(rows, request, shape=_serialize)


def _serialize(address: WatchedAddress) -> responses.AllocatedAddress:
    return {
        "vault_id": str(address.vault_id),
        "index": address.index,
        "path": path_text(accounts.as_sender(address).path),
        "address": address.checksummed,
        "label": address.label,
        "external_id": address.external_id,
        "created_timestamp": milliseconds(address.created_at),
    }
