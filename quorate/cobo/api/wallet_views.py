"""API views for wallets, their addresses and their balances."""

from quorate.cobo import selectors, wallets
from quorate.cobo.api import query
from quorate.cobo.api.schemas import CoboNewAddresses, CoboNewWallet
from quorate.cobo.models import Wallet
from quorate.cobo.networks.adapter import choose_adapter, list_adapters
from quorate.cobo.responses import CoboAddress, CoboTokenBalance, CoboWallet
from tss.api.record_schemas import describe
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import ApiOperation
from vaults.api.pagination import CREATION_ORDER, paginate
from vaults.api.views import require_vault
from vaults.errors import as_api_errors, not_found
from vaults.responses import Page

TAG = "Cobo wallets"


class WalletListView(ApiView):
    @ApiOperation("wallet.read", "List wallets", TAG, (*query.KIND, *query.filters("vault_id")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboWallet]:
        query.check_kind(request)
        rows = selectors.select_wallets(request.organisation, request.vault_ids)
        if vault_ids := query.parse_ids(request, "vault_id"):
            rows = rows.filter(vault__in=vault_ids)
        return paginate(rows, request, total=rows.count(), shape=_serialize_wallet)

    @ApiOperation(
        "wallet.create", "Create a wallet", TAG, body=describe(CoboNewWallet), references_objects=True
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboWallet:
        with as_api_errors():
            body = CoboNewWallet.from_json(request.body().fields())
        vault = require_vault(request, body.vault_id)
        return _serialize_wallet(wallets.create_wallet(actor=request.actor, vault=vault, name=body.name))


class WalletDetailView(ApiView):
    @ApiOperation("wallet.read", "Get a wallet", TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> CoboWallet:
        return _serialize_wallet(
            selectors.get_wallet(request.organisation, ids["wallet_id"], request.vault_ids)
        )


class AddressListView(ApiView):
    @ApiOperation("wallet.read", "List a wallet's addresses", TAG, query.filters("chain_ids", "addresses"))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboAddress]:
        wallet = selectors.get_wallet(request.organisation, ids["wallet_id"], request.vault_ids)
        chains, addresses = query.parse_chains(request), query.parse_list(request, "addresses")
        default, *others = adapters = list_adapters()
        owners = {x: next((each for each in others if each.claims_address(x)), default) for x in addresses}
        tables = [
            each.select_addresses(
                wallet,
                [x for x in chains if type(choose_adapter(x)) is type(each)] if chains else None,
                [x for x in addresses if owners[x] is each] if addresses else None,
            )
            for each in adapters
        ]
        if any(each.exists() for each in tables[1:]):
            return query.paginate_tables(request, tables, [each.serialize_address for each in adapters])
        rows = tables[0]
        return paginate(
            rows, request, total=rows.count(), shape=default.serialize_address, order=CREATION_ORDER
        )

    @ApiOperation(
        "wallet.create_address",
        "Create addresses in a wallet",
        TAG,
        body=describe(CoboNewAddresses),
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> list[CoboAddress]:
        wallet = selectors.get_wallet(request.organisation, ids["wallet_id"], request.vault_ids)
        with as_api_errors():
            body = CoboNewAddresses.from_json(request.body().fields())
        create = choose_adapter(body.chain_id).create_address
        return [create(request.actor, wallet, body.chain_id, body.encoding) for _ in range(body.count)]


class BalanceListView(ApiView):
    @ApiOperation("wallet.read", "List token balances", TAG, query.filters("token_ids"), uses_provider=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboTokenBalance]:
        wallet = selectors.get_wallet(request.organisation, ids["wallet_id"], request.vault_ids)
        address, named = ids.get("address", ""), query.parse_list(request, "token_ids")
        found = [each.load_balances(wallet, address, named) for each in list_adapters()]
        if all(each is None for each in found):
            raise not_found("address")
        balances = {name: balance for each in found for name, balance in (each or {}).items()}
        wanted = query.parse_list(request, "token_ids", balances) or balances
        return query.paginate_by_key(request, {name: balances[name] for name in balances if name in wanted})


def _serialize_wallet(wallet: Wallet) -> CoboWallet:
    return {
        "wallet_id": str(wallet.pk),
        "wallet_type": wallets.TYPE,
        "wallet_subtype": wallets.SUBTYPE,
        "name": wallet.name,
        "org_id": str(wallet.vault.organisation_id),
        "vault_id": str(wallet.vault_id),
        "vault_name": wallet.vault.name,
    }
