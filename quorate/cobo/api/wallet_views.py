"""API views for wallets, their addresses and their balances."""

from mpc.xpub import path_text
from quorate.bitcoin.models import BitcoinAddress
from quorate.bitcoin.naming import list_scripts
from quorate.bitcoin.provider import configured_networks
from quorate.cobo import selectors, wallets
from quorate.cobo.api import query
from quorate.cobo.api.schemas import P2WPKH, CoboNewAddresses, CoboNewWallet
from quorate.cobo.balances import load_balances, load_bitcoin_balance
from quorate.cobo.models import Wallet, WalletAddress
from quorate.cobo.responses import CoboAddress, CoboTokenBalance, CoboWallet
from quorate.cobo.selectors import BITCOIN_NETWORKS
from quorate.payments.evm.accounts import as_sender
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import ApiOperation, ref
from vaults.api.pagination import CREATION_ORDER, paginate
from vaults.errors import as_api_errors, invalid, not_found
from vaults.responses import Page
from vaults.selectors import get_vault
from wire.signing.cobo_ids import BITCOIN_NAMES, chain_name, find_chain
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
        wallet = selectors.get_wallet(request.organisation, ids["wallet_id"])
        rows, bitcoin = wallet.addresses.select_related("watched"), wallet.bitcoin_addresses
        if names := query.parse_chains(request):
            rows = rows.filter(
                chain_id__in=[find_chain(each) for each in names if each not in BITCOIN_NETWORKS]
            )
            bitcoin = bitcoin.filter(account__network__in=[BITCOIN_NETWORKS.get(each) for each in names])
        if scripts := {each: list_scripts(each) for each in query.parse_list(request, "addresses")}:
            with as_api_errors():
                wanted = [parse_address(each, "addresses") for each in scripts if not scripts[each]]
            rows = rows.filter(watched__address__in=[f"0x{each.hex()}" for each in wanted])
            bitcoin = bitcoin.filter(script__in=set().union(*scripts.values()))
        if bitcoin.exists():
            return query.paginate_two(request, (rows, bitcoin), _serialize_address)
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
        if network := selectors.find_network(body.chain_id):
            return [
                _serialize_address(
                    wallets.create_bitcoin_address(actor=request.actor, wallet=wallet, network=network)
                )
                for _ in range(body.count)
            ]
        chain_id = selectors.get_chain(body.chain_id)
        if body.encoding == P2WPKH:
            raise invalid("encoding", f"{P2WPKH} is not supported on {body.chain_id}; use ENCODING_DEFAULT")
        return [
            _serialize_address(wallets.create_address(actor=request.actor, wallet=wallet, chain_id=chain_id))
            for _ in range(body.count)
        ]


class BalanceListView(ApiView):
    @ApiOperation("wallet.read", "List token balances", TAG, query.filters("token_ids"), uses_provider=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboTokenBalance]:
        wallet = selectors.get_wallet(request.organisation, ids["wallet_id"])
        rows, bitcoin, script = wallet.addresses.all(), wallet.bitcoin_addresses, ""
        if address := ids.get("address"):
            rows, script = (
                selectors.select_address(address).filter(wallet=wallet),
                "".join(list_scripts(address)),
            )
            if not (bitcoin := bitcoin.filter(script=script)) and not rows:
                raise not_found("address")
        balances = {} if script else load_balances(wallet.vault, rows)
        named = query.parse_list(request, "token_ids")
        for network in configured_networks():
            name, is_used = BITCOIN_NAMES[network], bitcoin.filter(account__network=network).exists()
            if (name in named and (is_used or not address)) if named else is_used:
                balances[name] = load_bitcoin_balance(wallet, network, script)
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


def _serialize_address(row: WalletAddress | BitcoinAddress) -> CoboAddress:
    if isinstance(row, BitcoinAddress):
        name = BITCOIN_NAMES[row.account.network]
        return {"address": row.address, "chain_id": name, "path": path_text(row.path), "encoding": P2WPKH}
    sender = as_sender(row.watched)
    return {"address": sender.address, "chain_id": chain_name(row.chain_id), "path": path_text(sender.path)}
