"""The node's one decision: may it take part in a request, and who must approve that?

`decide` is a pure function of a request with verified documents and a snapshot of what the node knows. The
node calls it before it approves, before its first protocol message, before each later round of a signature,
and under the database's lock just before a signature share or key share leaves.
"""

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace

from chains.decoders.effects import OperationEffect, OwnerChangeEffect
from signers.checks import intent_checks
from signers.checks.checked_request import Attempt, CheckedRequest, Verdict
from signers.checks.governance import freeze_checks, pending_restrictions, vote_counting
from signers.checks.governance.objections import OBJECTION
from signers.checks.governance.vote_counting import Exclusions
from signers.checks.history.proved_history import check_link
from signers.checks.node_snapshot import NodeSnapshot
from signers.checks.payments.repetition_rules import BEFORE_RECORDS
from signers.checks.request_warnings import RESTORED
from signers.checks.rules.local_policy import (
    ASK,
    AUTO,
    BY_PASSKEY,
    BY_STRICTNESS,
    ON_NODE,
    ON_NODE_ONLY,
    LocalRule,
)
from signers.checks.rules.rule_refusals import NOT_NOW
from signers.errors import RefusalError, format_utc, name_state
from signers.store.tables.requests import CODE, OPERATOR, RULE
from signers.store.tables.requests import PASSKEY as PASSKEY_VOTE
from wire.codec.fields import WireError
from wire.history.proofs import needs_further_proofs
from wire.holders.holder_card import BOTH, PASSKEY
from wire.holders.quorum_overlap import overlap_warning
from wire.intents.intent import POLICY_CHANGE, REFRESH, ROLE_CHANGE, Intent
from wire.node_api.setup_report import OUTDATED_RULES
from wire.policy.required_approvals import (
    check_can_be_changed,
    check_enough_holders,
    is_plain_switch,
    keeps_policy,
    required_votes,
)
from wire.policy.vault_policy import VaultPolicy
from wire.summaries.changes import list_changes
from wire.summaries.documents import ParsedDocuments
from wire.summaries.effects import is_fully_decoded

DELAYED, NOT_AUTOMATIC = "delayed", "not_automatic"
# The coordinator has reported that the request is closed and cannot be retried.
ALREADY_ENDED = "already_ended"
# These refusals are temporary: they can end although nobody changes a rule.
TEMPORARY_REFUSALS = (DELAYED, NOT_NOW, NOT_AUTOMATIC)
# This is the strictest verdict that an approval of each origin satisfies.
_SATISFIES = {RULE: AUTO, PASSKEY_VOTE: BY_PASSKEY, CODE: ASK, OPERATOR: ON_NODE}
_BY_RULES = "your node rules or your approval method require it"


def decide(request: CheckedRequest, known: NodeSnapshot) -> Verdict:
    """Return how the request may be approved, or raise RefusalError.

    If the request has an attempt, this node's approval must satisfy the verdict, and the votes must be won.
    """
    intent = request.intent
    check_not_ended(known.final_state, known.exclusions, known.card.node_id)
    intent_checks.check_time(intent, known.now)
    check_link(intent, known.history)
    if intent.source is not None:
        # The holder may have waived another policy for a switch. Only an entry can change it meanwhile.
        if not intent.is_switch:
            intent_checks.check_policy_is_current(intent, known.policy_hash)
        if known.source_retired:
            raise RefusalError("source_retired", f"group {intent.source.group_id} was retired")
    freeze_checks.check_not_frozen(intent, known.freezes)
    if not request.voter:
        verdict = Verdict()
    else:
        _check_outside_vote(request, known)
        # R30: a node that is behind its peers may only receive a new share.
        if known.quarantine is not None and known.card.node_id not in request.manifest.node_ids:
            raise RefusalError("quarantined", known.quarantine.message)
        if known.lacks_backup_password and known.card.node_id in request.manifest.node_ids:
            raise RefusalError(
                "no_backup_password",
                "the holder must first write down the backup password: start Quorate Signer to see it",
            )
        # An approval would make this node a signer, and the other holders would no longer be asked.
        if known.signing_obstacle is not None:
            raise known.signing_obstacle
        if intent.sign is not None and known.card.kind == "service" and known.rules.is_paused:
            raise RefusalError(
                OUTDATED_RULES,
                "policy.toml is outdated, and a service signer has nobody to ask: review and update the file"
                " with `policy --upgrade`",
            )
        _check_no_lockout(request, known)
        _check_returning_nodes(request, known)
        rules = _find_rules(request, known)
        verdict = _choose_approval(request, known, rules)
    vote_counting.check_no_veto(known.exclusions, known.card.node_id)
    if request.attempt is not None:
        _check_attempt(request, request.attempt, known, verdict)
    return verdict


