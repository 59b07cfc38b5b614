"""Native API views, which Cobo's API does not have: requests of every type, and reports on a request."""

from typing import cast

from django.db.models import QuerySet

from foundation.db import Batched, gather, run_batched
from tss import responses, selectors, services
from tss.api import filters
from tss.api.cobo_compatible import build_creation_notes
from tss.api.schemas import (
    CANCELLATION,
    EXPECTED_GROUP_PARAMETER,
    LIST_PARAMETERS,
    NEW_COMMENT,
    NEW_REQUEST,
    REPLACEMENT,
)
from tss.builders.params import NATIVE, RequestParams
from tss.ceremonies import signatures
from tss.documents import parse_intent
from tss.models import OPEN_STATES, RequestType, TssRequest
from tss.reports import explanation, timeline, verification_documents
from tss.reports.participants import report_abilities
from tss.representation import milliseconds, serialize_objection, serialize_request
from tss.requests.lifecycle import end_wakeup_key
from tss.services.comments import add_comment
from tss.services.proposed_tokens import check_proposed_tokens
from tss.services.reminders import remind_holders
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.declared import Body
from vaults.api.operations import UUID, ApiOperation, QueryParameter
from vaults.api.pagination import paginate_without_total
from vaults.api.views import require_vault
from vaults.scopes import CANCEL_SCOPE, COMMENT_SCOPE, KEY_CHANGE_SCOPE, PAY_SCOPE
from vaults.services import HolderChoice
from wire.summaries import transaction_expiry

_READ_SCOPE = "mpc_key_group.read"
_BY_TYPE = f"A Sign needs the scope `{PAY_SCOPE}`, and every other type `{KEY_CHANGE_SCOPE}`."
_UNTIL_ENDED = "the request has ended"


