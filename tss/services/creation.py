"""Creation of a request: its parameters are validated and stored as an intent, with a row for each voter."""

import secrets
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial

from django.db import IntegrityError, transaction

from foundation.db import RawSql, execute_deferred, insert_sql
from tss.approval_cache import cache_approvals, cache_voters
from tss.builders import BUILDERS, Draft, RequestParams, quorum_safety, signing
from tss.builders.context import CreationContext, lock_and_load_context
from tss.builders.first_history import (
    HISTORY_KINDS,
)
from tss.builders.history_link import build_history_link, check_history_allows
from tss.builders.node_versions import (
    FEATURE_VERSIONS,
    GAS_MARK,
    NAMED_FREEZES,
    PROVED_HISTORY,
    RequestVoters,
    find_newest_feature,
    pick_newest,
)
from tss.builders.source_holders import find_required_decoding, is_own_node
from tss.documents import parse_policy
from tss.freezes import is_stopped_by_freeze
from tss.models import (
    COMPATIBLE_TYPES,
    OPEN_STATES,
    RequestType,
    TssRequest,
    Voter,
)
from tss.models.requests import SHARED_DOCUMENTS
from tss.models.shared_texts import TextPacker
from tss.representation import milliseconds
from tss.requests.lifecycle import record_creation
from tss.requests.preconditions import find_unsatisfiable_reason
from tss.requests.replaced_nodes import list_excluded
from tss.requests.stalled import load_stalls
from tss.requests.writes import batched_request_writes, defer_insert
from tss.selectors import count_scope
from tss.services.signed_requests import encode_signed_request
from tss.sync import notify_nodes, push_events
from tss.unproved_gate import open_unproved_past
from tss.vault_state import MAIN_CHANGING_TYPES, load_main_since
from tss.vote_tally import count_minimum_voters
from vaults import row_counts, upgrades
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, invalid, missing, wrong_state
from vaults.models import Node, NodeKind
from wire.ceremonies.ceremony_context import allowed_protocols
from wire.codec.canonical_json import CanonicalError
from wire.intents.intent import (
    CURVES,
    KEY_CREATION_TYPES,
    SHARING_TYPES,
    Intent,
    IntentRequester,
    intent_digest,
)
from wire.policy.required_approvals import SOURCE, TARGET, RequiredVote, all_voters, required_votes

# This actor creates the scheduled Refresh requests.
SCHEDULE_ACTOR = Actor.system("schedule")
_ID_TRIES = 5
_MAX_DESCRIPTION = 1000
_SERVICE_ACCOUNT = "robot"
# These actors are neither members nor API keys: `system` is the schedule or a management command, and
# `rpc_key` is a key in a URL (`quorate.rpc.rpc_keys`). An intent limits the length of the requester's id.
_SERVICE_ACTOR_KINDS = ("system", "rpc_key")
_MAX_REQUESTER = 64


def create_request(wish: RequestParams, *, savepoint: bool = True) -> TssRequest:
    """Create a request from the parameters in `wish`, and notify the holders that must approve its intent.

    Pass `savepoint=False` to save a savepoint if the caller rolls back its whole transaction on any error.
    Raises ServiceError 2003 or 2006 for invalid input, 2025 if R14 or the vault's policy forbids the request,
    2028 for an unknown group, and 2029 if the state of the group, the vault or another request prevents it.
    """
    if not wish.type:
        raise missing("type")
    if wish.type not in RequestType.values:
        raise invalid("type", f"must be one of {', '.join(RequestType.values)}")
    if len(wish.description) > _MAX_DESCRIPTION:
        raise invalid("description", f"must be text of at most {_MAX_DESCRIPTION} characters")
    for field, value in (("sign", wish.batch), ("export", wish.recipient), ("import", wish.brought)):
        if value is not None and wish.type.lower() != field:
            raise invalid(field, f"is not allowed in a request of type {wish.type}")
    if wish.prove_history and wish.type != RequestType.POLICY_CHANGE:
        raise invalid("prove_history", f"is not allowed in a request of type {wish.type}")
    if wish.history and wish.type not in KEY_CREATION_TYPES:
        raise invalid("history", f"is not allowed in a request of type {wish.type}")
    if wish.history not in ("", *HISTORY_KINDS):
        raise invalid("history", f"must be {' or '.join(HISTORY_KINDS)}")
    with transaction.atomic(savepoint=savepoint):
        return _validate_and_create(wish, lock_and_load_context(wish))