def check_not_ended(final_state: str, exclusions: Exclusions, own_id: str) -> None:
    """Refuse a request that the coordinator has closed in any state but Failed (R13)."""
    if final_state:
        # A veto is the more precise reason.
        vote_counting.check_no_veto(exclusions, own_id)
        raise RefusalError(
            ALREADY_ENDED,
            f"this request has ended ({name_state(final_state)}) and cannot run again: create a new request",
        )


def _check_outside_vote(request: CheckedRequest, known: NodeSnapshot) -> None:
    """Refuse a payment of another group, unless its tier counts this node's approval (R42)."""
    own_id, count = known.card.node_id, next(iter(known.outside), None)
    if request.is_outside(own_id) and not (count and count.needed and own_id in count.voters.holders):
        raise RefusalError(
            "not_a_member", "this node does not sign this payment, and no tier counts its holder's approval"
        )


def _check_no_lockout(request: CheckedRequest, known: NodeSnapshot) -> None:
    """Refuse a request after which the Main group, or a new Recovery group, could approve nothing (R12)."""
    intent, roster = request.intent, request.manifest
    if is_plain_switch(intent, request.policy):
        return  # It locks nothing, and must come before the request that unlocks a vault.
    # A node that is replaced in another group loses its vote in the Main group too (R6).
    groups = [known.main] if known.main else []
    # A promoted group keeps the role "signing" in its roster, and a former Main group keeps "main".
    is_deciding = roster.group_id == known.main_group_id or roster.role == "recovery"
    is_deciding |= roster.role == "main" and not intent.target.certificate_hash
    # A Refresh keeps the roster, so it locks nothing that was not locked before.
    changes_voters = intent.makes_shares and intent.type != REFRESH and is_deciding
    if intent.type in (POLICY_CHANGE, ROLE_CHANGE) or changes_voters:
        groups.append((roster.threshold, frozenset(roster.node_ids)))
    gone = known.exclusions.revoked | {replaced.old for replaced in intent.replaces}
    pending = [state.policy for state in known.pending if state.policy is not None]
    try:
        if request.new_policy is not None:
            check_can_be_changed(request.new_policy)
        for policy in [request.new_policy] if request.new_policy else [request.policy, *pending]:
            for threshold, holders in groups:
                check_enough_holders(policy, len(holders - gone), threshold)
    except WireError as error:
        if not (intent.history and intent.history.settles and keeps_policy(intent, request.policy)):
            raise RefusalError("locks_vault", str(error)) from None
        # If every side of a conflict is locked, a settlement must come before the change that unlocks it.
        if not known.is_waived(f"{error}. Accept this only if no side of the conflict can be used"):
            raise RefusalError(
                "locks_vault",
                f"{error}. Settle on another side of the conflict. Only if no side can be used, run"
                f" `changes accept {request.digest.hex()}`, and lower the number afterwards",
            ) from None


