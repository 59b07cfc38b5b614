"""API views for TSS requests that are compatible with Cobo's API."""

from collections.abc import Sequence

from tss import responses, selectors, services
from tss.api.schemas import COMPATIBLE_CANCELLATION, NEW_COMPATIBLE_REQUEST
from tss.builders.params import COMPATIBLE, RequestParams
from tss.models import OPEN_STATES, RequestType, TssRequest
from tss.reports.review_flags import describe_consequences
from tss.representation import serialize_request
from vaults.api.base import ApiRequest, ApiView
from vaults.api.declared import Body
from vaults.api.operations import UUID, ApiOperation, QueryParameter
from vaults.api.pagination import paginate
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.api.views import require_vault
from vaults.errors import invalid, missing
from vaults.responses import Page, VaultHistory
from vaults.scopes import CANCEL_SCOPE, KEY_CHANGE_SCOPE
from vaults.selectors import get_group, parse_id
from wire.intents.intent import KEY_CREATION_TYPES, SIGN


class CompatibleRequestListView(ApiView):
    @ApiOperation(
        "mpc_key_group.read",
        "List a group's TSS requests",
        "TSS requests",
        (
            QueryParameter("key_share_holder_group_id", UUID, "The target group", required=True),
            *PAGE_PARAMETERS,
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[responses.TSSRequest]:
        vault = require_vault(request, ids["vault_id"])
        group_id = request.query_value("key_share_holder_group_id")
        if not group_id:
            raise missing("key_share_holder_group_id")
        if parse_id(group_id) is None:
            raise invalid("key_share_holder_group_id", "must be a UUID")
        group = get_group(vault=vault, group_id=group_id)
        rows = selectors.select_compatible_requests(vault=vault, group_id=group.id)
        return paginate(rows, request, total=selectors.count_compatible_requests(group.id), shape=_serialize)

    @ApiOperation(KEY_CHANGE_SCOPE, "Create a TSS request", "TSS requests", body=NEW_COMPATIBLE_REQUEST)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        vault = require_vault(request, ids["vault_id"])
        body = Body(request.body(), NEW_COMPATIBLE_REQUEST)
        source_group_id, source_node_ids = _parse_source(body, body["type"])
        params = RequestParams(
            actor=request.actor,
            vault=vault,
            type=body["type"],
            target_group_id=body[COMPATIBLE.target],
            source_group_id=source_group_id,
            source_node_ids=source_node_ids,
            description=body["description"],
            accept_overlap=body["accept_overlap"],
            history=body["history"],
        )
        return _serialize(services.create_request(params))


class CompatibleRequestDetailView(ApiView):
    @ApiOperation("mpc_key_group.read", "Get a TSS request", "TSS requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        return _serialize(_get_request(request, ids))


class CompatibleRequestCancelView(ApiView):
    @ApiOperation(
        CANCEL_SCOPE,
        "Cancel a TSS request",
        "TSS requests",
        body=COMPATIBLE_CANCELLATION,
        body_required=False,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        row, body = _get_request(request, ids), Body(request.optional_body(), COMPATIBLE_CANCELLATION)
        cancelled = services.cancel_request(actor=request.actor, request=row, comment=body["reason"])
        # Cobo responds to a cancellation with Success. `state` and every later read show the real status.
        return {**serialize_request(cancelled), "status": "Success"}


def build_creation_notes(created: TssRequest, known: Sequence[str] = ()) -> responses.CreationNotes:
    """Return an open request's warnings, after the `known` ones, and the history of a first key."""
    if created.state not in OPEN_STATES or created.type == SIGN:
        return {}
    warnings = [*known, *describe_consequences(created)]
    notes: responses.CreationNotes = {"warnings": warnings} if warnings else {}
    if created.type not in KEY_CREATION_TYPES:
        return notes
    history: VaultHistory = {"proved": True, "conflict": False, "nodes_to_upgrade": []}
    return {**notes, "history": history}


def _serialize(row: TssRequest) -> responses.TSSRequest:
    """Serialize a request. As in Cobo's API, creating, reading and listing it return the same object."""
    return {**serialize_request(row), **build_creation_notes(row)}


def _parse_source(body: Body, type: str) -> tuple[str, list[str] | None]:
    """Return the source group's id and the node ids that the client chose. Raises ServiceError 2003, 2006."""
    source = body[COMPATIBLE.source_object]
    # Cobo's demo backend sends {"key_share_holder_group_id": ""} with a KeyGen.
    if source is None or (type == RequestType.KEY_GEN and not any(source.reader.fields().values())):
        return "", None
    # Cobo's Java SDK sends an empty list where its user names no nodes.
    return source["key_share_holder_group_id"], source["tss_node_ids"] or None


def _get_request(request: ApiRequest, ids: dict[str, str]) -> TssRequest:
    vault = require_vault(request, ids["vault_id"])
    return selectors.get_compatible_request(vault=vault, request_id=ids["tss_request_id"])
