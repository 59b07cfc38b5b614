"""All checks that a node runs on a request, in the order in which it runs them.

Start reading at `RequestChecks.check_request` (before the node approves) and `RequestChecks.check_start`
(before its first protocol message). The other modules of this package contain the single checks.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import partial

from mpc.certificate import Certificate
from mpc.errors import InvalidParameters
from mpc.session import SessionContext
from mpc.signing import EARLY, SIGN_ECDSA, SIGN_ECDSA_1, SigningContext
from signers.checks import (
    approvals,
    certificate_chain,
    delay,
    erase_checks,
    former_main_group,
    gap_fillers,
    membership,
    pending_restrictions,
    quarantine,
    requesters,
    roster,
    source_and_target,
    type_rules,
    vote_counting,
)
from signers.checks import intent_checks as intents
from signers.checks.certificate_chain import CertificateVerifier
from signers.checks.checked_request import CheckedRequest
from signers.checks.description_context import weakens_protection
from signers.checks.freeze_checks import check_not_frozen
from signers.checks.local_policy import ASK, AUTO, BY_PASSKEY, ON_NODE, ON_NODE_ONLY, LocalPolicy
from signers.checks.rule_input import RuleInput
from signers.checks.rule_refusals import NOT_NOW, explain_refusal
from signers.coordinator.responses import HistoryDocuments, RequestDocuments, ShownErasure, StartOrder
from signers.errors import RefusalError, refuse_on_error
from signers.store.cache import RevisionCache
from signers.store.encryption import DataKey
from signers.store.requests import CODE, RULE, SUCCEEDED, RequestRecord
from signers.store.requests import PASSKEY as PASSKEY_VOTE
from signers.store.store import NodeStore
from wire.approval import NodeApproval
from wire.ceremony_context import MAX_ATTEMPTS, session_context, signing_context
from wire.conflict_keys import conflict_keys
from wire.fields import WireError
from wire.holder_card import BOTH, PASSKEY, HolderCard
from wire.intent import Intent
from wire.manifest import Manifest
from wire.passkey_approval import PasskeyApproval
from wire.required_approvals import all_voters, required_votes
from wire.trust_anchor import TrustAnchor
from wire.vault_policy import VaultPolicy
from wire.vote_checks import holder_cards

NOT_AUTOMATIC = "not_automatic"
# The coordinator has reported that the request is closed and cannot be retried.
ALREADY_ENDED = "already_ended"
# These refusals are temporary: they can end although nobody changes a rule.
TEMPORARY_REFUSALS = (delay.DELAYED, NOT_NOW, NOT_AUTOMATIC)
_BY_STRICTNESS = (AUTO, BY_PASSKEY, ASK, ON_NODE)


@dataclass(frozen=True)
class _VerifiedGroups:
    """The verified rosters, vault policy and source certificate of a request, and this node's role in it.

    None of this depends on the messages to sign, so the result can be cached across Sign requests.
    """

    manifest: Manifest
    source_manifest: Manifest | None
    policy: VaultPolicy
    source: Certificate | None
    own_card: HolderCard
    voter: bool = False
    quarantined: bool = False


class RequestChecks:
    """The request checks of one unlocked node. Every check that fails raises RefusalError."""

    def __init__(self, store: NodeStore, data_key: DataKey) -> None:
        self._store = store
        self._groups_cache = RevisionCache[_VerifiedGroups](store.database)
        self._data_key = data_key
        self._own_id = store.card().node_id
        former_main_group.record_from_history(store)

    # Checks before the node approves

    @refuse_on_error()
    def check_request(self, documents: RequestDocuments, policy: LocalPolicy) -> CheckedRequest:
        """Run every check that is possible before a decision, and work out how the request may be approved.

        `policy` holds the local rules from policy.toml. Certificates and governance changes that are
        verified on the way are stored. Raises RefusalError.
        """
        intent = intents.parse_intent(documents.intent)
        intents.check_attachments(self._store.attachments, intent, (documents.policy, documents.new_policy))
        requesters.check_signed_request(self._store, intent, documents.signed_request, documents.policy)
        intents.check_software(intent)
        intents.check_protocol(intent)
        intents.check_payloads(intent)
        if intent.protocol == SIGN_ECDSA_1:
            intents.check_no_downgrade(intent, self._store.peer_protocols.nodes_that_ran(SIGN_ECDSA))
        self.check_not_ended(documents.digest)
        self._check_organisation(intent)
        self.check_time(intent)
        groups = self._verify_groups_cached(intent, documents, policy)
        make_result = partial(
            CheckedRequest, intent, groups.manifest, groups.source_manifest, groups.policy, calls=policy.calls
        )
        if not groups.voter:
            return make_result(None, groups.source, voter=False)
        rule_input = self._rule_input(intent, groups.policy)
        changes = pending_restrictions.find_restricting_changes(self._store, intent)
        rule = policy.rule_for(rule_input)
        rules = [rule, *pending_restrictions.rules_after_changes(self._store, changes, policy, rule_input)]
        for matching_rule in rules:
            delay.check_delay_is_over(self._store, intent, matching_rule)
        action = max((matching_rule.action for matching_rule in rules), key=_BY_STRICTNESS.index)
        # With the approval method `both`, a person must confirm every request on this node.
        method, quarantined = groups.own_card.method, groups.quarantined
        remote_allowed = action != ON_NODE and method != BOTH and not quarantined
        remote_allowed = remote_allowed and not weakens_protection(self._store, intent, documents)  # R33
        passkey_alone = method == PASSKEY and intent.type in policy.passkey_alone
        return make_result(
            rule,
            groups.source,
            voter=True,
            automatic=action == AUTO and not quarantined and method != BOTH,
            by_passkey=remote_allowed and (passkey_alone or action == BY_PASSKEY),
            by_code=remote_allowed and intent.type not in ON_NODE_ONLY,
            pending=tuple(changes),
        )

    def _verify_groups_cached(
        self, intent: Intent, documents: RequestDocuments, policy: LocalPolicy
    ) -> _VerifiedGroups:
        """Call `_verify_groups`, through the cache if the request is a Sign that brings no new proofs."""
        if intent.sign is None or documents.certificates or documents.decrees:
            return self._verify_groups(intent, documents, policy)
        # The checks run on the cache key itself, so their result cannot depend on the messages or the time.
        generic = replace(
            intent,
            request_id="",
            not_before=0,
            expires=intent.expires - intent.not_before,
            nonce=b"",
            description="",
            sign=None,
        )
        texts = (documents.manifest, documents.source_manifest, documents.policy, documents.new_policy)
        return self._groups_cache.get(
            (generic, *texts), lambda: self._verify_groups(generic, documents, policy)
        )

    def _verify_groups(
        self, intent: Intent, documents: RequestDocuments, policy: LocalPolicy
    ) -> _VerifiedGroups:
        """Check a request's rosters, vault policy and share sets, and this node's role.

        Raises RefusalError.
        """
        store, peers = self._store, self._peers
        manifest = peers.verify_manifest(documents.manifest, intent, intent.target)
        vault_policy = intents.check_vault_policy(documents.policy, intent).with_attachments(
            store.attachments.loader
        )
        intents.check_new_policy(documents.new_policy, intent)
        if intent.source is None:
            if documents.source_manifest:
                raise RefusalError(
                    "unexpected_document", f"a request of type {intent.type} must not have a source group"
                )
            source_and_target.check_no_key_yet(store, self._data_key, intent)
            type_rules.check_first_share_set(intent, manifest)
            source_and_target.check_importer_has_keys(store, self._own_id, intent)
            source_manifest = certificate = None
        else:
            source_manifest = peers.verify_manifest(documents.source_manifest, intent, intent.source)
            certificate = source_and_target.verify_share_sets(
                store, peers, intent, intent.source, documents, manifest, source_manifest
            )
            type_rules.check_eligible(intent, source_manifest, vault_policy.required_approvals)
            check_not_frozen(store, intent)
        if intent.export is not None:
            peers.check_recipient(intent.export, intent.vault_id)
            if intent.export.node_id in store.anchors.revoked(intent.vault_id):
                raise RefusalError(
                    "revoked_node", "the node that would receive the private key was replaced in this vault"
                )
        groups = _VerifiedGroups(manifest, source_manifest, vault_policy, certificate, peers.own)
        if self._own_id not in all_voters(required_votes(intent, manifest, vault_policy)):
            membership.check_is_affected(store, peers, intent, manifest, source_manifest)
            return groups
        introduced = membership.find_introduced(store, intent, manifest, source_manifest, policy)
        membership.check_share_receivers(
            store, peers, intent, manifest, source_manifest, vault_policy, introduced
        )
        quarantined = quarantine.check_quarantine(store, self._own_id, intent, manifest)
        return replace(groups, voter=True, quarantined=quarantined)

    def check_not_ended(self, digest: str) -> None:
        """Refuse a request that the coordinator has closed in any state but Failed (R13)."""
        if state := self._store.request_ids.final_state(digest):
            # A veto is the more precise reason.
            approvals.check_no_veto(self._store, self._own_id, bytes.fromhex(digest))
            raise RefusalError(
                ALREADY_ENDED, f"this request has ended ({state}) and cannot run again: create a new request"
            )

    def _check_organisation(self, intent: Intent) -> None:
        """Refuse a request of another organisation than the one in which this node is enrolled."""
        organisation_id = self._store.setting("organisation_id")
        if organisation_id and intent.organisation_id != organisation_id:
            raise RefusalError(
                "other_organisation",
                "the request belongs to another organisation; this node is enrolled in organisation"
                f" {organisation_id}",
            )

    def check_time(self, intent: Intent) -> None:
        """Refuse a request that has expired or is not valid yet by this node's own clock (R15).

        Raises NodeError `clock_behind` if the clock is behind the latest time that the node has seen.
        """
        intents.check_time(intent, self._store.now())

    def is_due(self, record: RequestRecord, policy: LocalPolicy) -> bool:
        """Return whether a request that was refused with a code in `TEMPORARY_REFUSALS` should be checked
        again now.
        """
        intent = Intent.parse(record.intent.encode())
        try:
            with refuse_on_error():
                vault_policy = self._store.attachments.parse_policy(record.policy)
                rule = policy.rule_for(self._rule_input(intent, vault_policy))
        except RefusalError as refusal:
            return refusal.code != NOT_NOW
        return self._store.now() >= delay.delay_ends_at(self._store, intent, rule)

    # Checks before the node's first protocol message

    def check_start(
        self, record: RequestRecord | None, start: StartOrder, policy: LocalPolicy
    ) -> CheckedRequest:
        """Check the request again, with its approvals, dealers and attempt number, before a ceremony starts.

        `record` is the request as this node stored it when it decided, and `start` is what the coordinator
        presents now. Raises RefusalError.
        """
        attempt = start.attempt
        if record is None:
            raise RefusalError("not_approved_here", "this node was never asked to approve this request")
        if record.result == SUCCEEDED:
            raise RefusalError(
                "already_succeeded", "this request has already succeeded and cannot run again"
            )  # R20
        checked = self.check_request(start.documents, policy)
        intent = checked.intent
        if not intent.runs_ceremony:
            raise RefusalError("no_ceremony", f"requests of type {intent.type} have no ceremony to start")
        self._check_approval_still_fits_rule(checked, policy)
        approved = approvals.verify_approvers(self._store, self._own_id, checked, start.documents)
        vote_counting.check_votes(intent, checked.manifest, checked.policy, approved)
        pending_restrictions.check_votes_after(
            self._store, checked.pending, intent, checked.manifest, approved
        )
        vote_counting.check_dealers(intent, start.dealers, approved)
        quarantine.check_may_start(self._store, self._own_id, intent, start.dealers)
        # R20: attempt numbers only increase, up to five. In a Sign, attempt `EARLY` replaces attempt 1.
        if not (EARLY if intent.sign else 1) <= attempt <= MAX_ATTEMPTS:
            raise RefusalError("too_many_attempts", f"attempt {attempt} is not between 1 and {MAX_ATTEMPTS}")
        if max(attempt, 1) <= record.attempt:
            hint = "; a signing session cannot be resumed after the node restarts" if intent.sign else ""
            raise RefusalError(
                "stale_attempt",
                f"this node has already started attempt {record.attempt} of this request{hint}",
            )
        return checked

    def _check_approval_still_fits_rule(self, checked: CheckedRequest, policy: LocalPolicy) -> None:
        """Refuse this node's approval if the rule that matches now requires a stricter way to approve (R35).

        Several approvals can be collected while `per_day` has room for each of them, and be started after
        the limit is used up. The request then goes back to the holder.
        """
        digest = checked.digest.hex()
        accepted = {RULE: False, PASSKEY_VOTE: checked.by_passkey, CODE: checked.by_code}
        origin = self._store.requests.decision_origin(digest, self._own_id)
        if policy.version > 1 and not checked.automatic and not accepted.get(origin, True):
            self._store.requests.return_to_holder(digest, self._own_id)
            raise RefusalError(
                NOT_AUTOMATIC,
                "the rule that approved this request no longer matches it, so the node's holder must decide",
            )

    def session_context(self, checked: CheckedRequest, start: StartOrder) -> SessionContext:
        """Return the MPC context for an attempt at a ceremony that creates shares.

        Raises RefusalError: vault_busy, bad_session, not_a_participant.
        """
        intent = checked.intent
        running = self._store.sessions.running_in_vault(intent.vault_id)
        if running is not None and running.digest != start.documents.digest:
            raise RefusalError("vault_busy", "another ceremony of this vault is running on this node")  # R24
        try:
            context = session_context(
                intent, checked.manifest, checked.source_manifest, start.attempt, start.dealers
            )
        except (InvalidParameters, WireError) as error:
            raise RefusalError("bad_session", str(error)) from None
        self._check_takes_part(context)
        return context

    def signing_context(self, checked: CheckedRequest, start: StartOrder) -> SigningContext:
        """Return the MPC context for an attempt to sign. The node hashes the messages itself (R18).

        Raises RefusalError: bad_session, not_a_participant.
        """
        roster = checked.source_manifest or checked.manifest
        try:
            context = signing_context(checked.intent, roster, start.attempt, start.dealers)
        except (InvalidParameters, WireError) as error:
            raise RefusalError("bad_session", str(error)) from None
        self._check_takes_part(context)
        return context

    def _check_takes_part(self, context: SessionContext | SigningContext) -> None:
        if all(participant.node_id != self._own_id for participant in context.participants):
            raise RefusalError("not_a_participant", "this node is not a participant in this attempt")

    # Checks during a ceremony

    def record_vetoes(
        self,
        manifest: Manifest,
        source_manifest: Manifest | None,
        digest: bytes,
        decisions: Iterable[NodeApproval] = (),
        passkeys: Iterable[PasskeyApproval] = (),
    ) -> bool:
        """Store holders' rejections and withdrawals for ever, and return whether a withdrawal was new (R13).

        Raises RefusalError: `rejected`, or `withdrawn` if this node's own holder has withdrawn.
        """
        cards = holder_cards(manifest, source_manifest)
        return approvals.record_vetoes(self._store, self._own_id, cards, digest, decisions, passkeys)

    def check_still_valid(self, checked: CheckedRequest) -> None:
        """Refuse the next round of a signature if this node has learned something against it since the start.

        The coordinator can hold a round back for ten minutes. Raises RefusalError.
        """
        intent, anchors = checked.intent, self._store.anchors
        self.check_not_ended(checked.digest.hex())
        source_and_target.check_policy_is_current(intent, self.load_anchor(intent))
        group_id = (intent.source or intent.target).group_id
        if anchors.is_out_of_use(intent.vault_id, group_id):
            raise RefusalError(
                "source_retired", f"group {group_id} was retired while signing was in progress"
            )
        if not set(pending_restrictions.find_restricting_changes(self._store, intent)) <= set(
            checked.pending
        ):
            raise RefusalError(
                "pending_change", "this node approved a governance change while signing was in progress"
            )

    def record_spending(self, checked: CheckedRequest) -> None:
        """Check the spending limits once more and record the request's payments, under one lock (R35).

        This must be called before the first signature share leaves the node. Raises RefusalError `NOT_NOW` if
        another request has used up the daily limit in the meantime.
        """
        rule_input = self._rule_input(checked.intent, checked.policy)
        # The first entry that allows a call decides its amounts, so the matching rule's entries come first.
        own_calls = checked.rule.calls or () if checked.rule else ()
        payments = rule_input.with_calls((*own_calls, *checked.calls, *checked.policy.calls)).payments
        with self._store.database.exclusive_transaction():
            if checked.rule is not None and not checked.rule.limits_allow(rule_input):
                raise explain_refusal([checked.rule], rule_input)
            self._store.payments.add(checked.digest.hex(), checked.intent.vault_id, payments)
            requesters.bind_external_id(self._store, checked.intent)
            self._store.signed_nonces.record(conflict_keys(checked.intent), checked.digest.hex())

    # Checks of requests that other nodes have completed

    def check_erasure(self, shown: ShownErasure) -> CheckedRequest:
        """Verify a completed Erase on a node of the erased group. Raises RefusalError.

        The node has no vote and its rules do not apply: the Main group's approvals and proof decide.
        """
        store, documents, peers = self._store, shown.documents, self._peers
        intent = intents.parse_intent(documents.intent)
        intents.check_software(intent)
        intents.check_protocol(intent)
        erase_checks.check_proof(intent, shown.proof, store.now())
        assert intent.source is not None  # noqa: S101 - an Erase without a source does not parse
        manifest = peers.verify_manifest(documents.manifest, intent, intent.target)
        main = peers.verify_manifest(documents.source_manifest, intent, intent.source)
        policy = intents.check_vault_policy(documents.policy, intent)
        certificate = source_and_target.verify_share_sets(
            store, peers, intent, intent.source, documents, manifest, main
        )
        type_rules.check_eligible(intent, main, policy.required_approvals)
        check_not_frozen(store, intent)
        presented, digest = vote_counting.parse_decisions_leniently(documents.decisions), intent.digest()
        approved = vote_counting.find_valid_approvers(presented, intent, digest, holder_cards(manifest, main))
        withdrawn = approvals.find_objectors(store, digest)
        revoked = store.anchors.revoked(intent.vault_id)
        vote_counting.check_votes(intent, manifest, policy, approved - withdrawn - revoked)
        return CheckedRequest(intent, manifest, main, policy, None, certificate, voter=False)

    def apply_changes(
        self, vault_id: str, verifier: CertificateVerifier, changes: Iterable[HistoryDocuments]
    ) -> None:
        """Verify and apply the governance changes that are new to this node. Raises RefusalError."""
        source_and_target.apply_new_changes(self._store, self._peers, vault_id, verifier, changes)

    # Inputs of the checks

    def load_anchor(self, intent: Intent) -> TrustAnchor:
        """Return the trust anchor of the request's vault. Raises RefusalError if it is missing or differs."""
        return certificate_chain.require_anchor(self._store.anchors, intent, self._data_key).anchor

    @property
    def _peers(self) -> roster.TrustedPeers:
        # The node's own card is read each time, because a CLI command may have changed it.
        store = self._store
        return roster.TrustedPeers(store.card(), store.pins, store.cards, self._data_key)

    def _rule_input(self, intent: Intent, policy: VaultPolicy) -> RuleInput:
        """Collect the facts about a request that the local rules are matched against."""
        digest = intent.digest().hex()
        decision, now = self._store.requests.own_decision(digest, self._own_id), self._store.now()
        load_recent_payments = partial(self._store.payments.last_24_hours, intent.vault_id, now, digest)
        load_requester = partial(requesters.load_requester, self._store, intent)
        load_nonces = partial(gap_fillers.load_nonce_history, self._store, intent)
        approved_at = decision.time if decision else 0
        return RuleInput(
            intent,
            policy.book,
            now,
            approved_at,
            load_recent_payments,
            load_requester,
            load_nonces,
            lambda: self._store.card().kind == "service",
            sum_recent_payments=partial(self._store.payments.sum_last_24_hours, intent.vault_id, now, digest),
        )
