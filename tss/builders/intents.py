"""The intent of a new request, which follows from its draft and from the versions of its voters' nodes."""

import secrets
from dataclasses import replace

from tss.abilities import SERVICE_ACCOUNT
from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.history_link import build_history_link
from tss.builders.node_versions import (
    FEATURE_VERSIONS,
    GAS_MARK,
    NAMED_FREEZES,
    POLICY_OPTIONS,
    PROVED_HISTORY,
    UNANIMOUS_ERASE,
    RequestVoters,
    find_history_feature,
    find_newest_feature,
    pick_newest,
)
from tss.builders.quorum_safety import count_operators_needed
from tss.builders.source_holders import find_required_decoding
from tss.documents import parse_policy
from tss.vault_snapshot import MAIN_CHANGING_TYPES, load_main_since
from vaults import upgrades
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from wire.ceremonies.ceremony_context import allowed_protocols
from wire.intents.intent import (
    CURVES,
    SIGN,
    Intent,
    IntentRequester,
)
from wire.policy.required_approvals import all_voters, required_votes
from wire.policy.vault_policy import VaultPolicy

# These actors are neither members nor API keys: `system` is the schedule or a management command, and
# `rpc_key` is a key in a URL (`quorate.rpc.rpc_keys`). An intent limits the length of the requester's id.
_SERVICE_ACTOR_KINDS = ("system", "rpc_key")
_MAX_REQUESTER = 64


def build_intent(
    context: CreationContext, draft: Draft, request_id: str, now: int
) -> tuple[Intent, RequestVoters]:
    """Return the intent and its voters. `now` is in Unix milliseconds. Raises ServiceError 2025 or 2029."""
    intent, source = _fill_intent(context, draft, request_id, now), draft.source
    _check_can_wait_for_backups(intent, draft, context.policy)
    decoding = find_required_decoding(source.active_set, context, intent.decoded_payloads) if source else ""
    if counted_as := decoding or (NAMED_FREEZES if draft.lifts is not None else ""):
        # The number of required approvals depends on `min_software`.
        intent = replace(intent, min_software=FEATURE_VERSIONS[counted_as])
    voters = _collect_voters(intent, context, draft)
    # Without the mark, older nodes can still sign top-ups as ordinary payments.
    if context.params.gas_for and voters.all_support(GAS_MARK):
        intent = replace(intent, gas_for=context.params.gas_for)
    feature = pick_newest(
        decoding,
        _find_document_feature(draft, context.policy),
        GAS_MARK if intent.gas_for else "",
        NAMED_FREEZES if _shows_named_freezes(intent, draft, context) else "",
        UNANIMOUS_ERASE if draft.approvals else "",
        # A node that joins the vault must be able to read all its entries.
        find_history_feature(context.history) if intent.makes_shares and context.tip else "",
    )
    return _choose_versions(intent, draft, voters, feature), voters


def _fill_intent(context: CreationContext, draft: Draft, request_id: str, now: int) -> Intent:
    """Return the intent as far as it does not depend on the voters' nodes."""
    # The clock may have been set back since the last change of the Main group.
    not_before = (
        max(now, load_main_since(context.vault.pk) + 1) if context.type in MAIN_CHANGING_TYPES else now
    )
    source, protocols = draft.source, allowed_protocols(context.type, draft.batch)
    return Intent(
        organisation_id=str(context.vault.organisation_id),
        vault_id=str(context.vault.id),
        request_id=request_id,
        type=context.type,
        source=source.active_set.reference() if source else None,
        target=draft.target_reference(),
        expected=draft.expected,
        eligible=tuple(holder.node_id for holder in source.eligible) if source else (),
        replaces=draft.replaces,
        retires=draft.retires,
        new_policy_hash=draft.new_policy_hash,
        original_main=draft.original_main,
        remaining_recovery=draft.remaining_recovery,
        operators_needed=count_operators_needed(draft.manifest, context),
        overlap_accepted=context.params.accept_overlap,
        curves=tuple(key.curve for key in draft.expected) or CURVES,
        protocol=protocols[0],
        min_software=FEATURE_VERSIONS[protocols[0]],
        policy_hash=context.policy.hash(),
        requester=_build_requester(context.params.actor),
        not_before=not_before,
        expires=not_before + context.policy.request_lifetime,
        nonce=secrets.token_bytes(32),
        description=context.params.description,
        sign=draft.batch,
        export=context.params.recipient,
        importer=context.params.brought.importer if context.params.brought else None,
        history=build_history_link(context, draft),
    )


