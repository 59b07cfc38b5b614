"""The steps in which a node checks a request, from the coordinator's documents to the verdict.

1. `update_history` applies the governance changes that the documents prove.
2. `_verify_documents` verifies the intent, the rosters, the vault policy and the share sets.
3. `decide` takes a snapshot of the store, and asks `signers/checks/verdict.py`.

`check_request` (before the node approves) and `check_start` (before its first protocol message) run all three
steps. `confirm` repeats the third one just before a share leaves the node.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from mpc.errors import InvalidParameters
from mpc.keyshare import KeyShare
from mpc.session import SessionContext
from mpc.signing import EARLY, SigningContext
from signers.checks import decision_facts, verdict
from signers.checks import intent_checks as intents
from signers.checks.checked_request import Attempt, CheckedRequest
from signers.checks.description_context import parse_documents
from signers.checks.governance import approvals, outside_approvals, vote_counting
from signers.checks.governance.freeze_checks import check_not_frozen
from signers.checks.governance.vote_counting import Exclusions, PresentedDecisions
from signers.checks.history.main_set import MainSet, load_main_set
from signers.checks.history.proved_history import (
    CONFLICT,
    UNKNOWN_HISTORY,
    ProvedHistory,
    check_kind,
    check_link,
)
from signers.checks.history.switch import open_switch_checks
from signers.checks.holders import membership, roster
from signers.checks.node_snapshot import NodeSnapshot, take_snapshot
from signers.checks.payments import gap_fillers, payment_memory, requesters, sweeps
from signers.checks.rules.local_policy import LocalPolicy, LocalRule
from signers.checks.rules.rule_input import RuleInput
from signers.checks.rules.rule_refusals import NOT_NOW
from signers.checks.share_sets import certificate_chain, erase_checks, source_and_target, type_rules
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.coordinator.responses import HistoryDocuments, RequestDocuments, ShownErasure, StartOrder
from signers.errors import RefusalError, refuse_on_error
from signers.store.engine.cache import RevisionCache
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.held_keys import find_certified_share, open_share
from signers.store.tables.requests import SUCCEEDED, RequestRecord
from wire.ceremonies.ceremony_context import MAX_ATTEMPTS, session_context, signing_context
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.history.proofs import needs_target_proof, needs_vote_proof
from wire.history.state import Entry, list_chain
from wire.holders.manifest import Manifest
from wire.intents.intent import SIGN, GroupReference, Intent
from wire.policy.required_approvals import all_voters, required_votes
from wire.signing.conflict_keys import recorded_keys
from wire.summaries.documents import VaultContext
from wire.trust_anchor import TrustAnchor
from wire.votes.approval import NodeApproval
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import holder_cards


class RequestChecks:
    """The request checks of one unlocked node. Every check that fails raises RefusalError."""

    def __init__(self, store: NodeStore, data_key: DataKey) -> None:
        self._store = store
        self._groups_cache = RevisionCache[CheckedRequest](store.database)
        self._main_sets = RevisionCache[MainSet | None](store.database)
        self._data_key = data_key
        self._own_id = store.card().node_id
        self.history = ProvedHistory(store, data_key)
        decision_facts.record_older_decisions(store)

    @refuse_on_error()
    def check_request(self, documents: RequestDocuments, policy: LocalPolicy) -> CheckedRequest:
        """Return a request with the verdict on it, before this node approves. Raises RefusalError.

        `policy` holds the local rules from policy.toml.
        """
        return self.decide(self._verify_documents(documents, policy), policy)

    @refuse_on_error()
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
        request = self._verify_documents(start.documents, policy)
        intent = request.intent
        if not intent.runs_ceremony:
            raise RefusalError("no_ceremony", f"requests of type {intent.type} have no ceremony to start")
        presented = vote_counting.parse_decisions(start.documents.decisions)
        outside_approvals.store_votes(self._store, request, presented, self._load_main_set(request))
        checked = self.decide(self._with_attempt(request, presented, start.dealers), policy)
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

    @refuse_on_error()
    def decide(
        self, request: CheckedRequest, policy: LocalPolicy, *, fits_notification: bool = True
    ) -> CheckedRequest:
        """Return the request with the verdict on what the node knows now. Raises RefusalError."""
        if request.intent.requester.api_key:
            payment_memory.record_linked_keys(self._store, policy.linked_api_keys)
        snapshot = self.take_snapshot(request, policy)
        if not fits_notification:
            snapshot = replace(snapshot, fits_notification=False)
        return replace(request, verdict=verdict.decide(request, snapshot))

    def take_snapshot(self, request: CheckedRequest, policy: LocalPolicy) -> NodeSnapshot:
        """Read what the node knows about a request. Raises RefusalError, or NodeError `clock_behind`."""
        return take_snapshot(self._store, self._data_key, request, policy, self._load_main_set(request))

    def _load_main_set(self, request: CheckedRequest) -> MainSet | None:
        """Return the Main group's share set, unless no tier can ask its holders about the request (R42)."""
        store, vault_id = self._store, request.intent.vault_id
        if request.intent.sign is None or not request.policy.outside_approvals:
            return None
        return self._main_sets.get(
            vault_id, lambda: load_main_set(store, self._data_key, self.history, vault_id)
        )

    def confirm(self, request: CheckedRequest, policy: LocalPolicy) -> None:
        """Decide once more and record what a Sign request spends, under one lock (R35). Raises RefusalError.

        This must be called before a signature share or key share leaves the node.
        """
        store, intent, digest = self._store, request.intent, request.digest.hex()
        with store.database.exclusive_transaction():
            rule = self.decide(request, policy).verdict.rule
            if intent.sign is None:
                return
            self._record_spending(request, policy, rule)
            if rule and rule.outside_approvals:
                payment_memory.record_approved(store, intent, store.now())
            sweeps.record_signed(store, intent)
            requesters.bind_external_id(store, intent)
            if keys := recorded_keys(intent):
                store.signed_nonces.record(keys, digest, gap_fillers.classify_signed(store, intent))

    def release(self, request: CheckedRequest, policy: LocalPolicy) -> KeyShare:
        """Decide once more on another group's payment, count it as spent, and return the share to prove.

        The caller holds the database's lock until it has stored its approval (R42). Raises RefusalError.
        """
        self._record_spending(request, policy, self.decide(request, policy).verdict.rule)
        main = self._load_main_set(request)
        return self._open_share(
            GroupReference.of(main.roster, main.certificate.hash()) if main else None, "Main"
        )

    def _record_spending(self, request: CheckedRequest, policy: LocalPolicy, rule: LocalRule | None) -> None:
        """Add a Sign request to the daily totals. `rule` is the rule that has matched it."""
        store, intent = self._store, request.intent
        # The first entry that allows a call decides its amounts, so the matching rule's come first.
        calls = (*(rule.calls or () if rule else ()), *policy.calls, *request.policy.calls)
        spending = RuleInput(intent, request.policy.book, store.now()).with_calls(calls)
        # A move to a collection address costs only its fees, also if the holder has approved it.
        if any(each.collects(spending) and each.applies_to(intent) for each in policy.rules):
            spending = replace(spending, fees_only=True)
        is_approved = bool(rule and rule.outside_approvals)
        entries = spending.list_approved_entries() if is_approved else spending.list_log_entries()
        is_signed = not request.is_outside(self._own_id)
        store.payments.add(request.digest.hex(), intent.vault_id, entries, is_signed=is_signed)

    def load_started(self, digest: str, dealers: tuple[str, ...]) -> CheckedRequest:
        """Return the request of a ceremony that creates shares, as `check_start` did before any restart.

        Raises RefusalError.
        """
        for documents in self._store.history.get([digest]):
            request = self._parse_verified(documents)
            if source := request.intent.source:
                certificate = self._store.anchors.certificate(source.certificate_hash, self._data_key)
                request = replace(request, source=certificate)
            return self._with_attempt(request, vote_counting.parse_decisions(documents.decisions), dealers)
        raise RefusalError(
            "request_missing", "the request of this session is missing from the node's database"
        )

    def _with_attempt(
        self, request: CheckedRequest, presented: PresentedDecisions, dealers: tuple[str, ...]
    ) -> CheckedRequest:
        approvers = approvals.verify_approvers(self._store, request, presented)
        # No signature exists without every signer's share, but a dealer sends before the others prove theirs.
        exempt = dealers if request.intent.sign else (self._own_id,)
        unproved = approvals.list_unproved(request, presented, exempt)
        return replace(request, attempt=Attempt(approvers, dealers, unproved))

    @refuse_on_error()
    def store_outside_votes(self, record: RequestRecord, presented: PresentedDecisions) -> bool:
        """Store the valid outside votes on a request, and return whether any was new (R42).

        The request may have been refused, so its policy is compared with the vault's. Raises RefusalError.
        """
        request = self._parse_verified(record)
        if request.policy.hash() != self.load_anchor(request.intent).policy_hash:
            return False
        return outside_approvals.store_votes(self._store, request, presented, self._load_main_set(request))

    def is_due(self, record: RequestRecord, policy: LocalPolicy) -> bool:
        """Return whether the wait of a request that was refused for the time being is over."""
        try:
            self.decide(self._parse_verified(record), policy)
        except RefusalError as refusal:
            return refusal.code not in (verdict.DELAYED, NOT_NOW)
        return True

    @refuse_on_error()
    def _parse_verified(self, texts: HistoryDocuments | RequestRecord) -> CheckedRequest:
        """Parse the stored documents of a request, which have passed `_verify_documents` before."""
        parsed = parse_documents(texts, VaultContext(), self._store.attachments.loader)
        return CheckedRequest(parsed.intent, parsed.manifest, parsed.source, parsed.policy, parsed.new_policy)

    # The vault's history

    def update_history(
        self, anchor: TrustAnchor, certificates: Iterable[bytes], changes: Sequence[HistoryDocuments]
    ) -> CertificateVerifier:
        """Verify and apply the governance changes that are new to this node. Raises RefusalError.

        Return the verifier of the encoded `certificates`, which stores those that it verifies.
        """
        offered = certificate_chain.parse_certificates(certificates)
        verifier = CertificateVerifier(self._store.anchors, self._data_key, anchor, offered)
        new = [each for each in changes if not self._store.history.has(each.entry_id)]
        entries = [each for each in new if _is_entry(each)]
        if entries and (record := self._store.anchors.get(anchor.vault_id, self._data_key)):
            self.history.add(record.anchor, entries)
        return verifier

    # The request's documents

    def _verify_documents(self, documents: RequestDocuments, policy: LocalPolicy) -> CheckedRequest:
        """Update the vault's history, and then verify the request's documents. Raises RefusalError."""
        intent = intents.parse_intent(documents.intent)
        intents.check_attachments(self._store.attachments, intent, (documents.policy, documents.new_policy))
        requesters.check_signed_request(self._store, intent, documents.signed_request, documents.policy)
        intents.check_software(intent)
        intents.check_protocol(intent)
        intents.check_payloads(intent)
        # The share sets of a request that is over are usually outdated, which would be the wrong reason.
        self.check_not_ended(documents.digest)
        self._check_organisation(intent)
        self.check_time(intent)
        if intent.source is not None and documents.decrees:
            self.update_history(self.load_anchor(intent), documents.certificates, documents.decrees)
        if intent.history is not None and intent.history.settles:
            self.history.follow_settlement(self.load_anchor(intent), intent)
        if intent.sign is None and intent.source is not None:
            self.load_anchor(intent)
            check_kind(intent, self._store.vault_kinds.get(intent.vault_id))
            # The verdict repeats this. Here it comes before the refusals that would only be its consequences.
            check_link(intent, self._store.history.status(intent.vault_id))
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
        cached = self._groups_cache.get(
            (generic, *texts), lambda: self._verify_groups(generic, documents, policy)
        )
        return replace(cached, intent=intent)

    def _verify_groups(
        self, intent: Intent, documents: RequestDocuments, policy: LocalPolicy
    ) -> CheckedRequest:
        """Check a request's rosters, vault policy and share sets, and this node's role."""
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
            source_and_target.check_new_group_id(store, intent, manifest)
            source_and_target.check_importer_has_keys(store, self._own_id, intent)
            source_manifest = certificate = None
        else:
            source_manifest = peers.verify_manifest(documents.source_manifest, intent, intent.source)
            certificate = source_and_target.verify_share_sets(
                store, peers, intent, intent.source, documents, manifest, source_manifest, self.history
            )
            type_rules.check_eligible(intent, source_manifest, vault_policy)
            switch = intent.history and open_switch_checks(store, self._data_key, intent.vault_id)
            if switch and find_certified_share(store.shares, intent.source.group_id, certificate.hash()):
                switch.check_sets(self.history.list_entries(self.load_anchor(intent)), intent, certificate)
        if intent.export is not None:
            peers.check_recipient(intent.export, intent.vault_id)
            if intent.export.node_id in store.anchors.revoked(intent.vault_id):
                raise RefusalError(
                    "revoked_node", "the node that would receive the private key was replaced in this vault"
                )
        voter = self._own_id in all_voters(required_votes(intent, manifest, vault_policy))
        # R42: this depends on the amount too, so the verdict refuses the other nodes.
        may_be_asked = intent.type == SIGN and vault_policy.outside_approvals > 0
        voter |= may_be_asked and self._own_id not in manifest.node_ids
        if needs_vote_proof(intent, self._own_id):
            self.open_source_share(intent)
        if needs_target_proof(intent, manifest, self._own_id):
            self.open_target_share(intent)
        if voter:
            introduced = membership.find_introduced(
                store, intent, manifest, source_manifest, certificate, policy
            )
            membership.check_share_receivers(
                store, peers, intent, manifest, source_manifest, vault_policy, introduced
            )
            if intent.history is not None and intent.makes_shares and intent.target.certificate_hash:
                self.history.check_line(self.load_anchor(intent), intent)
        else:
            membership.check_is_affected(store, peers, intent, manifest, source_manifest)
        new_policy = store.attachments.parse_policy(documents.new_policy) if documents.new_policy else None
        return CheckedRequest(intent, manifest, source_manifest, vault_policy, new_policy, certificate, voter)

    def check_not_ended(self, digest: str) -> None:
        """Refuse a request that the coordinator has closed in any state but Failed (R13)."""
        if state := self._store.request_ids.final_state(digest):
            verdict.check_not_ended(state, Exclusions(self._store.vetoes(digest)), self._own_id)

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

    # Ceremonies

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
        is_new = approvals.record_vetoes(self._store, cards, digest, decisions, passkeys)
        vote_counting.check_no_veto(Exclusions(self._store.vetoes(digest.hex())), self._own_id)
        return is_new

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
        self.update_history(self.load_anchor(intent), documents.certificates, documents.decrees)
        certificate = source_and_target.verify_share_sets(
            store, peers, intent, intent.source, documents, manifest, main, self.history
        )
        type_rules.check_eligible(intent, main, policy)
        check_not_frozen(intent, store.freezes.active(intent.vault_id))
        presented, digest = vote_counting.parse_decisions_leniently(documents.decisions), intent.digest()
        approvers = vote_counting.find_valid_approvers(
            presented, intent, digest, holder_cards(manifest, main)
        )
        vote_counting.count_votes(
            intent, manifest, policy, approvers, approvals.load_exclusions(store, intent)
        )
        first_approval = min(decision.time for decision in presented.by_node)
        erase_checks.check_not_promoted(store, intent, self.load_anchor(intent), first_approval)
        return CheckedRequest(intent, manifest, main, policy, source=certificate, voter=False)

    def add_erasure(self, intent: Intent, entry: HistoryDocuments) -> None:
        """Store the entry of an Erase, and refuse it unless it counts on every side. Raises RefusalError."""
        anchor = self.load_anchor(intent)
        self.history.add(anchor, [entry])
        state = self.history.compute(anchor)
        if state is None or not all(intent in (each.intent for each in side.erased) for side in state.sides):
            raise RefusalError(UNKNOWN_HISTORY, "the Erase was overruled, or follows an unknown change")
        # A settlement can return to a Main group whose nodes have erased their shares on the other side.
        known = {each.digest for each in list_chain(state.entries, Entry(intent).link.after)}
        if state.conflict or any(x.link.settles and x.digest not in known for x in state.sides[0].chain):
            raise RefusalError(CONFLICT, "the Erase is older than a conflict: repeat it after the settlement")

    # Inputs of the checks

    def open_source_share(self, intent: Intent) -> KeyShare:
        """Decrypt this node's share of the request's source set. Raises RefusalError no_share."""
        return self._open_share(intent.source, "source")

    def open_target_share(self, intent: Intent) -> KeyShare:
        return self._open_share(intent.target, "target")

    def _open_share(self, group: GroupReference | None, side: str) -> KeyShare:
        record = group and find_certified_share(self._store.shares, group.group_id, group.certificate_hash)
        if not record:
            raise RefusalError("no_share", f"this node has no share of the request's {side} share set")
        return open_share(record, self._own_id, self._data_key)

    def load_anchor(self, intent: Intent) -> TrustAnchor:
        """Return the trust anchor of the request's vault. Raises RefusalError if it is missing or differs."""
        return certificate_chain.require_anchor(self._store.anchors, intent, self._data_key).anchor

    @property
    def _peers(self) -> roster.TrustedPeers:
        # The node's own card is read each time, because a CLI command may have changed it.
        store = self._store
        return roster.TrustedPeers(store.card(), store.pins, store.cards, self._data_key)


def _is_entry(documents: HistoryDocuments) -> bool:
    """Return whether a past request claims to be an entry of a proved history."""
    try:
        return Intent.parse(documents.intent.encode()).history is not None
    except CanonicalError, WireError:
        return False