def _check_returning_nodes(request: CheckedRequest, known: NodeSnapshot) -> None:
    """Refuse a roster that could give the key to the coordinator's operator and former holders (R38)."""
    # The demo has few nodes, which programs that try out the API move from group to group.
    if not known.returning or known.rules.demo:
        return
    services = {card.node_id for card in request.manifest.holders if card.kind == "service"}
    if len({*services, *known.returning}) >= request.manifest.threshold:
        names = ", ".join(name for node_id, name in known.returning.items() if node_id not in services)
        raise RefusalError(
            "returning_nodes",
            "nodes that prove no current share may belong to former holders, and together with any service"
            " signers they would reach the threshold. Pair a new node, and name it in the request, in place"
            f" of each of these: {names}",
        )


def _find_rules(request: CheckedRequest, known: NodeSnapshot) -> list[LocalRule]:
    """Return the rule that decides now, and then the rule that would decide after each pending change (R12).

    Raises RefusalError if one of them is missing, or if its delay is not over (R17).
    """
    rules = [known.rules.rule_for(known.rule_input)]
    rules += pending_restrictions.rules_after_changes(known.pending, known.rules, known.rule_input)
    due = known.first_seen + 1000 * max(rule.delay for rule in rules)
    if request.intent.type == POLICY_CHANGE:
        # A change that names no freezes would otherwise also lift a freeze that came after the approval.
        due = max(due, request.intent.not_before)
    if known.now < due:
        raise RefusalError(
            DELAYED,
            "the rule in policy.toml has a delay, so this node cannot approve the request before"
            f" {format_utc(due)}",
        )
    return rules


def _choose_approval(request: CheckedRequest, known: NodeSnapshot, rules: Sequence[LocalRule]) -> Verdict:
    """Return the least that approves a request which the `rules` allow (R10, R11, R33)."""
    action = max((rule.action for rule in rules), key=BY_STRICTNESS.index)
    passkey_alone = known.card.method == PASSKEY and request.intent.rule_type in known.rules.passkey_alone
    if request.is_outside(known.card.node_id):
        # R42: the signers cannot see how an approval came about, so it is always a person's.
        action, passkey_alone = max(action, ASK, key=BY_STRICTNESS.index), False
    unattended, awaits_people = action in (AUTO, BY_PASSKEY), False
    trusts_external_id = not all(rule.for_any_requester for rule in rules) and known.card.kind != "service"
    lacks_totals = known.lacks_totals and any(rule.per_day is not None for rule in rules)
    if silent := _find_silent_nodes(known, rules) if request.intent.sign else ():
        reason = "a holder in `not_frozen_by` has not recently stated that the vault is not frozen"
    elif request.intent.sign and known.rules.is_outdated and (unattended or passkey_alone):
        reason = "your policy.toml is outdated, and approves no payment by itself until you update it"
    elif action == ON_NODE or known.card.method == BOTH or known.quarantine is not None:
        reason = _BY_RULES
    elif _gives_share_without_proof(request.intent, known):
        reason = "the request gives a share to a node that has none"
    elif (limit := rules[0].refreshes_per_day) and known.automatic_refreshes >= limit:
        reason = "your rule has used up its `refreshes_per_day` for this group"
    elif _uses_unread_entries(known, rules[0]):
        reason = "your rule needs an entry of the address book that you have not read"
    elif (unattended or passkey_alone) and _lacks_overlap(request, known, rules):
        reason = "two quorums of the group need not overlap, so they could each make this payment"
    elif known.decided_payment.startswith(BEFORE_RECORDS) and trusts_external_id:
        reason = "the order is older than your node's records"
    elif known.restored and (unattended or passkey_alone):
        reason = "your node was restored from a backup, and you have not resumed its rules"
    elif lacks_totals:
        reason = "your node was restored, and does not know how much of the rule's `per_day` is used"
    elif shortfall := _explain_shortfall(request, known, rules) if unattended else "":
        reason, awaits_people = shortfall, not known.outside[0].is_met
    elif unattended and not (known.decided_payment and trusts_external_id):
        return Verdict(action, rules[0], "")
    else:
        reason = ""
    warnings = tuple(known.load_warnings())
    reason = reason or _explain_node_only(request, known, warnings)
    if not reason and passkey_alone:
        return Verdict(BY_PASSKEY, rules[0], "", warnings)
    if not reason and not known.fits_notification:
        reason = "the request is too long for a notification"
    return Verdict(
        ON_NODE if reason else ASK, rules[0], reason, warnings, silent, awaits_people, lacks_totals
    )


