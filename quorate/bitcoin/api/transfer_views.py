"""API views for transfers."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from django.db import transaction
from django.db.models import Q

from quorate.bitcoin import responses
from quorate.bitcoin.api import routing
from quorate.bitcoin.api.routing import extends
from quorate.bitcoin.models import BitcoinTransfer
from quorate.bitcoin.representation import format_btc, format_rate, serialize_transfer
from quorate.bitcoin.transfers import replacement
from quorate.bitcoin.transfers.orders import BitcoinOrder
from quorate.payments.api import query
from quorate.payments.api import views as evm
from quorate.payments.api.schemas import FROM_INDEX_PARAMETER
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import TransferState
from quorate.payments.restore.state import refusals_postponed
from tss.api import filters
from tss.api.schemas import EXPECTED_GROUP_PARAMETER
from vaults.api.base import ApiRequest
from vaults.api.pagination import paginate_without_total
from vaults.api.views import require_vault
from vaults.errors import ServiceError, as_api_errors
from vaults.models import Vault
from vaults.selectors import parse_id
from wire.codec.client_fields import ClientFields
from wire.signing.bitcoin_request import BitcoinFees, BitcoinTransferRequest, is_bitcoin_body

# For Bitcoin, `prepare` returns the function that writes and responds.
_Write = Callable[[], responses.BitcoinTransfer]


class VaultTransferListView(evm.VaultTransferListView):
    @extends(evm.VaultTransferListView.handle_get, responses.BitcoinTransferPage, by_query=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        return _list_transfers(request, ids["vault_id"]) or super().handle_get(request, **ids)

    def prepare(self, request: ApiRequest, **ids: str) -> Any:
        with refusals_postponed(vault := require_vault(request, ids["vault_id"])):
            if is_bitcoin_body(fields := dict(request.body().fields())):
                order = _parse_order(request, vault, fields)
                return partial(_create, request, order, order.choose_rate())
        return self.plan(request, vault)

    @extends(evm.VaultTransferListView.handle_post, responses.BitcoinTransfer, body="NewBitcoinTransfer")
    def handle_post(self, request: ApiRequest, **ids: str) -> Any:
        return _write(self.prepared()) or super().handle_post(request, **ids)


class TransferEstimateView(evm.TransferEstimateView):
    def prepare(self, request: ApiRequest, **ids: str) -> Any:
        vault = require_vault(request, ids["vault_id"])
        if not is_bitcoin_body(fields := dict(request.body().fields())):
            return super().prepare(request, **ids)
        if fields.get("external_id") is not None:
            return _estimate(request, _parse_order(request, vault, fields))
        # Nodes accept no missing id, so their validator gets a placeholder.
        terms = _parse_order(request, vault, fields | {"external_id": "-"}).terms
        return _estimate(request, BitcoinOrder(vault, replace(terms, external_id="")))

    @extends(
        evm.TransferEstimateView.handle_post,
        responses.BitcoinTransferEstimate,
        body="NewBitcoinTransferEstimate",
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> Any:
        return self.prepared()


class TransferListView(evm.TransferListView):
    @extends(evm.TransferListView.handle_get, responses.BitcoinTransferPage, by_query=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        return _list_transfers(request, None) or super().handle_get(request, **ids)


class TransferDetailView(evm.TransferDetailView):
    @extends(evm.TransferDetailView.handle_get, responses.BitcoinTransfer)
    def handle_get(self, request: ApiRequest, **ids: str) -> Any:
        transfer = _find_transfer(request, ids["transfer_id"])
        return (
            evm.respond(request, transfer, serialize_transfer)
            if transfer
            else super().handle_get(request, **ids)
        )


class TransferSpeedUpView(evm.TransferSpeedUpView):
    def prepare(self, request: ApiRequest, **ids: str) -> Any:
        return _prepare_replacement(request, ids["transfer_id"], cancels=False) or super().prepare(
            request, **ids
        )

    @extends(
        evm.TransferSpeedUpView.handle_post, responses.BitcoinTransfer, body="BitcoinTransferReplacement"
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> Any:
        return _write(self.prepared()) or super().handle_post(request, **ids)


class TransferCancelView(evm.TransferCancelView):
    def prepare(self, request: ApiRequest, **ids: str) -> Any:
        return _prepare_replacement(request, ids["transfer_id"], cancels=True) or super().prepare(
            request, **ids
        )

    @extends(evm.TransferCancelView.handle_post, responses.BitcoinTransfer, body="BitcoinTransferReplacement")
    def handle_post(self, request: ApiRequest, **ids: str) -> Any:
        return _write(self.prepared()) or super().handle_post(request, **ids)


def _write(prepared: object) -> Any:
    return prepared() if callable(prepared) else None


def _parse_order(request: ApiRequest, vault: Vault, fields: dict[str, Any]) -> BitcoinOrder:
    filters.parse_uuids(request, EXPECTED_GROUP_PARAMETER.name)
    routing.refuse_parameters(request, FROM_INDEX_PARAMETER.name)
    with as_api_errors():
        return BitcoinOrder(vault, BitcoinTransferRequest.parse(fields))


def _create(request: ApiRequest, order: BitcoinOrder, rate: int) -> Any:
    with refusals_postponed(order.vault):
        return evm.respond(
            request, order.create(rate, request.actor, request.credential.signed_request), serialize_transfer
        )


def _estimate(request: ApiRequest, order: BitcoinOrder) -> responses.BitcoinTransferEstimate:
    """Create the transfer and roll that back, so that no check is missed."""
    amount = format_btc(sum(each.amount for each in order.terms.payments))
    estimate = responses.BitcoinTransferEstimate(
        amount=amount, fee=None, fee_rate=None, transfer_id=None, refusal=None
    )
    try:
        existing, rate = order.find_existing(), order.choose_rate()
        estimate["transfer_id"], estimate["fee_rate"] = (
            str(existing.pk) if existing else None,
            format_rate(rate),
        )
        with transaction.atomic():
            estimate["fee"] = format_btc(
                (existing or order.create(rate, request.actor)).attempts.earliest("id").fee
            )
            transaction.set_rollback(True)
    except ProviderUnavailable:
        raise
    except ServiceError as error:
        estimate["refusal"] = {
            "reason": "other",
            "error_code": error.code.value,
            "error_message": error.message,
        }
    return estimate


def _prepare_replacement(request: ApiRequest, transfer_id: str, *, cancels: bool) -> _Write | None:
    if (transfer := _find_transfer(request, transfer_id)) is None:
        return None
    with as_api_errors():
        fees = BitcoinFees.read(body := ClientFields(request.optional_body().fields(), ""))
        rise, description, names_id = evm.read_replacement(body, transfer)
    if cancels:
        evm.require_delete_scope(request)
    prepared = replacement.prepare_replacement(transfer, cancels=cancels, rise=rise, fees=fees)

    def write() -> responses.BitcoinTransfer:
        signed_call = request.credential.signed_request if names_id else None
        replacement.replace_transfer(
            prepared, actor=request.actor, description=description, signed_call=signed_call
        )
        return serialize_transfer(prepared.transfer)

    return write


def _find_transfer(request: ApiRequest, transfer_id: str) -> BitcoinTransfer | None:
    rows = BitcoinTransfer.objects.filter(request.in_vaults(), organisation=request.organisation)
    return rows.filter(pk=key).first() if (key := parse_id(transfer_id)) else None


def _list_transfers(request: ApiRequest, vault_id: str | None) -> responses.BitcoinTransferPage | None:
    if not (network := routing.parse_network(request, "chain_id", "from")):
        return None
    recipients = (Q(outputs__icontains=f'"{each}"') for each in routing.parse_scripts(request, "to", network))
    rows = BitcoinTransfer.objects.filter(
        routing.parse_vaults(request, vault_id),
        routing.parse_asset(request),
        routing.any_of(
            state=request.query_choices("state", TransferState.values),
            external_id=query.parse_texts(request, "external_id"),
        ),
        query.parse_times(request, "min_created_timestamp", "max_created_timestamp"),
        Q(*recipients, _connector=Q.OR),
        account__network=network,
    )
    if requests := query.parse_texts(request, "tss_request_id"):
        rows = rows.filter(attempts__request__in=requests).distinct()
    return paginate_without_total(
        rows.prefetch_related("account", "attempts"), request, shape=serialize_transfer
    )
