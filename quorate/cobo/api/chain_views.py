"""API views for the chains that the coordinator scans, and the tokens in an organisation's address books."""

from chains.address_validation import bitcoin_script
from chains.bitcoin import transfers
from chains.evm_networks import NETWORKS, evm_chain
from quorate.bitcoin.blocks import CONSENSUS
from quorate.bitcoin.naming import NETWORK_NAMES, get_coin
from quorate.bitcoin.provider import configured_networks
from quorate.cobo import opt_in
from quorate.cobo.api import query
from quorate.cobo.api.wallet_views import TAG
from quorate.cobo.balances import list_tokens
from quorate.cobo.responses import CoboAddressValidity, CoboChain, CoboToken
from quorate.cobo.selectors import BITCOIN_NETWORKS
from quorate.cobo.wallets import SUBTYPE
from quorate.deposits.evm.selectors import followed_chains
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, ApiOperation, QueryParameter
from vaults.errors import as_api_errors, missing
from vaults.models import Vault
from vaults.responses import Page
from wire.codec.fields import WireError
from wire.signing.cobo_ids import BITCOIN_NAMES, chain_name, find_chain
from wire.signing.transfer_request import parse_address

_CHECKED = tuple(
    QueryParameter(name, TEXT, "What to check", required=True) for name in ("chain_id", "address")
)


class ChainListView(ApiView):
    @ApiOperation("wallet.read", "List chains", TAG, (*query.KIND, *query.filters("chain_ids")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboChain]:
        query.check_kind(request)
        chains: dict[str, CoboChain] = {}
        for chain_id in followed_chains():
            name, network = chain_name(chain_id), NETWORKS.get(evm_chain(chain_id))
            symbol = network.name if network else name
            chains[name] = CoboChain(
                chain_id=name, symbol=symbol, caip2_chain_id=f"eip155:{chain_id}", require_memo=False
            )
        for name, key in _list_bitcoin(request, wanted := query.parse_chains(request)).items():
            caip2 = f"bip122:{CONSENSUS[key].genesis[:32]}"
            chains[name] = CoboChain(
                chain_id=name, symbol=NETWORK_NAMES[key], caip2_chain_id=caip2, require_memo=False
            )
        return query.paginate_by_key(
            request, {name: chains[name] for name in wanted or chains if name in chains}
        )


class TokenListView(ApiView):
    @ApiOperation("wallet.read", "List tokens", TAG, (*query.KIND, *query.filters("chain_ids", "token_ids")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboToken]:
        query.check_kind(request)
        chain_ids, names = query.parse_chains(request), query.parse_list(request, "token_ids")
        assets = [
            (name, chain_name(chain_id), asset)
            for vault in Vault.objects.filter(organisation=request.organisation, type=SUBTYPE)
            for name, chain_id, asset in list_tokens(vault)
        ]
        assets += (
            (name, name, get_coin(key)) for name, key in _list_bitcoin(request, chain_ids + names).items()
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
        if chain in BITCOIN_NETWORKS:
            return {"validity": bool(bitcoin_script(address, transfers.NETWORKS[BITCOIN_NETWORKS[chain]]))}
        with as_api_errors():
            find_chain(chain)
        try:
            return {"validity": any(parse_address(address, "address"))}
        except WireError:
            return {"validity": False}


def _list_bitcoin(request: ApiRequest, wanted: list[str]) -> dict[str, str]:
    """Return the connected networks by id. A program for release 0.5.0 expects only EVM chains in a list."""
    is_asked = wanted or opt_in.is_enabled(request.organisation.pk)
    return {BITCOIN_NAMES[each]: each for each in configured_networks() if is_asked}