def _explain_shortfall(request: CheckedRequest, known: NodeSnapshot, rules: Sequence[LocalRule]) -> str:
    """Return why the outside approvals are not enough for a rule under any of the policies, or "" (R42)."""
    shortfall = next(filter(None, (x.explain_shortfall(rule) for x in known.outside for rule in rules)), "")
    # A service signer has nobody to ask, and does not protect against the coordinator (R1).
    if shortfall or known.card.kind == "service" or not any(rule.outside_approvals for rule in rules):
        return shortfall
    if request.intent.not_before <= known.restored_at:
        return "the request is older than your node's restore, so your node may have forgotten a veto of it"
    # Any other key may be the coordinator's own.
    listed = {key for rule in known.rules.rules for key in rule.requesters or ()}
    if repeated := [each.request_id for each in known.repetitions if each.api_key not in listed]:
        return f"request {repeated[0]} has the same payment, and no Main holder has approved both of them"
    return ""


def _uses_unread_entries(known: NodeSnapshot, rule: LocalRule) -> bool:
    """Return whether the rule would not decide with only the names and decimals that the holder has seen."""
    if known.seen_book is None:
        return False
    try:
        return known.rules.rule_for(replace(known.rule_input, book=known.seen_book)) != rule
    except RefusalError:
        return True


def _lacks_overlap(request: CheckedRequest, known: NodeSnapshot, rules: Sequence[LocalRule]) -> bool:
    """Return whether a rule relies on the node's record of payments, which other signers may have made."""
    roster = request.manifest
    if request.intent.sign is None or known.rules.allows_disjoint_quorums or known.card.kind == "service":
        return False
    is_disjoint = overlap_warning(roster.threshold, roster.participants, roster.count_service_signers())
    return bool(is_disjoint) and any(rule.pays_once for rule in rules)


def _gives_share_without_proof(intent: Intent, known: NodeSnapshot) -> bool:
    """Return whether the request may bring back a former holder, which only people can rule out (R11)."""
    others = {*(intent.history.repairs if intent.history and intent.makes_shares else ())} - {
        known.card.node_id
    }
    return bool(others) and known.card.kind != "service" and not known.rules.demo


def _find_silent_nodes(known: NodeSnapshot, rules: Sequence[LocalRule]) -> tuple[str, ...]:
    """Return the other nodes in `not_frozen_by` whose freeze the coordinator could be withholding (R13)."""
    silent = {
        node_id
        for rule in rules
        for node_id in rule.not_frozen_by or ()
        if not 0 <= known.now - known.not_frozen_at.get(node_id, 0) < 1000 * rule.not_frozen_s
    }
    return tuple(sorted(silent - {known.card.node_id}))


def _explain_node_only(request: CheckedRequest, known: NodeSnapshot, warnings: Sequence[str]) -> str:
    """Return why the holder must read the request on the node itself, or "" if nothing requires that."""
    intent, book = request.intent, request.policy.book
    documents = ParsedDocuments(
        intent, request.manifest, request.source_manifest, request.policy, request.new_policy, known.context
    )
    effects = [effect for decoded in intent.decoded_payloads for effect in decoded.effects]
    if any(row.alarm for row in list_changes(documents)):
        return "the request weakens the vault's protection"
    if intent.type in ON_NODE_ONLY:
        return _BY_RULES
    # The coordinator chooses the form of a PolicyChange, and needs the older form only for older nodes.
    if intent.type == POLICY_CHANGE and not intent.names_freezes:
        return "the request also lifts freezes that your node has not seen"
    # An objection is not a veto, so it does not undo an approval that came before it.
    ignored = (RESTORED, BEFORE_RECORDS, *[OBJECTION] * bool(request.attempt))
    if not all(each.startswith(ignored) for each in (*warnings, known.decided_payment) if each):
        return "your node has a warning about the request"
    if any(isinstance(effect, OwnerChangeEffect) for effect in effects):
        return "the request changes who controls a Safe"
    if not all(map(is_fully_decoded, effects)) or (intent.sign and intent.sign.blind_signing_reasons):
        return "the request cannot be decoded completely"
    # Such an effect only resembles a known operation, because its contract could be any.
    operations = (effect for effect in effects if isinstance(effect, OperationEffect) and effect.contract)
    if any(book.find_contract(each.chain, each.contract) is None for each in operations):
        return "the request calls a contract that is not in the address book"
    return ""


