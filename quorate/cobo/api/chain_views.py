"""API views for the chains that the coordinator scans, and the tokens in an organisation's address books."""

from quorate.cobo import opt_in
from quorate.cobo.api import query
from quorate.cobo.api.wallet_views import TAG
from quorate.cobo.networks.adapter import CoboAdapter, choose_adapter, list_adapters
from quorate.cobo.responses import CoboAddressValidity, CoboChain, CoboToken
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, ApiOperation, QueryParameter
from vaults.errors import missing
from vaults.responses import Page

_CHECKED = tuple(
    QueryParameter(name, TEXT, "What to check", required=True) for name in ("chain_id", "address")
)


class ChainListView(ApiView):
    @ApiOperation("wallet.read", "List chains", TAG, (*query.KIND, *query.filters("chain_ids")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboChain]:
        query.check_kind(request)
        wanted = query.parse_chains(request)
        chains = {x["chain_id"]: x for each in _list_offered(request, wanted) for x in each.list_chains()}
        return query.paginate_by_key(
            request, {name: chains[name] for name in wanted or chains if name in chains}
        )


class TokenListView(ApiView):
    @ApiOperation("wallet.read", "List tokens", TAG, (*query.KIND, *query.filters("chain_ids", "token_ids")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboToken]:
        query.check_kind(request)
        chain_ids, names = query.parse_chains(request), query.parse_list(request, "token_ids")
        assets = (
            x
            for each in _list_offered(request, chain_ids + names)
            for x in each.list_tokens(request.organisation.vaults.filter(request.in_vaults("pk")))
        )
        tokens: dict[str, CoboToken] = {
            # Two vaults may give one symbol to different contracts, and then both are listed.
            name + asset.contract: {
                "token_id": name,
                "chain_id": chain_id,
                "symbol": asset.symbol,
                "decimal": asset.decimals,
                "token_address": asset.contract or None,
                "fee_token_id": chain_id,
                "can_deposit": True,
                "can_withdraw": True,
            }
            for name, chain_id, asset in assets
            if chain_id in (chain_ids or [chain_id]) and name in (names or [name])
        }
        return query.paginate_by_key(request, tokens)


class AddressValidityView(ApiView):
    @ApiOperation("wallet.read", "Check the format and the checksum of an address", TAG, _CHECKED)
    def handle_get(self, request: ApiRequest, **ids: str) -> CoboAddressValidity:
        chain, address = (request.query_value(each.name) for each in _CHECKED)
        if not (chain and address):
            raise missing("address" if chain else "chain_id")
        return {"validity": choose_adapter(chain).is_valid_address(chain, address)}


def _list_offered(request: ApiRequest, wanted: list[str]) -> list[CoboAdapter]:
    """Return the adapters for a list. A program for release 0.5.0 expects only EVM chains in it."""
    return list_adapters() if wanted or opt_in.is_enabled(request.organisation.pk) else list_adapters()[:1]
