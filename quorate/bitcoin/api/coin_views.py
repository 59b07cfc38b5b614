"""API views that list and freeze coins. Only Bitcoin has coins, so no adapter serves these routes."""

from django.db.models import F

from chains.bitcoin.transfers import NETWORKS
from quorate.bitcoin import accounts, coins, freezes, responses
from quorate.bitcoin.api.schemas import FREEZE, UNFREEZE
from quorate.bitcoin.models import BitcoinAccount
from quorate.bitcoin.representation import serialize_coin
from quorate.networks.api.adapter import any_of
from quorate.networks.api.query import parse_texts
from vaults.api.base import ApiRequest, ApiView
from vaults.api.declared import Body
from vaults.api.operations import TEXT, ApiOperation, QueryParameter, choice
from vaults.api.pagination import PageOrder, paginate_without_total
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.api.views import require_vault
from vaults.errors import invalid
from vaults.models import Vault

_WRITE_SCOPE, _TAG = "mpc_vault.update", "Transfers"


class CoinListView(ApiView):
    @ApiOperation(
        "mpc_vault.read",
        "List a vault's unspent coins on a Bitcoin network, newest first",
        _TAG,
        (
            QueryParameter("network", choice(*NETWORKS), "The network", required=True),
            QueryParameter("state", choice(*coins.STATES), "Filter by state"),
            QueryParameter("outpoint", TEXT, "Filter by outpoint"),
            *PAGE_PARAMETERS,
        ),
        uses_provider=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.BitcoinCoinPage:
        account = _get_account(require_vault(request, ids["vault_id"]), request.query_value("network"))
        outpoints = [each.lower() for each in parse_texts(request, "outpoint")]
        wanted = any_of(state=request.query_choices("state", coins.STATES), outpoint=outpoints)
        reserved = coins.load_reservations(account)
        return paginate_without_total(
            coins.select_described(account, reserved).filter(wanted).annotate(time=F("parent__mined_at")),
            request,
            shape=lambda row: serialize_coin(row, reserved),
            order=PageOrder("time"),
        )


class CoinFreezeView(ApiView):
    @ApiOperation(
        _WRITE_SCOPE,
        "Freeze a coin, so that no transfer or uploaded PSBT spends it",
        _TAG,
        body=FREEZE,
        description=(
            "A reserved coin cannot be frozen. A repetition keeps the first reason. A deposit can be frozen"
            " as soon as it is `Mined`: its outpoint is its `transaction_hash` and `position`. The freeze"
            " outlasts a reorg and a restore."
        ),
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.BitcoinCoinFreeze:
        vault = require_vault(request, ids["vault_id"])
        fields = Body(request.body().as_client_fields(), FREEZE).read_all()
        account = _get_account(vault, fields["network"])
        row = freezes.freeze_coin(request.actor, account, fields["outpoint"], fields["reason"])
        return {"outpoint": row.outpoint, "frozen": True, "frozen_reason": row.reason}


class CoinUnfreezeView(ApiView):
    @ApiOperation(_WRITE_SCOPE, "Unfreeze a coin", _TAG, body=UNFREEZE)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.BitcoinCoinFreeze:
        vault = require_vault(request, ids["vault_id"])
        fields = Body(request.body().as_client_fields(), UNFREEZE).read_all()
        account = _get_account(vault, fields["network"])
        outpoint = freezes.unfreeze_coin(request.actor, account, fields["outpoint"])
        return {"outpoint": outpoint, "frozen": False, "frozen_reason": None}


def _get_account(vault: Vault, network: str) -> BitcoinAccount:
    if network not in NETWORKS:
        raise invalid("network", f"must be one of {', '.join(NETWORKS)}")
    return accounts.get_account(vault, network)
