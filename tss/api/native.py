"""Requests of every type, and what is to be known about one: our own calls beside the compatible ones."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Any

from runtime.prepared import Question, ahead
from tss import selectors, services
from tss.api import filters
from tss.api.schemas import LIST
from tss.api.transfers import AskedImport
from tss.api.views import description_of
from tss.builders.wish import NATIVE, Wish
from tss.ceremonies import signatures
from tss.documents import intent_of
from tss.models import OPEN_STATES, RequestType, TssRequest
from tss.reading import dossier, explain, timeline
from tss.representation import represent
from tss.requests.lifecycle import end_key
from vaults.api.base import ApiView, Call
from vaults.api.body import Body
from vaults.api.operations import UUID, Operation, Parameter, ref
from vaults.api.pagination import page
from vaults.api.views import vault_of
from vaults.errors import as_api_errors
from vaults.selectors import get_vault, vault_questions
from vaults.services import HolderChoice
from wire import lasting
from wire.asked_batch import read_batch
from wire.batch import Batch
from wire.manifest import MAX_PARTICIPANTS
from wire.record import Record, text
from wire.signed_request import read_external_id
from wire.transfer import Recipient

_READ = "mpc_key_group.read"
_ENDED = "the request has ended"


@dataclass(frozen=True)
class _Holder(Record):
    """Of a Reshare."""

    DEFAULTS = True

    tss_node_id: Annotated[str, text()]
    name: Annotated[str, text(empty=True)] = ""
    signer: bool = False


class VaultRequests(ApiView):
    """The requests of one vault."""

    def asked_first(self, call: Call, **ids: str) -> Sequence[Question]:
        return vault_questions(call.organisation, ids["vault_id"])

    @Operation(_READ, "Requests of a vault", "Requests", LIST, answer=ref("RequestPage"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        vault = vault_of(call, ids["vault_id"])
        rows = filters.filtered(selectors.requests(call.organisation).filter(vault=vault), call)
        return page(rows, call, shape=represent, order=filters.order(call))

    @Operation(
        "mpc_key_group.create",
        "Make a request of any type",
        "Requests",
        body=ref("NewRequest"),
        answer=ref("TSSRequest"),
        waits=_ENDED,
    )
    def answer_post(self, call: Call, **ids: str) -> Any:
        vault = vault_of(call, ids["vault_id"])
        body = call.body()
        holders = body.parts("holders", _Holder, max_length=MAX_PARTICIPANTS)
        brought = body.part("import", AskedImport)
        external_id = _external_id(body)
        wish = Wish(
            actor=call.actor,
            vault=vault,
            type=body.text("type"),
            target_group_id=body.optional_text(NATIVE.target),
            source_group_id=body.optional_text(NATIVE.source),
            source_node_ids=body.strings(NATIVE.source_nodes, max_length=MAX_PARTICIPANTS),
            description=description_of(body),
            accept_overlap=body.boolean("accept_overlap"),
            holders=[HolderChoice(each.tss_node_id, each.name, signer=each.signer) for each in holders],
            threshold=body.optional_integer("threshold"),
            policy=body.document("policy"),
            original_main=body.optional_text("original_main"),
            batch=_batch(body),
            recipient=body.part("export", Recipient),
            brought=brought.brought() if brought else None,
            external_id=external_id,
            signed_call=call.credential.call if external_id else None,
            names=NATIVE,
        )
        request = services.create_request(wish, savepoint=False)
        call.listen(end_key(request.pk))
        _wait(call, request.pk)
        return _noted(request)


def _batch(body: Body) -> Batch | None:
    with as_api_errors():
        return read_batch(body.take("sign")) if body.has("sign") else None


def _external_id(body: Body) -> str:
    return read_external_id(body) if body.has("external_id") else ""


class AllRequests(ApiView):
    """The requests of all vaults."""

    @Operation(
        _READ,
        "Requests of all vaults",
        "Requests",
        (Parameter("vault_id", UUID, "Of this vault"), *LIST),
        answer=ref("RequestPage"),
        names=True,
    )
    def answer_get(self, call: Call, **ids: str) -> Any:
        rows = selectors.requests(call.organisation)
        if named := filters.uuids(call, "vault_id"):
            vaults = [get_vault(organisation=call.organisation, vault_id=str(each)) for each in named]
            rows = rows.filter(vault__in=vaults)
        return page(filters.filtered(rows, call), call, shape=represent, order=filters.order(call))


class OneRequest(ApiView):
    """A request; one that signs with its signatures, once it has them."""

    @Operation(_READ, "One request", "Requests", answer=ref("TSSRequest"), waits=_ENDED)
    def answer_get(self, call: Call, **ids: str) -> Any:
        asked = ids["tss_request_id"]
        call.listen(end_key(asked))
        with ahead(*_questions(call, asked)):
            whole, ended = _whole(call, asked)
        if not ended:
            _wait(call, asked)
        return whole


def _questions(call: Call, request_id: str) -> list[Question]:
    return [*selectors.questions(call.organisation, request_id), signatures.question(request_id)]


def _whole(call: Call, request_id: str) -> tuple[dict[str, Any], bool]:
    """The request with its signatures, and whether it has ended."""
    request = selectors.get_request(organisation=call.organisation, request_id=request_id)
    ended = request.state not in OPEN_STATES
    if request.type != RequestType.SIGN:
        return represent(request), ended
    made = signatures.represent(request)
    return {**_noted(request), "signatures": made, "signed": signatures.signed(request, made)}, ended


def _wait(call: Call, request_id: str) -> None:
    call.wait(_READ, lambda: _whole(call, request_id), _questions(call, request_id))


def _noted(request: TssRequest) -> dict[str, Any]:
    """With what whoever asks for a signature should know before people decide."""
    batch = intent_of(request.intent).sign
    return represent(request) | ({"notes": [*lasting.notes(batch)]} if batch else {})


class ExportPackage(ApiView):
    """What an Export ends with, for `export open` of the recipient's node."""

    @Operation(_READ, "What only the recipient can open", "Requests", answer=ref("ExportPackage"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return dossier.export_package(_request(call, ids))


class Explanation(ApiView):
    """Why the request is where it is, and what to do."""

    @Operation(_READ, "Why it stands where it stands, and what to do", "Requests", answer=ref("Explanation"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return explain.explain(_request(call, ids))


class Timeline(ApiView):
    """All that has happened, in order."""

    @Operation(_READ, "Every event, in order", "Requests", answer=ref("Timeline"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return timeline.timeline(_request(call, ids))


class IntentDossier(ApiView):
    """All that the stand-alone verifier needs (R3)."""

    @Operation(_READ, "All that the stand-alone verifier needs", "Requests", answer=ref("IntentDossier"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return dossier.intent(_request(call, ids))


class Receipt(ApiView):
    """Who approved which signature, for the stand-alone verifier to check and say."""

    @Operation(_READ, "Who approved what it signed, to check offline", "Requests", answer=ref("Receipt"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return dossier.receipt(_request(call, ids))


class Approvals(ApiView):
    """Who decided what, as they signed it."""

    @Operation(_READ, "Signed decisions, and refusals", "Requests", answer=ref("Approvals"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return dossier.approvals(_request(call, ids))


class RequestEvidence(ApiView):
    """Pairs of signed messages that cannot both be honest (R22)."""

    @Operation(_READ, "Conflicting signed messages", "Requests", answer=ref("Evidence"))
    def answer_get(self, call: Call, **ids: str) -> Any:
        return dossier.evidence(_request(call, ids))


class Cancel(ApiView):
    @Operation("mpc_key_group.delete", "Cancel a request", "Requests", answer=ref("TSSRequest"))
    def answer_post(self, call: Call, **ids: str) -> Any:
        return represent(services.cancel_request(actor=call.actor, request=_request(call, ids)))


class Retry(ApiView):
    @Operation("mpc_key_group.create", "Try a failed request again", "Requests", answer=ref("TSSRequest"))
    def answer_post(self, call: Call, **ids: str) -> Any:
        return represent(services.retry_request(actor=call.actor, request=_request(call, ids)))


class Replace(ApiView):
    """Of a payment that is signed and not mined."""

    @Operation(
        "mpc_key_group.create",
        "Speed up a payment that is stuck, or call it off",
        "Requests",
        body=ref("Replacement"),
        answer=ref("TSSRequest"),
    )
    def answer_post(self, call: Call, **ids: str) -> Any:
        body = call.body()
        external_id = _external_id(body)
        replacement = services.replace_request(
            actor=call.actor,
            request=_request(call, ids),
            call_off=body.boolean("call_off"),
            rise=body.optional_integer("rise"),
            description=description_of(body),
            external_id=external_id,
            signed_call=call.credential.call if external_id else None,
        )
        return represent(replacement)


def _request(call: Call, ids: dict[str, str]) -> TssRequest:
    return selectors.get_request(organisation=call.organisation, request_id=ids["tss_request_id"])