def _validate_and_create(params: RequestParams, context: CreationContext) -> TssRequest:
    """Check the request against the state of its locked vault, and build and store it."""
    _check_creator(params)
    if context.vault.frozen_by is not None and is_stopped_by_freeze(params.type, params.vault.pk):
        raise wrong_state(
            f"The vault was frozen by {context.vault.frozen_by}. To unfreeze it, the Main group must approve "
            "a policy change."
        )
    check_history_allows(params)
    builders = BUILDERS | {RequestType.SIGN: partial(signing.build_sign, rows=context.signing)}
    draft = builders[RequestType(params.type)](params)
    _check_no_open_request(params, draft)
    _check_stalled(params, draft)
    for _ in range(_ID_TRIES):
        request, request_voters = _build_request(params, draft, context)
        voters = _build_voter_rows(request, params, draft, request_voters)
        try:
            _store_request(request, voters, params.actor, context)
        except IntegrityError:
            # The unique constraints decide between concurrent callers, whichever of them checked first.
            _check_no_open_request(params, draft)
            if not TssRequest.objects.filter(pk=request.pk).exists():
                raise
        else:
            return request
    raise ServiceError(
        ErrorCode.INTERNAL, "The coordinator could not generate an unused request id. Try again."
    )


def _check_creator(params: RequestParams) -> None:
    """Raise ServiceError 2025 unless the vault's policy lets the actor create this type of request (R12)."""
    allowed = params.vault_policy.creators.get(params.type, ())
    role = params.actor.member.role if params.actor.member is not None else _SERVICE_ACCOUNT
    if role not in allowed:
        allowed_roles = f"only these roles: {', '.join(allowed)}" if allowed else "nobody"
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            f"Under the vault policy, a request of type {params.type} may be created by {allowed_roles}.",
            "type",
        )


def _check_stalled(params: RequestParams, draft: Draft) -> None:
    """Raise ServiceError 2029 if the target group has a stalled ceremony that must be completed first (R26).

    A Recovery is exempt, because it is the way out if that ceremony cannot be completed. Requests that create
    no shares are exempt too.
    """
    if params.type == RequestType.RECOVERY or params.type not in SHARING_TYPES:
        return
    for stall in load_stalls(draft.target.vault_id):
        request = stall.ceremony.request
        if request.target_group == draft.target and not find_unsatisfiable_reason(request):
            raise wrong_state(
                f"All holders have already stored the new key shares of request {request.id}, which is "
                f"unfinished. Retry that request first. It is waiting for {stall.awaited_names}. If a node "
                "is lost, the other nodes accept no further shares for this group, so replace the group.",
                params.names.target,
            )


def _check_no_open_request(params: RequestParams, draft: Draft) -> None:
    """Raise ServiceError 2029 if an open request changes the target group. Sign requests never conflict."""
    if params.type == RequestType.SIGN:
        return
    others = TssRequest.objects.filter(target_group=draft.target, state__in=OPEN_STATES)
    if others.exclude(type=RequestType.SIGN).exists():
        raise wrong_state(
            "The group already has an open request. Wait until that request ends, or cancel it.",
            params.names.target,
        )


def _store_request(
    request: TssRequest, voters: Sequence[Voter], actor: Actor, context: CreationContext
) -> None:
    """Store the request with its voters and events, and notify the nodes. Raises IntegrityError."""
    inserts = _build_inserts(request)
    node_ids = cache_voters(request, voters)
    cache_approvals(request, [])
    events = push_events.prepare_request_events(request, voters, context.histories, context.vault.last_change)
    with transaction.atomic(), batched_request_writes():
        for insert in inserts:
            execute_deferred(insert)
        if request.type in COMPATIBLE_TYPES:
            row_counts.increment(count_scope(request.target_group_id))
        notify_nodes.wake_nodes(node_ids, events)
        for voter in voters:
            defer_insert(voter)
        record_creation(request, actor)


def _build_inserts(request: TssRequest) -> tuple[RawSql, RawSql]:
    """Return the INSERT of the shared documents, and the INSERT of the request with references to them.

    The documents are sent even if this process has stored them before, because a rollback or a restored
    database may have lost them. Postgres neither writes nor locks a document that it already has.
    """
    packer = TextPacker()
    packed = {name: packer.pack(getattr(request, name)) for name in SHARED_DOCUMENTS}
    packer.cache()
    return insert_sql(packer.rows(), "ON CONFLICT DO NOTHING"), insert_sql([request], stored=[packed])


def _generate_id(now: datetime) -> str:
    """Return a request id that sorts by time to the millisecond. Nodes upload lost requests in this order."""
    return f"{now:%Y%m%d%H%M%S}{now.microsecond // 1000:03d}{secrets.randbelow(10**15):015d}"


