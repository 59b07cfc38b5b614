"""API views that estimate, create, cancel and replace transactions."""

import json
from collections.abc import Callable
from functools import partial
from typing import ClassVar
from uuid import UUID

from django.http import HttpRequest

from quorate.cobo import estimates, orders, restore, selectors
from quorate.cobo.api.transaction_views import TAG
from quorate.cobo.drafts import Draft, parse_order
from quorate.cobo.estimates import CoboBitcoinEstimate, CoboCallEstimate, CoboTransferEstimate
from quorate.cobo.models import Entry, Order
from quorate.cobo.opt_in import show_status, translate_errors
from quorate.cobo.responses import CoboFeeEstimate, CoboSubmission
from tss.api.record_schemas import describe
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.operations import ApiOperation
from wire.codec.client_fields import ClientFields
from wire.signing.cobo_bitcoin import CoboBitcoinReplacement, CoboBitcoinTransfer, is_bitcoin_order
from wire.signing.cobo_request import CoboContractCall, CoboMessage, CoboReplacement, CoboTransfer

_operation = partial(ApiOperation, tag=TAG, references_objects=True, uses_provider=True)
_ESTIMATES = describe(CoboTransferEstimate, CoboCallEstimate, CoboBitcoinEstimate)
_TRANSFERS = describe(CoboTransfer, CoboBitcoinTransfer)
_REPLACEMENTS = describe(CoboReplacement, CoboBitcoinReplacement)
# This is an order, and the function that places it and returns the id of its entry.
_Placement = tuple[Order, Callable[[], UUID]]


def _respond(request_id: str, entry_id: UUID) -> CoboSubmission:
    status = show_status(Entry.objects.get(pk=entry_id))
    return {"request_id": request_id, "transaction_id": str(entry_id), "status": status}


class _OrderView(PreparingApiView[_Placement]):
    action = ""

    def place(self, request: ApiRequest) -> CoboSubmission:
        with translate_errors(request.organisation.pk, self.action):
            order, place = self.prepared()
            entry_id = orders.place_once(order, place)
            self.after_placing(entry_id)
            return _respond(order.request_id, entry_id)

    def after_placing(self, entry_id: UUID) -> None:
        """Act on the entry, which is new or was found again."""


class _CreationView(_OrderView):
    type: ClassVar[str]

    @staticmethod
    def concurrency_key(request: HttpRequest) -> tuple[str, ...] | None:
        """Return the address whose lock the order will need. The request is not authenticated yet."""
        try:
            source = json.loads(request.body)["source"]
            return str(source["wallet_id"]), str(source.get("address")).lower()
        except LookupError, RecursionError, TypeError, ValueError:
            return None

    def prepare(self, request: ApiRequest, **ids: str) -> _Placement:
        body = parse_order(self.type, request.body().fields())
        if request.vault_ids is not None:
            selectors.get_wallet(request.organisation, body.source.wallet_id, request.vault_ids)
        order = orders.build_order(request.credential.api_key, self.type, body)
        self._release = partial(restore.release, order, body.description, request.credential.signed_request)
        if earlier := orders.find_earlier(order):
            return order, lambda: earlier
        with restore.order_refusals_postponed(request.organisation, body):
            draft = Draft.prepare(request.organisation, self.type, request.credential.signed_request)
        return order, partial(orders.submit, order, draft)

    def after_placing(self, entry_id: UUID) -> None:
        self._release(entry_id)


class TransferView(_CreationView):
    type = "Withdrawal"

    @_operation(orders.SCOPES[type], "Transfer a coin or a token", body=_TRANSFERS)
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboSubmission:
        return self.place(request)


class ContractCallView(_CreationView):
    type = "ContractCall"

    @_operation(orders.SCOPES[type], "Call a contract", body=describe(CoboContractCall))
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboSubmission:
        return self.place(request)


class MessageSignView(_CreationView):
    type = "MessageSign"

    @_operation(orders.SCOPES[type], "Sign a message", body=describe(CoboMessage))
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboSubmission:
        return self.place(request)


class ReplacementView(_OrderView):
    def prepare(self, request: ApiRequest, **ids: str) -> _Placement:
        entry = selectors.get_entry(request.organisation, ids["transaction_id"], request.vault_ids)
        body = orders.parse_replacement(entry, request.body().fields())
        order = orders.build_order(request.credential.api_key, f"{self.action} {entry.pk}", body)
        if earlier := orders.find_earlier(order):
            return order, lambda: earlier
        prepared = orders.prepare_replacement(entry, body, drops=self.action == "drop")
        return order, partial(orders.replace, order, body, prepared, request.credential.signed_request)

    @_operation("transaction.manage", "Replace a signed transaction", body=_REPLACEMENTS)
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboSubmission:
        return self.place(request)


class CancelView(ApiView):
    @ApiOperation("transaction.manage", "Cancel a transaction before it is signed", TAG, uses_provider=True)
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboSubmission:
        entry = selectors.get_entry(request.organisation, ids["transaction_id"], request.vault_ids)
        with translate_errors(request.organisation.pk, "cancel"):
            ClientFields(request.optional_body().fields(), "").end()
            orders.cancel(request.actor, entry)
        return _respond(entry.details["request_id"], entry.pk)


class EstimateView(PreparingApiView[CoboFeeEstimate]):
    def prepare(self, request: ApiRequest, **ids: str) -> CoboFeeEstimate:
        fields = request.body().fields()
        if is_bitcoin_order(fields):
            body = estimates.CoboBitcoinEstimate.from_json(fields)
            return estimates.estimate_bitcoin_fee(request.organisation, body, request.vault_ids)
        is_call = fields.get("request_type") == "ContractCall"
        record = estimates.CoboCallEstimate if is_call else estimates.CoboTransferEstimate
        return estimates.estimate_fee(request.organisation, record.from_json(fields), request.vault_ids)

    @_operation("transaction.estimate_fee", "Estimate the fee of a transaction", body=_ESTIMATES)
    def handle_post(self, request: ApiRequest, **ids: str) -> CoboFeeEstimate:
        with translate_errors(request.organisation.pk):
            return self.prepared()