def _check_attempt(request: CheckedRequest, attempt: Attempt, known: NodeSnapshot, verdict: Verdict) -> None:
    """Check this node's own approval, the votes, and the dealers or signers (R13, R21, R30, R35)."""
    intent = request.intent
    # A node takes part only if its own holder or rule approved, whatever the coordinator presents.
    if not request.voter or not known.origin:
        raise RefusalError(
            "not_approved_here", "neither the holder nor a rule of this node has approved the request"
        )
    # The roster's pins were checked at the start, but the coordinator can hold back the first round (R5).
    if unpinned := known.unpinned & (
        {intent.export.node_id} if intent.export else {*request.manifest.node_ids}
    ):
        raise RefusalError("unpinned_node", f"the holder of this node has unpinned {min(unpinned)}")
    if known.removed_receivers:  # R38
        raise RefusalError(
            "receiver_removed",
            f"since its approval, this node has learned that {known.removed_receivers[0]} was removed from a"
            " group of the vault: create a new request if that node should still get a share",
        )
    # Several approvals can be collected while `per_day` has room for each of them, and be started together.
    if BY_STRICTNESS.index(verdict.action) > BY_STRICTNESS.index(_SATISFIES[known.origin]):
        reason = verdict.node_only_reason or "the rule that approved this request no longer matches it"
        raise RefusalError(NOT_AUTOMATIC, f"the node's holder must decide, because {reason}")
    count = vote_counting.count_votes
    approved = count(intent, request.manifest, request.policy, attempt.approvers, known.exclusions)
    pending = [
        (x.change, x.policy) for x in pending_restrictions.restricting(known.pending, intent) if x.policy
    ]
    for change, policy in pending:
        with pending_restrictions.blame(change):
            count(intent, request.manifest, policy, attempt.approvers, known.exclusions)
    for each in known.outside:  # R42
        with pending_restrictions.blame(each.change) if each.change else nullcontext():
            each.check()
    vote_counting.check_dealers(intent, attempt.dealers, approved)
    if known.card.node_id not in attempt.dealers:
        return
    if known.quarantine is not None:
        raise RefusalError("quarantined", known.quarantine.message)
    if unproved := approved & attempt.unproved:
        _check_proved_votes(request, request.policy, approved, unproved, known)
        for change, policy in pending:
            with pending_restrictions.blame(change):
                _check_proved_votes(request, policy, approved, unproved, known)


def _check_proved_votes(
    request: CheckedRequest,
    policy: VaultPolicy,
    approved: frozenset[str],
    unproved: frozenset[str],
    known: NodeSnapshot,
) -> None:
    """Refuse a request that wins the source group's vote only with approvals that prove no share (R43)."""
    terms = request.intent, request.manifest, policy
    if not needs_further_proofs(*terms) or required_votes(*terms)[0].is_won(approved - unproved):
        return
    message = (
        f"the approval of {', '.join(sorted(unproved))} proves no key share, and may be a former holder's"
    )
    if request.intent.sign:
        raise RefusalError("missing_approval", message)
    # A holder who has lost the share must be able to approve the request that repairs the loss.
    if not known.is_waived(f"{message}. Accept it only if you know that they are still holders"):
        raise RefusalError(
            "unproved_approval",
            f"{message}. If they have lost the share or run an older release, run"
            f" `changes accept {request.digest.hex()}`, and have the same request retried",
        )