class VaultRequestListView(PreparingApiView[list[str]]):
    @ApiOperation(_READ_SCOPE, "List a vault's requests", "Requests", LIST_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.RequestPage:
        vault = require_vault(request, ids["vault_id"])
        return _list_requests(request, selectors.select_requests(request.organisation).filter(vault=vault))

    def prepare(self, request: ApiRequest, **ids: str) -> list[str]:
        body = request.body()
        if body.fields().get("type") != RequestType.POLICY_CHANGE:
            return []
        request.require_scope(KEY_CHANGE_SCOPE)
        vault = require_vault(request, ids["vault_id"])
        return check_proposed_tokens(vault, Body(body, NEW_REQUEST)["policy"], "policy.")

    @ApiOperation(
        PAY_SCOPE,
        "Create a request of any type",
        "Requests",
        (EXPECTED_GROUP_PARAMETER,),
        body=NEW_REQUEST,
        description=_BY_TYPE,
        other_scope=KEY_CHANGE_SCOPE,
        waits_until=_UNTIL_ENDED,
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        vault = require_vault(request, ids["vault_id"])
        filters.parse_uuids(request, EXPECTED_GROUP_PARAMETER.name)
        warnings, body = self.prepared(), Body(request.body(), NEW_REQUEST)
        request.require_scope(_choose_scope(body["type"]))
        holders, imported_keys, external_id = body["holders"] or (), body["import"], body["external_id"]
        params = RequestParams(
            actor=request.actor,
            vault=vault,
            type=body["type"],
            target_group_id=body[NATIVE.target],
            source_group_id=body[NATIVE.source],
            source_node_ids=body[NATIVE.source_nodes],
            description=body["description"],
            accept_overlap=body["accept_overlap"],
            holders=[
                HolderChoice(holder.tss_node_id, holder.name, signer=holder.signer) for holder in holders
            ],
            threshold=body["threshold"],
            policy=body["policy"],
            prove_history=body["prove_history"],
            history=body["history"],
            original_main=body["original_main"],
            batch=body["sign"],
            recipient=body["export"],
            brought=imported_keys,
            external_id=external_id,
            signed_call=request.credential.signed_request if external_id else None,
            names=NATIVE,
        )
        tss_request = services.create_request(params, savepoint=False)
        notes = build_creation_notes(tss_request, warnings)
        request.listen(end_wakeup_key(tss_request.pk))
        request.wait_until_final(_READ_SCOPE, lambda: _read_response(request, tss_request.pk, notes))
        return {**_serialize_with_notes(tss_request), **notes}


class RequestListView(ApiView):
    @ApiOperation(
        _READ_SCOPE,
        "List the requests of all vaults",
        "Requests",
        (QueryParameter("vault_id", UUID, "Filter by vault"), *LIST_PARAMETERS),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.RequestPage:
        rows = selectors.select_requests(request.organisation).filter(request.in_vaults())
        if vault_ids := filters.parse_uuids(request, "vault_id"):
            vaults = [require_vault(request, str(id)) for id in vault_ids]
            rows = rows.filter(vault__in=vaults)
        return _list_requests(request, rows)


def _list_requests(request: ApiRequest, rows: QuerySet[TssRequest]) -> responses.RequestPage:
    rows = filters.apply_filters(rows, request)
    return paginate_without_total(rows, request, shape=serialize_request, order=filters.parse_order(request))


class RequestDetailView(ApiView):
    """A single request. A Sign request includes its signatures once they exist."""

    @ApiOperation(_READ_SCOPE, "Get a request", "Requests", waits_until=_UNTIL_ENDED)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        request_id = ids["tss_request_id"]
        request.listen(end_wakeup_key(request_id))
        result, ended = run_batched(_read_response(request, request_id))
        if not ended:
            request.wait_until_final(_READ_SCOPE, lambda: _read_response(request, request_id))
        return result


def _read_response(
    request: ApiRequest, request_id: str, notes: responses.CreationNotes | None = None
) -> Batched[tuple[responses.TSSRequest, bool]]:
    """Read the request with its signatures, and return its JSON and whether it has ended."""
    tss_request, rows = yield from gather(
        selectors.read_request(request.organisation, request_id), selectors.read_signatures(request_id)
    )
    request.check_vault(tss_request.vault_id, "TSS request")
    ended = tss_request.state not in OPEN_STATES
    if tss_request.type != RequestType.SIGN:
        result = serialize_request(tss_request)
        if objections := (yield from selectors.read_objections(request_id)):
            result["objections"] = list(map(serialize_objection, objections))
        return {**result, **notes} if notes else result, ended
    stored = signatures.serialize_signatures(tss_request, rows)
    # The decoders in `chains` and `wire` build these entries, and cannot import the response type.
    signed = cast(list[responses.Signed], signatures.assemble_signed_payloads(tss_request, stored))
    return {**_serialize_with_notes(tss_request), "signatures": stored, "signed": signed}, ended


def _serialize_with_notes(tss_request: TssRequest) -> responses.TSSRequest:
    """Serialize a request with the notes that the requester of a signature should read before the vote."""
    batch = parse_intent(tss_request.intent).sign
    result = serialize_request(tss_request)
    if batch:
        result["notes"] = [*transaction_expiry.expiry_notes(batch)]
    return result


class ExportPackageView(ApiView):
    """The result of an Export, which the recipient's node opens with `export open`."""

    @ApiOperation(
        _READ_SCOPE,
        "Get the encrypted result of an Export request, which only its recipient can open",
        "Requests",
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.ExportPackage:
        return verification_documents.build_export_package(_get_request(request, ids))


class ExplanationView(ApiView):
    @ApiOperation(_READ_SCOPE, "Explain a request's state and what to do next", "Requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Explanation:
        return explanation.explain_request(_get_request(request, ids), request.vault_ids)


class AbilitiesView(ApiView):
    @ApiOperation(_READ_SCOPE, "List what each member and holder can do about a request", "Requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Abilities:
        return report_abilities(_get_request(request, ids))


class TimelineView(ApiView):
    @ApiOperation(_READ_SCOPE, "List a request's events in order", "Requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Timeline:
        return timeline.build_timeline(_get_request(request, ids))


class IntentDocumentsView(ApiView):
    """The documents that the offline verifier needs (R3)."""

    @ApiOperation(_READ_SCOPE, "Get the documents for the offline verifier", "Requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.IntentDossier:
        return verification_documents.build_intent_documents(_get_request(request, ids))


class ReceiptView(ApiView):
    """A receipt from which the offline verifier reports who approved which signature."""

    @ApiOperation(_READ_SCOPE, "Get a receipt to verify approvals and signatures offline", "Requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Receipt:
        return verification_documents.build_receipt(_get_request(request, ids))


class ApprovalsView(ApiView):
    """The holders' decisions, exactly as they were signed."""

    @ApiOperation(_READ_SCOPE, "List signed decisions and refusals", "Requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Approvals:
        return verification_documents.serialize_decisions(_get_request(request, ids))


class EvidenceView(ApiView):
    """Pairs of conflicting signed messages, which cannot both be honest (R22)."""

    @ApiOperation(_READ_SCOPE, "List conflicting signed messages", "Requests")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Evidence:
        return verification_documents.serialize_evidence(_get_request(request, ids))


class RequestCancelView(ApiView):
    @ApiOperation(CANCEL_SCOPE, "Cancel a request", "Requests", body=CANCELLATION, body_required=False)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        row, reason = _get_request(request, ids), Body(request.optional_body(), CANCELLATION)["reason"]
        return serialize_request(services.cancel_request(actor=request.actor, request=row, comment=reason))


class RequestCommentView(ApiView):
    @ApiOperation(COMMENT_SCOPE, "Comment on a request", "Requests", body=NEW_COMMENT)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Comment:
        row, text = _get_request(request, ids), Body(request.body(), NEW_COMMENT)["text"]
        added = add_comment(actor=request.actor, request=row, text=text)
        return {"comment_id": str(added.pk), "text": added.text, "time": milliseconds(added.created_at)}


class RequestRemindView(ApiView):
    @ApiOperation(
        PAY_SCOPE,
        "Remind the holders who have not voted, at most once an hour",
        "Requests",
        description=_BY_TYPE,
        other_scope=KEY_CHANGE_SCOPE,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        row = _get_request(request, ids)
        request.require_scope(_choose_scope(row.type))
        remind_holders(actor=request.actor, request=row)
        return serialize_request(row)


class RequestRetryView(ApiView):
    @ApiOperation(
        PAY_SCOPE, "Retry a failed request", "Requests", description=_BY_TYPE, other_scope=KEY_CHANGE_SCOPE
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        row = _get_request(request, ids)
        request.require_scope(_choose_scope(row.type))
        return serialize_request(services.retry_request(actor=request.actor, request=row))


class RequestReplaceView(ApiView):
    """The replacement of a payment that is signed but not mined."""

    @ApiOperation(PAY_SCOPE, "Speed up or cancel a stuck payment", "Requests", body=REPLACEMENT)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.TSSRequest:
        body = Body(request.body(), REPLACEMENT)
        signed_call = request.credential.signed_request if body["external_id"] else None
        replacement = services.replace_request(
            actor=request.actor,
            request=_get_request(request, ids),
            signed_call=signed_call,
            **body.read_all(),
        )
        return serialize_request(replacement)


def _choose_scope(type: str) -> str:
    return PAY_SCOPE if type == RequestType.SIGN else KEY_CHANGE_SCOPE


def _get_request(request: ApiRequest, ids: dict[str, str]) -> TssRequest:
    row = selectors.get_request(organisation=request.organisation, request_id=ids["tss_request_id"])
    request.check_vault(row.vault_id, "TSS request")
    return row
