"""The node's verdict on each request, and the decisions of its rules or its holder (R11, R13)."""

import logging
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import replace

from signers.checks import decision_facts
from signers.checks.checked_request import CheckedRequest
from signers.checks.governance import acceptances, objections, seen_policies
from signers.checks.governance.vote_counting import parse_decisions_leniently
from signers.checks.holders.roster import UNPINNED
from signers.checks.intent_checks import MISSING_ATTACHMENT, parse_intent
from signers.checks.request_warnings import warn_of_verdict
from signers.checks.rules.local_policy import LocalPolicy
from signers.checks.verdict import ALREADY_ENDED, NOT_AUTOMATIC, TEMPORARY_REFUSALS
from signers.coordinator.responses import RequestDocuments
from signers.errors import NodeError, RefusalError, name_state, refuse_on_error, sanitize
from signers.store.backup_records import PASSWORD_STATE
from signers.store.tables.request_ids import MAY_REOPEN
from signers.store.tables.requests import (
    ASK,
    AUTO,
    CODE,
    NOTICE,
    OPEN,
    OPERATOR,
    PASSKEY,
    REFUSED,
    RULE,
    RequestRecord,
)
from signers.store.tables.undelivered import REFUSAL
from signers.workflow.ceremonies.ceremony_runner import CeremonyRunner
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.holders import own_card
from signers.workflow.holders.introduction_exchange import IntroductionExchange
from signers.workflow.notifications import event_notices
from signers.workflow.requests import request_status
from signers.workflow.requests.request_capacity import RequestCapacity
from signers.workflow.requests.request_description import describe_request
from wire.codec.canonical_json import Json
from wire.history.proofs import (
    has_further_voters,
    needs_further_proofs,
    needs_target_proof,
    needs_vote_proof,
    prove_vote,
)
from wire.holders.manifest import Manifest
from wire.intents.intent import GOVERNANCE_TYPES, RECOVERY, Intent
from wire.policy.required_approvals import outside_approvals_needed
from wire.policy.vault_policy import list_attachment_hashes
from wire.votes.approval import APPROVE, REJECT, WITHDRAW, NodeApproval
from wire.votes.outside_votes import state_warnings

log = logging.getLogger("quorate.node")

_MAX_REASON = 500
_NO_DOCUMENTS = RequestDocuments("", "", "", "", "")


