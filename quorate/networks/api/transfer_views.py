"""API views for transfers, and for the balances from which they pay."""

import json
from collections.abc import Callable
from typing import Any

from django.http import HttpRequest

from quorate.networks.api import adapter, query
from quorate.networks.api.adapter import on_all_networks
from quorate.networks.api.schemas import (
    ADDRESS,
    CHAIN_ID,
    FROM_INDEX_PARAMETER,
    INDEX,
    LIST_PARAMETERS,
    NEW_ESTIMATE,
    NEW_TRANSFER,
    REPLACEMENT,
)
from quorate.payments import lifecycle, responses
from quorate.payments.drivers import get_driver
from quorate.payments.models import BaseTransfer, TransferState
from quorate.restore.state import refusals_postponed
from tss.api.schemas import EXPECTED_GROUP_PARAMETER
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.operations import UUID, ApiOperation, QueryParameter
from vaults.api.pagination import paginate_without_total
from vaults.api.views import require_vault
from vaults.errors import invalid, not_found
from vaults.scopes import CANCEL_SCOPE, PAY_SCOPE

_READ_SCOPE, _WRITE_SCOPE, _TAG = "mpc_key_group.read", PAY_SCOPE, "Transfers"
_UNTIL_FINAL = "the transfer is final"


class VaultTransferListView(PreparingApiView[Callable[[], tuple[Any, bool]]]):
    @staticmethod
    def concurrency_key(request: HttpRequest) -> tuple[str, ...] | None:
        """Return the account whose lock a new transfer will need. The request is not authenticated yet."""
        if request.method != "POST":
            return None
        try:
            body = json.loads(request.body)
            if "chain_id" not in body:
                return request.path, str(body["network"])
            return request.path, str(body["chain_id"]), str(body["from"]).lower()
        except LookupError, RecursionError, TypeError, ValueError:
            return None

    @on_all_networks(by_query=True)
    @ApiOperation(_READ_SCOPE, "List a vault's transfers", _TAG, LIST_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TransferPage:
        return _list_transfers(request, ids["vault_id"])

    def prepare(self, request: ApiRequest, **ids: str) -> Callable[[], tuple[Any, bool]]:
        with refusals_postponed(vault := require_vault(request, ids["vault_id"])):
            return _choose_by_order(request).prepare_transfer(vault)

    @on_all_networks()
    @ApiOperation(
        _WRITE_SCOPE,
        "Create a transfer",
        _TAG,
        (EXPECTED_GROUP_PARAMETER, FROM_INDEX_PARAMETER),
        body=NEW_TRANSFER,
        description=(
            "A repeated `external_id` returns the existing transfer, however old it is. It keeps its first"
            " fees, group and description. Using the id for another payment is error 2040. Nodes verify the"
            " signed body, so write addresses without a network's prefix. On an EVM chain, the coordinator"
            " simulates the transaction, and checks the balance less the queue and a token's decimals. It"
            " never adjusts a gas limit or fee that you name. On the OP Stack, it also reserves twice the"
            " quoted L1 fee, plus the operator fee. The nodes' limits do not count this reserve, and other"
            " rollups get none."
        ),
        waits_until=_UNTIL_FINAL,
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return _respond(request, *self.prepared()())


class TransferEstimateView(PreparingApiView[responses.TransferEstimate]):
    def prepare(self, request: ApiRequest, **ids: str) -> responses.TransferEstimate:
        vault = require_vault(request, ids["vault_id"])
        return _choose_by_order(request).estimate_transfer(vault)

    @on_all_networks()
    @ApiOperation(
        _WRITE_SCOPE,
        "Estimate the fee of a transfer, and find out whether it would be refused",
        _TAG,
        (EXPECTED_GROUP_PARAMETER, FROM_INDEX_PARAMETER),
        body=NEW_ESTIMATE,
        description="This creates nothing. It cannot tell whether the holders or their rules will approve.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TransferEstimate:
        return self.prepared()


class TransferListView(ApiView):
    @on_all_networks(by_query=True)
    @ApiOperation(
        _READ_SCOPE,
        "List the transfers of all vaults",
        _TAG,
        (QueryParameter("vault_id", UUID, "Filter by vault"), *LIST_PARAMETERS),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TransferPage:
        return _list_transfers(request, None)


class TransferDetailView(ApiView):
    @on_all_networks()
    @ApiOperation(_READ_SCOPE, "Get a transfer", _TAG, waits_until=_UNTIL_FINAL)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return _respond(request, _find_transfer(request, ids["transfer_id"])[1])


class _ReplacementView(PreparingApiView[Callable[[], responses.Transfer]]):
    cancels = False

    def prepare(self, request: ApiRequest, **ids: str) -> Callable[[], responses.Transfer]:
        kind, transfer = _find_transfer(request, ids["transfer_id"])
        fields = kind.read_body(request.optional_body(), REPLACEMENT)
        rise, description, external_id = fields["rise"], fields["description"], fields["external_id"]
        if external_id not in ("", transfer.external_id):
            raise invalid(
                "external_id", f"must be that of the transfer, which has {transfer.external_id or 'none'}"
            )
        if self.cancels:
            request.require_scope(CANCEL_SCOPE)
        driver, fees = get_driver(transfer), kind.choose_fees(fields)
        prepared = driver.prepare_replacement(transfer, cancels=self.cancels, rise=rise, **fees)

        def replace() -> responses.Transfer:
            signed_call = request.credential.signed_request if external_id else None
            driver.replace(prepared, actor=request.actor, description=description, signed_call=signed_call)
            return _serialize(_reload(transfer))

        return replace


class TransferSpeedUpView(_ReplacementView):
    @on_all_networks()
    @ApiOperation(
        _WRITE_SCOPE,
        "Speed up a signed transfer with higher fees",
        _TAG,
        body=REPLACEMENT,
        body_required=False,
        uses_provider=True,
        description=(
            "The new fees are at least the current ones. On an EVM chain, the gas limit rises if a new"
            " estimate needs more, unless you named the limit, or the old limit suffices and a higher one"
            " would exceed the balance or the nodes' default fee limit. The fees are lowered to fit that"
            " limit, but still rise by 10%, or by the `rise` that you name. On Bitcoin, the rate rises at"
            " least to what mempools demand, which includes the fees of unmined transactions that spend the"
            " transfer's outputs. If those take it above 1,000 sat/vB, name `max_fee` or `fee_rate`. The fee"
            " comes from the change or from further coins, and never from a named amount. If no further coin"
            " fits, larger coins replace all but the anchor. If there are none, the transfer can only be"
            " cancelled."
        ),
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return self.prepared()()


class TransferCancelView(_ReplacementView):
    cancels = True

    @on_all_networks()
    @ApiOperation(
        _WRITE_SCOPE,
        "Cancel a transfer",
        _TAG,
        body=REPLACEMENT,
        body_required=False,
        description="Once signing has begun, this requests a conflicting transaction that pays nobody, and"
        " the transfer may still be paid. The key also needs the scope `request.cancel`.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Transfer:
        return self.prepared()()


class BalancesView(ApiView):
    @on_all_networks(by_query=True)
    @ApiOperation(
        "mpc_vault.read",
        "Get the balances of one of a vault's EVM addresses",
        _TAG,
        (
            QueryParameter("chain_id", CHAIN_ID, "By default, every chain that has an RPC provider"),
            QueryParameter("address", ADDRESS, "By default, the vault's first address"),
            QueryParameter("index", INDEX, "The index of the address, which need not be allocated"),
        ),
        description=(
            "With `network`, this is the vault's Bitcoin balance. It covers the allocated addresses, the"
            " first 1,000 receiving and change addresses of P2WPKH, the first 100 of the other types, and"
            " the change of uploaded PSBTs."
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Balances:
        kind = adapter.choose_by_query(request, "chain_id", "address", "index")
        return kind.load_balances(require_vault(request, ids["vault_id"]))


def _choose_by_order(request: ApiRequest) -> adapter.ApiAdapter:
    return adapter.choose_adapter(request, request.body().fields().get("network"))


def _list_transfers(request: ApiRequest, vault_id: str | None) -> responses.TransferPage:
    """Return a page of the transfers that match the query's filters. A repeated filter matches any value."""
    kind = adapter.choose_by_query(request, "chain_id", "from")
    rows = kind.reader.driver.transfers.filter(
        adapter.parse_vaults(request, vault_id),
        adapter.any_of(state=request.query_choices("state", TransferState.values)),
    )
    if ids := query.parse_texts(request, "external_id"):
        rows = rows.filter(kind.reader.driver.match_ids(ids))
    rows = kind.filter_transfers(rows).filter(
        query.parse_times(request, "min_created_timestamp", "max_created_timestamp"),
    )
    if requests := query.parse_texts(request, "tss_request_id"):
        rows = rows.filter(attempts__request__in=requests).distinct()
    return paginate_without_total(rows.prefetch_related("attempts"), request, shape=_serialize)


def _find_transfer(request: ApiRequest, transfer_id: str) -> tuple[adapter.ApiAdapter, BaseTransfer]:
    return adapter.find_row(
        request, "transfer", transfer_id, lambda reader: reader.driver.transfers.select_related("account")
    )


def _reload(transfer: BaseTransfer) -> BaseTransfer:
    rows = get_driver(transfer).transfers.select_related("account")
    fresh: BaseTransfer | None = rows.filter(pk=transfer.pk).first()
    if fresh is None:
        raise not_found("transfer")
    return fresh


def _serialize(transfer: BaseTransfer) -> Any:
    return get_driver(transfer).serialize(transfer, list(transfer.attempts.all()))


def _respond(request: ApiRequest, transfer: BaseTransfer, is_current: bool = False) -> Any:
    """Serialize a transfer, and delay the response until it is final if the client sent `Prefer: wait`."""

    def poll() -> tuple[Any, bool]:
        return _serialize(fresh := _reload(transfer)), not fresh.is_open

    request.listen(lifecycle.wakeup_key(transfer))
    # The transfer is read after subscribing, so that no wake-up is lost.
    result, is_final = (_serialize(transfer), not transfer.is_open) if is_current else poll()
    if not is_final:
        request.wait_until_final(_READ_SCOPE, poll)
    return result
