"""API views for named addresses."""

from quorate.networks.api import adapter
from quorate.networks.api.adapter import on_all_networks
from quorate.networks.api.schemas import ADDRESS, NEW_ADDRESS
from quorate.payments import responses
from tss.api.addresses import AddressListView
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, ApiOperation, QueryParameter
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.api.views import require_vault

_TAG = "Deposits"


class AddressesView(AddressListView):
    # Operations are not inherited.
    handle_get = AddressListView.handle_get

    @on_all_networks()
    @ApiOperation(
        "mpc_vault.update",
        "Allocate the vault's next unused address",
        _TAG,
        body=NEW_ADDRESS,
        description="A repeated `external_id` returns its address, with the label that it got first.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.AllocatedAddress:
        vault = require_vault(request, ids["vault_id"])
        kind = adapter.choose_by_body(request)
        fields = kind.read_body(request.body(), NEW_ADDRESS)
        return kind.allocate_address(vault, fields["external_id"], fields["label"])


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
