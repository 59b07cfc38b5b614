"""API views that read transactions and callback messages."""

from functools import partial
from uuid import UUID

from django.db.models import Prefetch, Q, QuerySet

from quorate.cobo import callbacks, opt_in, selectors, statuses
from quorate.cobo.api import query
from quorate.cobo.models import Entry, Order, drop_id
from quorate.cobo.networks.adapter import list_adapters
from quorate.cobo.representation import serialize_entries, serialize_entry
from quorate.cobo.responses import CALLBACK_STATUSES, TYPES, CoboCallbackMessage, CoboTransaction
from quorate.networks.api.query import parse_texts, parse_times
from quorate.payments.drivers import list_drivers
from quorate.webhooks.representation import show_url
from tss.api.filters import DIRECTIONS
from tss.representation import milliseconds
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import TEXT, TIME, ApiOperation, QueryParameter, choice
from vaults.api.pagination import PageOrder, paginate
from vaults.models import Member
from vaults.responses import Page

TAG = "Cobo transactions"
_TIMES = ("min_created_timestamp", "max_created_timestamp")
_ENTRY_IDS = {"transaction_ids": "pk", "cobo_ids": "pk", "wallet_ids": "wallet", "vault_id": "wallet__vault"}
_MESSAGE_IDS = {"callback_message_ids": "pk", "transaction_ids": "entry", "wallet_ids": "entry__wallet"}
_PARAMETERS = (
    QueryParameter("request_id", TEXT, "Filter by your id"),
    QueryParameter("direction", choice(*DIRECTIONS), "By default, the oldest transaction comes first"),
    *(QueryParameter(name, TIME, "This bound is inclusive") for name in _TIMES),
    *query.KIND,
    *query.filters(*_ENTRY_IDS, "transaction_hashes", "types", "statuses", "chain_ids", "token_ids"),
)


class TransactionListView(ApiView):
    @ApiOperation("transaction.read", "List the transactions of all wallets", TAG, _PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboTransaction]:
        query.check_kind(request)
        request.query_choices("direction", DIRECTIONS)
        rows, order = (
            _filter_entries(request),
            PageOrder(descending=request.query_value("direction") == "DESC"),
        )
        page = paginate(rows, request, total=rows.count(), shape=lambda row: row, order=order)
        return {"data": serialize_entries(page["data"]), "pagination": page["pagination"]}


def _filter_entries(request: ApiRequest) -> QuerySet[Entry]:
    rows = selectors.select_entries(request.organisation, request.vault_ids)
    for column, values in (
        *((column, query.parse_ids(request, name)) for name, column in _ENTRY_IDS.items()),
        ("type", query.parse_list(request, "types", TYPES)),
        ("chain_id", query.parse_chains(request)),
        ("token_id", query.parse_list(request, "token_ids")),
    ):
        rows = rows.filter(**{f"{column}__in": values}) if values else rows
    if names := query.parse_list(request, "statuses", statuses.NAMES):
        rows = rows.filter(opt_in.select_statuses(names))
    if names := parse_texts(request, "request_id"):
        ordered = Order.objects.filter(organisation=request.organisation, request_id__in=names)
        native = (each.transfers.filter(external_id__in=names).values("pk") for each in list_drivers())
        rows = rows.filter(pk__in=ordered.values("entry").union(*native))
    if hashes := [each.lower() for each in query.parse_list(request, "transaction_hashes")]:
        has_hash, keys = Q(transaction_hash__in=hashes), list[UUID]()
        for driver in list_drivers():
            attempts = driver.attempts.filter(has_hash).values_list("transfer", "cancels")
            keys += (drop_id(key) if cancels else key for key, cancels in attempts)
        for adapter in list_adapters():
            keys += adapter.reader.deposits.filter(has_hash).values_list("pk", flat=True)
        rows = rows.filter(pk__in=keys)
    return rows.filter(parse_times(request, *_TIMES))


class TransactionDetailView(ApiView):
    @ApiOperation("transaction.read", "Get a transaction", TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> CoboTransaction:
        return serialize_entry(
            selectors.get_entry(request.organisation, ids["transaction_id"], request.vault_ids)
        )


class CallbackMessageListView(ApiView):
    @ApiOperation(
        "callback.read", "List finished callbacks", TAG, query.filters(*_MESSAGE_IDS, "request_ids", "status")
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[CoboCallbackMessage]:
        rows = Order.objects.filter(
            request.in_vaults("entry__wallet__vault"), organisation=request.organisation
        ).prefetch_related(
            Prefetch("entry", selectors.select_entries(request.organisation, request.vault_ids))
        )
        for column, values in (
            *((column, query.parse_ids(request, name)) for name, column in _MESSAGE_IDS.items()),
            ("request_id", query.parse_list(request, "request_ids")),
            ("callback_status", query.parse_list(request, "status", CALLBACK_STATUSES) or CALLBACK_STATUSES),
        ):
            rows = rows.filter(**{f"{column}__in": values}) if values else rows
        page = paginate(rows, request, total=rows.count(), shape=lambda row: row)
        shown = serialize_entries([each.entry for each in page["data"]], with_signature=False)
        messages = map(partial(_serialize_message, request.actor.member), page["data"], shown, strict=True)
        return {"data": list(messages), "pagination": page["pagination"]}


def _serialize_message(reader: Member | None, order: Order, data: CoboTransaction) -> CoboCallbackMessage:
    return {
        "id": str(order.pk),
        "request_id": order.request_id,
        "transaction_id": str(order.entry_id),
        "wallet_id": str(order.entry.wallet_id),
        "url": show_url(order.callback_url, reader),
        "data": data,
        "status": order.callback_status,
        "result": callbacks.RESULTS.get(order.callback_status),
        "created_timestamp": milliseconds(order.created_at),
        "updated_timestamp": milliseconds(order.updated_at),
    }