class RequestDecisions(NodePart):
    """The service that checks requests, stores the verdicts, and signs this node's decisions."""

    def __init__(
        self, node: NodeContext, runner: CeremonyRunner, introductions: IntroductionExchange
    ) -> None:
        super().__init__(node)
        self._runner = runner
        self._introductions = introductions
        self._last_inputs: object = None
        self._objections: Sequence[NodeApproval] = ()
        self.capacity = RequestCapacity(node.store)

    # The holder's decisions

    def check(self, record: RequestRecord, policy: LocalPolicy) -> CheckedRequest:
        """Run all checks on a stored request again, with the current rules and time. Raises RefusalError."""
        if record.is_compacted:
            self._checks.check_not_ended(record.digest)
        if not record.intent:
            raise RefusalError(record.code, record.message)  # Its text was malformed and is not stored.
        self._bind_request_id(record.documents())
        return self._checks.check_request(record.documents(), policy)

    def approve(
        self, record: RequestRecord, policy: LocalPolicy, warned_of: Collection[bytes] | None = None
    ) -> NodeApproval:
        """Check a request again, then sign and store the operator's approval. Raises RefusalError.

        `warned_of` has the digests of the equal payments of which the holder has been warned. It is None if
        the caller has made sure that the holder has read the request's current warnings.
        """
        checked = self.check(record, policy)
        if not checked.voter:
            raise RefusalError(
                "no_vote", "this node has no vote on this request, which is shown only for your information"
            )
        # The holder cannot have seen a request that this node fails to describe.
        with refuse_on_error():
            describe_request(request_status.load_shown_request(self._store, record))
        with self._store.database.exclusive_transaction():
            # If the operator has fixed the cause of an earlier refusal, that refusal is no longer reported.
            self._store.requests.save(replace(record, verdict=ASK, code="", message=""))
            seen_policies.record_approved(self._store, checked)
            if warned_of is None:
                warned_of = request_status.list_repeated(self._store, record)
            return self._approve(checked, OPERATOR, warned_of)

    def approve_by_passkey(self, record: RequestRecord, policy: LocalPolicy) -> bool:
        """Approve a request on the holder's passkey vote, if the rules accept that alone. Return whether they
        do (R10).
        """
        try:
            checked = self.check(record, policy)
        except RefusalError as refusal:
            self.refuse(record.digest, refusal)
            return False
        if not checked.voter or not checked.by_passkey:
            return False
        with self._store.database.transaction():
            self._approve(checked, PASSKEY)
            # The coordinator's page does not show this node's warnings.
            event_notices.notify_double_payment(self._store, checked)
        return True

    def approve_by_code(self, checked: CheckedRequest) -> None:
        """Approve a request that the holder has confirmed with a passkey and this node's confirmation code
        (R33).
        """
        # An address book may not have fitted into the notification.
        if checked.intent.source is None and not (checked.policy.book or checked.policy.approvers):
            seen_policies.record_approved(self._store, checked)
        with self._store.database.exclusive_transaction():
            self._approve(checked, CODE)

    def reject(self, digest: str, reason: str) -> NodeApproval:
        """Sign and store the holder's rejection, and abort the request's ceremonies.

        A rejection ends the request in whatever state it is, and binds this node at once and for ever (R13).
        """
        decision = self._sign_veto(digest, REJECT, reason)
        with self._store.database.transaction():
            self._store.requests.add_decision(decision, OPERATOR)
            decision_facts.record_veto(self._store, digest)
            message = "the holder of this node rejected the request"
            self._store.requests.refuse(digest, "rejected", message)
            self._runner.reject(digest, reason)
        return decision

    def withdraw(self, record: RequestRecord, reason: str) -> NodeApproval:
        """Withdraw this node's approval. The node then never takes part, but the others may continue (R13).

        Raises NodeError nothing_to_withdraw.
        """
        own_decision = self._store.requests.own_decision(record.digest, self._identity.node_id)
        if own_decision is None or own_decision.decision != APPROVE:
            raise NodeError(
                "nothing_to_withdraw",
                "this node has not approved this request, so there is no approval to withdraw",
            )
        decision = self._sign_veto(record.digest, WITHDRAW, reason)
        with self._store.database.transaction():
            self._store.requests.add_decision(decision, OPERATOR)
            decision_facts.record_veto(self._store, record.digest)
            message = "the holder of this node has withdrawn the approval"
            self._store.requests.refuse(record.digest, "withdrawn", message)
            self._runner.withdraw(record.digest)
        return decision

    def _sign_veto(self, digest: str, decision: str, reason: str) -> NodeApproval:
        """Return a signed rejection or withdrawal of the request."""
        return NodeApproval(
            digest=bytes.fromhex(digest),
            decision=decision,
            node_id=self._identity.node_id,
            time=self._store.latest_time(),
            reason=sanitize(reason, _MAX_REASON),
        ).signed_by(self._identity.sign)

    # Requests that the coordinator presents

    def handle_presented(
        self,
        documents: RequestDocuments,
        policy: LocalPolicy,
        on_approved: Callable[[CheckedRequest], None] | None = None,
        *,
        from_sync: bool = True,
    ) -> bool:
        """Check and store a request that the coordinator presents, and approve it if a rule says so.

        Return False if the request is already known, or if too many requests are open. `on_approved` is
        called with a request that a rule has just approved. `from_sync` is false for a pushed event.
        """
        stored = self._store.requests.get(documents.digest)
        if stored is not None and (stored.manifest or stored.is_compacted):
            self._reopen(stored)
            return False
        if stored is None and not self.capacity.admit(documents, from_sync=from_sync):
            return False
        checked = self._check_and_record(documents, policy)
        # R42: not even an early message leaves before the outside approvals.
        if checked and on_approved and not outside_approvals_needed(checked.intent, checked.policy):
            on_approved(checked)
        return True

    def receive_outside_votes(self, shown: Sequence[Json], policy: LocalPolicy) -> bool:
        """Store the valid outside votes on known payments, and let the rules decide again (R42).

        Return whether anything changed. The coordinator repeats the votes until a payment has ended.
        """
        store, has_changed = self._store, False
        by_digest = defaultdict[str, list[Json]](list)
        for vote in shown:
            by_digest[str(vote.get("digest")) if isinstance(vote, dict) else ""].append(vote)
        for digest, votes in by_digest.items():
            record = store.requests.get(digest)
            if record is None or not record.manifest or record.state != OPEN:
                continue
            with store.database.transaction(), suppress(RefusalError):
                # A refused request keeps its votes too, because a delay ends, and a rule can be changed.
                is_new = self._checks.store_outside_votes(record, parse_decisions_leniently(votes))
                is_open = store.requests.own_decision(digest, self._identity.node_id) is None
                is_open &= record.verdict in (ASK, AUTO)
                # Without a new vote, the holder may have read an approver's entry or changed a rule.
                if is_open and (is_new or self.check(record, policy).automatic):
                    self._check_and_record(record.documents(), policy)
                    has_changed = True
        return has_changed

    def receive_objections(self, shown: Sequence[NodeApproval]) -> None:
        """Store the valid objections to known requests, and notify the holder of each new one (R17)."""
        # A node that is joining the vault can verify them only later, so each new verdict tries them again.
        self._objections = shown
        for digest in {each.digest.hex() for each in shown}:
            self._store_objections(digest)

    def _store_objections(self, digest: str) -> None:
        store = self._store
        for objection in (each for each in self._objections if each.digest.hex() == digest):
            if record := store.requests.get(digest):
                with store.database.transaction():
                    if warning := objections.verify_and_store(store, self._data_key, record, objection):
                        event_notices.notify_objection(store, record, objection.node_id, warning)

    def _reopen(self, record: RequestRecord) -> None:
        """Reopen a closed request that the coordinator presents as open, as after a restore from an old dump.

        The node must list the request as known again, or the coordinator would present it in every response.
        A request that has ended for good is refused and never starts again (R13).
        """
        if record.state == OPEN:
            return
        # The coordinator gets back the lost requests that this node can prove
        # (`signers/workflow/history/restore_upload.py`).
        may_run_again = not record.is_compacted and (
            record.state in MAY_REOPEN or self._store.history.has(record.digest)
        )
        with self._store.database.transaction():
            self._store.requests.open_again(record.digest)
            if not may_run_again and record.verdict != NOTICE:
                message = (
                    f"this request has already ended ({name_state(record.state)}), but the coordinator"
                    " presents it as open again: create a new request"
                )
                self._store.requests.refuse(record.digest, ALREADY_ENDED, message)
            self._store.unsent.resend_open()

    def refuse(self, digest: str, refusal: RefusalError) -> None:
        """Log a refusal to take part in a request, and store it so that it is reported to the coordinator."""
        _log_refusal(digest, refusal)
        self._store.log(refusal.code, f"request {digest}: {refusal.message}")
        if refusal.code == NOT_AUTOMATIC:
            self._store.requests.return_to_holder(digest, self._identity.node_id)
        if self._store.requests.get(digest) is not None:
            self._store.requests.refuse(digest, refusal.code, refusal.message)
        elif self.capacity.has_shared_room():
            self._save(digest, _NO_DOCUMENTS, REFUSED, refusal)

    def recheck_refused(self, policy: LocalPolicy) -> None:
        """Check refused requests again if rules, pins, anchors or other inputs have changed, or a wait has
        ended.
        """
        store = self._store
        tables = (
            store.pins,
            store.anchors,
            store.freezes,
            store.introductions,
            store.pending_changes,
            store.attachments,
            store.history,
            store.shares,
            acceptances.get_journal(store),
        )
        inputs = (policy, store.setting(PASSWORD_STATE), *(table.revision() for table in tables))
        changed, self._last_inputs = inputs != self._last_inputs, inputs
        if not self._store.requests.any_refused():
            return
        # The coordinator must receive a refusal before the node revises it, or it would start the request
        # again.
        unreported = {item.key[0] for item in self._store.unsent.of_kind(REFUSAL)}
        for record in self._store.requests.all():
            if (
                record.verdict != REFUSED
                or not record.manifest
                or record.attempt
                or record.code == ALREADY_ENDED
            ):
                continue
            is_temporary = record.code in TEMPORARY_REFUSALS and record.digest not in unreported
            if changed or (is_temporary and self._checks.is_due(record, policy)):
                self._check_and_record(record.documents(), policy)

    def recheck_waiting(self, policy: LocalPolicy) -> None:
        """Check the requests again that wait for the holder with a warning from their verdict."""
        for record in self._store.requests.all():
            if record.verdict == ASK and record.message:
                self._check_and_record(record.documents(), policy)

    def _check_and_record(self, documents: RequestDocuments, policy: LocalPolicy) -> CheckedRequest | None:
        """Check a request and store the verdict. Return the checked request if a rule just approved it."""
        digest = documents.digest
        own_decision = self._store.requests.own_decision(digest, self._identity.node_id)
        own_card.recover_card(self._store, documents.manifest)
        try:
            self._bind_request_id(documents)
            checked = self._checks.check_request(documents, policy)
            presented = parse_decisions_leniently(documents.decisions)
            self._checks.record_vetoes(
                checked.manifest,
                checked.source_manifest,
                checked.digest,
                presented.by_node,
                presented.by_passkey,
            )
        except RefusalError as refusal:
            self._store.log(refusal.code, f"request {digest}: {refusal.message}")
            self._save(digest, documents, REFUSED, refusal)
            decision_facts.record_veto(self._store, digest)
            _log_refusal(digest, refusal)
            self._notify(digest)
            if refusal.code == UNPINNED:
                # Other nodes may still need this node's introductions of the new members that it has pinned.
                self._introductions.sign_introductions(documents)
            return None
        is_for_rule = checked.automatic or checked.verdict.awaits_people
        verdict = NOTICE if not checked.voter else AUTO if is_for_rule else ASK
        approves = checked.automatic and own_decision is None
        with self._store.database.transaction():
            self._save(digest, documents, verdict, note=warn_of_verdict(self._store, checked.verdict))
            decision_facts.record_veto(self._store, digest)
            # Without a source, no anchor vouches for the policy, and the coordinator may have invented it.
            if checked.intent.source is not None:
                self._store.attachments.mark_approved(checked.policy.attachment_hashes)
            if checked.intent.makes_shares:
                self._introductions.sign_introductions(documents)
            if approves:
                self._approve(checked, RULE)
                event_notices.notify_double_payment(self._store, checked)
            if verdict == NOTICE:
                self._notify(digest)
                intent = checked.intent
                self._store.log(
                    f"{intent.type.lower()}_notice",
                    f"request {digest}: this node has no vote on this request in vault"
                    f" {intent.vault_id}; if you disagree with it, object and call the other holders",
                )
        log.info(
            "event=request request=%s type=%s digest=%s verdict=%s",
            checked.intent.request_id,
            checked.intent.type,
            digest[:16],
            verdict,
        )
        return checked if approves else None

    def _bind_request_id(self, documents: RequestDocuments) -> None:
        """Refuse a request whose id this node has seen with another digest (R10). Raises RefusalError."""
        with refuse_on_error():
            request_id = parse_intent(documents.intent).request_id
        if not self._store.request_ids.bind(request_id, documents.digest):
            raise RefusalError(
                "request_id_reused",
                f"the coordinator has shown this node another request with the id {request_id}",
            )

    def _notify(self, digest: str) -> None:
        """Queue a notice if the holder must learn of a request that asks for no approval now (R17)."""
        record = self._store.requests.get(digest)
        if record is None or not record.manifest:
            return
        # A holder who also votes on the Recovery is otherwise asked only when the delay is over.
        is_recovery = Intent.parse(record.intent.encode()).rule_type == RECOVERY
        if record.verdict == NOTICE or (is_recovery and self._holds_share_of(record.vault_id)):
            event_notices.notify_takeover(self._store, record)

    def _holds_share_of(self, vault_id: str) -> bool:
        return bool(self._store.shares.active(vault_id))

    def _may_need_proof(self, checked: CheckedRequest) -> bool:
        """Return whether the vault's policy or a pending one may need more than t approvals (R43)."""
        intent = checked.intent
        return needs_further_proofs(intent, checked.manifest, checked.policy) or (
            has_further_voters(intent) and bool(self._store.pending_changes.of_vault(intent.vault_id))
        )

    def _approve(
        self, checked: CheckedRequest, origin: str, warned_of: Collection[bytes] = ()
    ) -> NodeApproval:
        """Sign and store this node's approval with its `origin`. If the node has already decided, return that
        decision.
        """
        existing = self._store.requests.own_decision(checked.digest.hex(), self._identity.node_id)
        if existing is not None:
            with self._store.database.transaction():
                self._store.requests.replace_rule_origin(checked.digest.hex(), self._identity.node_id, origin)
                decision_facts.record_approval(self._store, checked.intent, origin, self._store.now())
            return existing
        is_outside = checked.is_outside(self._identity.node_id)
        approval = NodeApproval(
            digest=checked.digest,
            decision=APPROVE,
            node_id=self._identity.node_id,
            # A slow clock must not make an approval older than the request.
            time=max(self._store.now(), checked.intent.not_before),
            reason=state_warnings(warned_of) if is_outside else "",
        ).signed_by(self._identity.sign)
        if is_outside:
            share = self._checks.release(checked, self._load_rules())
            approval = replace(approval, proof=prove_vote(share, checked.digest, approval.reason))
        elif self._may_need_proof(checked):
            # A node that has no record of the vault's shares learns of that at the start (R30).
            with suppress(RefusalError):
                share = self._checks.open_source_share(checked.intent)
                approval = replace(approval, proof=prove_vote(share, checked.digest))
        if needs_vote_proof(checked.intent, approval.node_id):
            share = self._checks.open_source_share(checked.intent)
            approval = replace(approval, proof=prove_vote(share, checked.digest))
        if needs_target_proof(checked.intent, checked.manifest, approval.node_id):
            share = self._checks.open_target_share(checked.intent)
            approval = replace(approval, target_proof=prove_vote(share, checked.digest))
        with self._store.database.transaction():
            self._store.requests.add_decision(approval, origin)
            self._store.approved_payments.add(checked.intent, approval.time)
            decision_facts.record_approval(self._store, checked.intent, origin, approval.time)
            if checked.intent.type in GOVERNANCE_TYPES:
                self._add_pending_change(checked.intent)
        return approval

    def _add_pending_change(self, intent: Intent) -> None:
        """Restrict this node by a governance change from the moment of its approval
        (`signers/checks/governance/pending_restrictions.py`).
        """
        record = self._store.requests.get(intent.digest().hex())
        anchor = self._checks.load_anchor(intent)
        new_policy = record.new_policy if record else ""
        self._store.pending_changes.add(intent, new_policy, anchor.main_group_id)
        self._store.attachments.mark_approved(list_attachment_hashes(new_policy))

    def _save(
        self,
        digest: str,
        documents: RequestDocuments,
        verdict: str,
        refusal: RefusalError | None = None,
        note: str = "",
    ) -> None:
        """Store a request with this node's verdict on it."""
        existing = self._store.requests.get(digest)
        to_store, request_id, vault_id, group_id, expires = documents, "", "", "", 0
        try:
            with refuse_on_error():
                intent = Intent.parse(documents.intent.encode())
                request_id, vault_id, group_id = intent.request_id, intent.vault_id, intent.target.group_id
                Manifest.parse(documents.manifest.encode())
                expires = intent.expires
        except RefusalError:
            to_store = _NO_DOCUMENTS  # Nobody can approve a malformed request, so its text is not stored.
        # The coordinator sends the signed request once, and verifying it may need the address book.
        is_unverified = refusal is not None and refusal.code == MISSING_ATTACHMENT
        self._store.requests.save(
            RequestRecord(
                digest=digest,
                request_id=request_id,
                vault_id=vault_id,
                group_id=group_id,
                intent=to_store.intent,
                manifest=to_store.manifest,
                source_manifest=to_store.source_manifest,
                policy=to_store.policy,
                new_policy=to_store.new_policy,
                proofs=to_store.encode_proofs(with_signed_request=is_unverified),
                verdict=verdict,
                code=refusal.code if refusal else "",
                message=refusal.message if refusal else note,
                received_at=existing.received_at if existing and existing.manifest else self._store.now(),
                retain_from=expires,
                note=to_store.note or (existing.note if existing else ""),
            )
        )
        self._store_objections(digest)


def _log_refusal(digest: str, refusal: RefusalError) -> None:
    log.warning(
        "event=refused digest=%s code=%s detail=%s", digest[:16], refusal.code, sanitize(refusal.message, 500)
    )
