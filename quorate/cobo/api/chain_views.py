"""API views for the chains that the coordinator scans, and the tokens in an organisation's address books."""

from chains.evm_networks import NETWORKS, evm_chain
from quorate.cobo.api import query
from quorate.cobo.api.wallet_views import TAG
from quorate.cobo.balances import list_tokens
from quorate.cobo.responses import CoboAddressValidity, CoboChain, CoboToken
from quorate.cobo.wallets import SUBTYPE
from quorate.deposits.evm.selectors import followed_chains
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, ApiOperation, QueryParameter
from vaults.errors import as_api_errors, missing
from vaults.models import Vault
from vaults.responses import Page
from wire.codec.fields import WireError
from wire.signing.cobo_ids import chain_name, find_chain
from wire.signing.transfer_request import parse_address

_CHECKED = tuple(
    QueryParameter(name, TEXT, "What to check", required=True) for name in ("chain_id", "address")
)


class ChainListView(ApiView):
    @ApiOperation("wallet.read", "List chains", TAG, (*query.KIND, *query.filters("chain_ids")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboChain]:
        query.check_kind(request)
        chains: dict[str, CoboChain] = {}
        for chain_id in set(followed_chains()) & set(query.parse_chains(request) or followed_chains()):
            name, network = chain_name(chain_id), NETWORKS.get(evm_chain(chain_id))
            symbol = network.name if network else name
            chains[name] = CoboChain(
                chain_id=name, symbol=symbol, caip2_chain_id=f"eip155:{chain_id}", require_memo=False
            )
        return query.paginate_by_key(request, chains)


class TokenListView(ApiView):
    @ApiOperation("wallet.read", "List tokens", TAG, (*query.KIND, *query.filters("chain_ids", "token_ids")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboToken]:
        query.check_kind(request)
        chain_ids, names = query.parse_chains(request), query.parse_list(request, "token_ids")
        tokens: dict[str, CoboToken] = {
            # Two vaults may give one symbol to different contracts, and then both are listed.
            name + asset.contract: {
                "token_id": name,
                "chain_id": chain_name(chain_id),
                "symbol": asset.symbol,
                "decimal": asset.decimals,
                "token_address": asset.contract or None,
                "fee_token_id": chain_name(chain_id),
                "can_deposit": True,
                "can_withdraw": True,
            }
            for vault in Vault.objects.filter(organisation=request.organisation, type=SUBTYPE)
            for name, chain_id, asset in list_tokens(vault)
            if chain_id in (chain_ids or [chain_id]) and name in (names or [name])
        }
        return query.paginate_by_key(request, tokens)


class AddressValidityView(ApiView):
    @ApiOperation("wallet.read", "Check the format and the checksum of an address", TAG, _CHECKED)
    def handle_get(self, request: ApiRequest, **ids: str) -> CoboAddressValidity:
        chain, address = (request.query_value(each.name) for each in _CHECKED)
        if not (chain and address):
            raise missing("address" if chain else "chain_id")
        with as_api_errors():
            find_chain(chain)
        try:
            return {"validity": any(parse_address(address, "address"))}
        except WireError:
            return {"validity": False}