def _build_request(
    params: RequestParams, draft: Draft, context: CreationContext
) -> tuple[TssRequest, RequestVoters]:
    """Build the intent, the unsaved request row and the voters from a draft."""
    now = datetime.now(UTC)
    # The intent has milliseconds, and the row must have exactly the same expiry.
    now = now.replace(microsecond=now.microsecond // 1000 * 1000)
    not_before = milliseconds(now)
    if params.type in MAIN_CHANGING_TYPES:
        # The clock may have been set back since the last change of the Main group.
        not_before = max(not_before, load_main_since(params.vault.pk) + 1)
    lifetime = not_before - milliseconds(now) + params.vault_policy.request_lifetime
    expires = now + timedelta(milliseconds=lifetime)
    source, protocols = draft.source, allowed_protocols(params.type, draft.batch)
    intent = Intent(
        organisation_id=str(params.vault.organisation_id),
        vault_id=str(params.vault.id),
        request_id=_generate_id(now),
        type=params.type,
        source=source.active_set.reference() if source else None,
        target=draft.target_reference(),
        expected=draft.expected,
        eligible=tuple(holder.node_id for holder in source.eligible) if source else (),
        replaces=draft.replaces,
        retires=draft.retires,
        new_policy_hash=draft.new_policy_hash,
        original_main=draft.original_main,
        remaining_recovery=draft.remaining_recovery,
        operators_needed=quorum_safety.count_operators_needed(
            context.unerased_sets, draft.manifest, _get_loaded_nodes(draft)
        ),
        overlap_accepted=params.accept_overlap,
        curves=tuple(key.curve for key in draft.expected) or CURVES,
        protocol=protocols[0],
        min_software=FEATURE_VERSIONS[protocols[0]],
        policy_hash=params.vault_policy.hash(),
        requester=_build_requester(params.actor),
        not_before=not_before,
        expires=milliseconds(expires),
        nonce=secrets.token_bytes(32),
        description=params.description,
        sign=draft.batch,
        export=params.recipient,
        importer=params.brought.importer if params.brought else None,
        history=build_history_link(params, draft),
    )
    decoding = find_required_decoding(source.active_set, params, intent.decoded_payloads) if source else ""
    if counted_as := decoding or (NAMED_FREEZES if draft.lifts is not None else ""):
        # The number of required approvals depends on `min_software`.
        intent = replace(intent, min_software=FEATURE_VERSIONS[counted_as])
    request_voters = _collect_voters(intent, params, draft)
    rosters = (draft.manifest, source.active_set.manifest if source else None)
    rules = (params.vault_policy, parse_policy(draft.new_policy) if draft.new_policy else None)
    feature = decoding or find_newest_feature(draft.batch, rosters, rules)
    # Without the mark, older nodes can still sign top-ups as ordinary payments.
    if params.gas_for and request_voters.all_support(GAS_MARK):
        intent, feature = replace(intent, gas_for=params.gas_for), pick_newest(feature, GAS_MARK)
    # A node that joins the vault verifies all its policy changes.
    if draft.lifts is not None or (
        source
        and intent.makes_shares
        and (past := open_unproved_past(params.vault))
        and past.has_named_freezes()
    ):
        feature = pick_newest(feature, NAMED_FREEZES)
    newest = pick_newest(feature, PROVED_HISTORY) if intent.history else feature
    protocol, min_software = request_voters.choose_protocol(protocols, newest)
    upgrades.require_finished(FEATURE_VERSIONS[newest], "This request")
    # A holder's clock may be ahead, and no request can name a freeze before its time.
    lifts = tuple(freeze for freeze in draft.lifts or () if freeze.time <= intent.not_before)
    intent = replace(intent, protocol=protocol, min_software=min_software, lifts=lifts)
    if draft.lifts is None and intent.names_freezes:
        # Neither the operator's `MIN_SOFTWARE` nor a proved history may change which freezes the request
        # lifts. An older node cannot read `history`, whatever this field says.
        intent = replace(intent, min_software=FEATURE_VERSIONS[feature])
    try:
        encoded = intent.encode()
    except CanonicalError as error:
        raise invalid("description", error.message) from None
    request = TssRequest(
        id=intent.request_id,
        organisation_id=params.vault.organisation_id,
        vault=params.vault,
        target_group=draft.target,
        source_group=source.active_set.group if source else None,
        source_node_ids=list(params.source_node_ids or ()),
        type=params.type,
        description=params.description,
        requester_member=params.actor.member,
        replaces=params.replaces,
        external_id=params.external_id,
        signed_request=encode_signed_request(params),
        intent=encoded.decode(),
        digest=intent_digest(encoded).hex(),
        manifest=draft.manifest.encode().decode(),
        source_manifest=source.active_set.group.manifest if source else "",
        policy=params.vault.policy,
        new_policy=draft.new_policy,
        approvals_needed=count_minimum_voters(request_voters.votes),
        protocol_minimum=count_minimum_voters(
            [_without_policy(vote, intent) for vote in request_voters.votes]
        ),
        created_at=now,
        updated_at=now,
        expires_at=expires,
    )
    seats = [holder for held in (draft.held, source and source.active_set) if held for holder in held.holders]
    excluded = list_excluded(request, seats).intersection(all_voters(request_voters.votes))
    if any(len(set(vote.node_ids) - excluded) < vote.needed for vote in request_voters.votes if excluded):
        raise wrong_state(
            f"The request needs the approval of node {min(excluded)}, which is replaced in this vault. "
            "Replace it in this group too.",
            params.names.target,
        )
    request.excluded_nodes = " ".join(sorted(excluded))
    return request, request_voters


def _get_loaded_nodes(draft: Draft) -> dict[str, Node]:
    """Return the nodes that were already loaded for the draft, by id."""
    return {holder.node_id: holder.node for holder in draft.source.eligible} if draft.source else {}


def _collect_voters(intent: Intent, params: RequestParams, draft: Draft) -> RequestVoters:
    """Return the votes that the intent needs, with the nodes and names of the voters and notified holders."""
    all_votes = required_votes(intent, draft.manifest, params.vault_policy)
    names = dict(draft.told)
    if draft.source is not None:
        names |= {holder.node_id: holder.name for holder in draft.source.eligible}
    names |= {node_id: holder_info.name for node_id, holder_info in draft.seats.items()}
    nodes = quorum_safety.load_nodes(
        dict.fromkeys((*all_voters(all_votes), *draft.told)), _get_loaded_nodes(draft)
    )
    return RequestVoters(all_votes, nodes, names)


def _build_voter_rows(
    request: TssRequest, params: RequestParams, draft: Draft, request_voters: RequestVoters
) -> list[Voter]:
    """Return an unsaved `Voter` for each holder that votes or is notified.

    Raises ServiceError 2025 if only the requester's own nodes would vote.
    """
    sides = {
        side: {node_id for vote in request_voters.votes if vote.side == side for node_id in vote.node_ids}
        for side in (SOURCE, TARGET)
    }
    nodes = request_voters.nodes
    # R14: another person must consent, and the service signer is not a person.
    others = [
        nodes[node_id]
        for node_id in all_voters(request_voters.votes)
        if nodes[node_id].kind != NodeKind.SERVICE and not is_own_node(nodes[node_id], params.actor)
    ]
    if params.actor.member is not None and not others:
        raise ServiceError(
            ErrorCode.FORBIDDEN,
            "All holders who could approve this request belong to the requester. At least one other person "
            "must approve it.",
        )
    return [
        Voter(
            request_id=request.pk,
            node=nodes[node_id],
            name=request_voters.names[node_id],
            source=node_id in sides[SOURCE],
            target=node_id in sides[TARGET],
            counts_as_source=node_id in sides[SOURCE] and not is_own_node(nodes[node_id], params.actor),
            signer=node_id in draft.seats and draft.seats[node_id].signer,
        )
        for node_id in dict.fromkeys((*all_voters(request_voters.votes), *draft.told))
    ]


def _without_policy(vote: RequiredVote, intent: Intent) -> RequiredVote:
    """Return the vote with only the approvals that the protocol needs, ignoring the vault's policy."""
    if vote.side == SOURCE and intent.source is not None:
        return replace(vote, needed=intent.source.threshold)
    return vote


def _build_requester(actor: Actor) -> IntentRequester:
    """Return the actor as an intent names it. Raises ServiceError 2025 if it may not create requests."""
    api_key = actor.api_key.public_key if actor.api_key else ""
    if actor.member is not None:
        return IntentRequester(kind="member", id=str(actor.member.id), api_key=api_key)
    if actor.api_key is not None:
        return IntentRequester(kind=_SERVICE_ACCOUNT, id=str(actor.api_key.id), api_key=api_key)
    kind, _, id = actor.label.partition(":")
    if kind in _SERVICE_ACTOR_KINDS:
        return IntentRequester(kind=_SERVICE_ACCOUNT, id=id[:_MAX_REQUESTER], api_key="")
    raise ServiceError(ErrorCode.FORBIDDEN, "Only a member or an API key can create a request.")