def _check_can_wait_for_backups(intent: Intent, draft: Draft, current: VaultPolicy) -> None:
    policy = parse_policy(draft.new_policy) if draft.new_policy else current
    if policy.erase_after_backup and intent.history is None and intent.type != SIGN:
        raise wrong_state("`erase_after_backup` needs a proved history. Switch the vault to one first.")


def _find_document_feature(draft: Draft, policy: VaultPolicy) -> str:
    """Return the newest feature of the request's batch, rosters and policies."""
    rosters = (draft.manifest, draft.source.active_set.manifest if draft.source else None)
    policies = (policy, parse_policy(draft.new_policy) if draft.new_policy else None)
    return find_newest_feature(draft.batch, rosters, policies)


def _shows_named_freezes(intent: Intent, draft: Draft, context: CreationContext) -> bool:
    """Return whether voters must read named freezes. A joining node verifies all earlier policy changes."""
    past = context.unproved if intent.makes_shares else None
    return draft.lifts is not None or (past is not None and past.has_named_freezes())


def _choose_versions(intent: Intent, draft: Draft, voters: RequestVoters, feature: str) -> Intent:
    """Set the protocol, `min_software`, and the lifted freezes, whose meaning depends on that version."""
    newest = pick_newest(feature, PROVED_HISTORY) if intent.history else feature
    protocol, min_software = voters.choose_protocol(allowed_protocols(intent.type, draft.batch), newest)
    upgrades.require_finished(FEATURE_VERSIONS[newest], "This request")
    # A holder's clock may be ahead, and no request can name a freeze before its time.
    lifts = tuple(freeze for freeze in draft.lifts or () if freeze.time <= intent.not_before)
    intent = replace(intent, protocol=protocol, min_software=min_software, lifts=lifts)
    if draft.lifts is None and intent.names_freezes:
        # Neither the operator's `MIN_SOFTWARE` nor a proved history may change which freezes the request
        # lifts. An older node cannot read `history` or these options, whatever this field says.
        intent = replace(intent, min_software=FEATURE_VERSIONS["" if feature in POLICY_OPTIONS else feature])
    return intent


def _collect_voters(intent: Intent, context: CreationContext, draft: Draft) -> RequestVoters:
    """Return the votes that the intent needs, with the nodes and names of the voters and notified holders."""
    all_votes = required_votes(intent, draft.manifest, context.policy)
    names = dict(draft.told)
    if draft.source is not None:
        names |= {holder.node_id: holder.name for holder in draft.source.eligible}
    names |= {node_id: holder_info.name for node_id, holder_info in draft.seats.items()}
    nodes = context.get_nodes((*all_voters(all_votes), *draft.told))
    return RequestVoters(all_votes, nodes, names)


def _build_requester(actor: Actor) -> IntentRequester:
    """Return the actor as an intent names it. Raises ServiceError 2025 if it may not create requests."""
    api_key = actor.api_key.public_key if actor.api_key else ""
    if actor.member is not None:
        return IntentRequester(kind="member", id=str(actor.member.id), api_key=api_key)
    if actor.api_key is not None:
        return IntentRequester(kind=SERVICE_ACCOUNT, id=str(actor.api_key.id), api_key=api_key)
    kind, _, id = actor.label.partition(":")
    if kind in _SERVICE_ACTOR_KINDS:
        return IntentRequester(kind=SERVICE_ACCOUNT, id=id[:_MAX_REQUESTER], api_key="")
    raise ServiceError(ErrorCode.FORBIDDEN, "Only a member or an API key can create a request.")
