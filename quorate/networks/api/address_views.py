"""API views for named addresses."""

from quorate.networks.api import adapter
from quorate.networks.api.adapter import on_all_networks
from quorate.payments import responses
from quorate.payments.api.schemas import ADDRESS
from tss.api.addresses import AddressListView
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, ApiOperation, QueryParameter, ref
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.api.views import require_vault
from vaults.errors import as_api_errors
from wire.codec.client_fields import ClientFields, read_external_id

_TAG = "Deposits"


class AddressesView(AddressListView):
    # Operations are not inherited.
    handle_get = AddressListView.handle_get

    @on_all_networks()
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
            kind = adapter.choose_by_body(request, body := ClientFields(request.body().fields(), ""))
            external_id = read_external_id(body)
            label = body.text("label", empty=True) if body.has("label") else ""
            body.end()
        return kind.allocate_address(vault, external_id, label)


class AllocatedAddressListView(ApiView):
    @on_all_networks(by_query=True)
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
        return adapter.choose_by_query(request).list_addresses(require_vault(request, ids["vault_id"]))
