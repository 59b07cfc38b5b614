"""API views for wallets, their addresses and their balances."""

from mpc.xpub import path_text
from quorate.cobo import selectors, wallets
from quorate.cobo.api import query
from quorate.cobo.api.schemas import CoboNewAddresses, CoboNewWallet
from quorate.cobo.balances import load_balances
from quorate.cobo.models import Wallet, WalletAddress
from quorate.cobo.responses import CoboAddress, CoboTokenBalance, CoboWallet
from quorate.payments.evm.accounts import as_sender
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import ApiOperation, ref
from vaults.api.pagination import CREATION_ORDER, paginate
from vaults.errors import as_api_errors, not_found
from vaults.responses import Page
from vaults.selectors import get_vault
from wire.signing.cobo_ids import chain_name
from wire.signing.transfer_request import parse_address

TAG = "Cobo wallets"


class WalletListView(ApiView):
    @ApiOperation("wallet.read", "List wallets", TAG, (*query.KIND, *query.filters("vault_id")))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboWallet]:
        query.check_kind(request)
        rows = selectors.select_wallets(request.organisation)
        if vault_ids := query.parse_ids(request, "vault_id"):
            rows = rows.filter(vault__in=vault_ids)
        return paginate(rows, request, total=rows.count(), shape=_serialize_wallet)

    @ApiOperation("wallet.create", "Create a wallet", TAG, body=ref("CoboNewWallet"), references_objects=True)
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboWallet:
        with as_api_errors():
            body = CoboNewWallet.from_json(request.body().fields())
        vault = get_vault(organisation=request.organisation, vault_id=body.vault_id)
        return _serialize_wallet(wallets.create_wallet(actor=request.actor, vault=vault, name=body.name))


class WalletDetailView(ApiView):
    @ApiOperation("wallet.read", "Get a wallet", TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> CoboWallet:
        return _serialize_wallet(selectors.get_wallet(request.organisation, ids["wallet_id"]))


class AddressListView(ApiView):
    @ApiOperation("wallet.read", "List a wallet's addresses", TAG, query.filters("chain_ids", "addresses"))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboAddress]:
        rows = selectors.get_wallet(request.organisation, ids["wallet_id"]).addresses.select_related(
            "watched"
        )
        if chain_ids := query.parse_chains(request):
            rows = rows.filter(chain_id__in=chain_ids)
        with as_api_errors():
            wanted = [parse_address(each, "addresses") for each in query.parse_list(request, "addresses")]
        if wanted:
            rows = rows.filter(watched__address__in=[f"0x{each.hex()}" for each in wanted])
        return paginate(rows, request, total=rows.count(), shape=_serialize_address, order=CREATION_ORDER)

    @ApiOperation(
        "wallet.create_address",
        "Create addresses in a wallet",
        TAG,
        body=ref("CoboNewAddresses"),
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> list[CoboAddress]:
        wallet = selectors.get_wallet(request.organisation, ids["wallet_id"])
        with as_api_errors():
            body = CoboNewAddresses.from_json(request.body().fields())
        chain_id = selectors.get_chain(body.chain_id)
        return [
            _serialize_address(wallets.create_address(actor=request.actor, wallet=wallet, chain_id=chain_id))
            for _ in range(body.count)
        ]


class BalanceListView(ApiView):
    @ApiOperation("wallet.read", "List token balances", TAG, query.filters("token_ids"))
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboTokenBalance]:
        wallet = selectors.get_wallet(request.organisation, ids["wallet_id"])
        rows = wallet.addresses.all()
        if "address" in ids and not (rows := selectors.select_address(ids["address"]).filter(wallet=wallet)):
            raise not_found("address")
        balances = load_balances(wallet.vault, rows)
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


def _serialize_address(row: WalletAddress) -> CoboAddress:
    sender = as_sender(row.watched)
    return {"address": sender.address, "chain_id": chain_name(row.chain_id), "path": path_text(sender.path)}
