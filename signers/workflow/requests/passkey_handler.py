"""The handling of passkey votes by this node's own holder (R10, R13).

The node obeys a rejection or withdrawal at once. An approval was given on a page that the coordinator serves,
so it proves who voted but not what the holder saw. The node follows it only where its own rules allow that.
"""

import logging
from collections.abc import Iterable

from signers.checks import decision_facts
from signers.checks.rules.local_policy import BY_PASSKEY, LocalPolicy
from signers.errors import RefusalError
from signers.store.tables.requests import ASK, RequestRecord
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.requests.decisions import RequestDecisions
from wire.intents.intent import Intent
from wire.votes.approval import APPROVE, REJECT
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError

log = logging.getLogger("quorate.node")


class PasskeyVoteHandler(NodePart):
    """The handler that verifies, stores and applies the passkey votes of this node's own holder."""

    def __init__(self, node: NodeContext, decisions: RequestDecisions) -> None:
        super().__init__(node)
        self._decisions = decisions

    def receive(self, votes: Iterable[PasskeyApproval]) -> bool:
        """Verify and store the votes that the coordinator presents. Return whether any of them is new."""
        # Unlike `any`, `sum` processes every vote.
        return sum(map(self._receive_one, votes)) > 0

    def _receive_one(self, vote: PasskeyApproval) -> bool:
        digest = vote.digest.hex()
        record = self._store.requests.get(digest)
        if vote.node_id != self._identity.node_id or record is None or not record.manifest:
            return False
        code, message = "", f"request {digest}: this node's holder voted to {vote.decision} with a passkey"
        try:
            self._check(vote, record)
        except (PasskeyError, RefusalError) as error:
            code, message = error.code, f"request {digest}: a passkey vote was refused: {error.message}"
        with self._store.database.transaction():
            if not self._store.passkeys.save(vote, code):
                return False
            decision_facts.record_veto(self._store, digest)
        self._store.log(code or "passkey_vote", message)
        log.info("event=passkey_vote digest=%s decision=%s code=%s", digest[:16], vote.decision, code or "ok")
        return True

    def _check(self, vote: PasskeyApproval, record: RequestRecord) -> None:
        """Verify a vote against this node's current card, so that a removed passkey never counts.

        The card in the request's roster is not used. Raises PasskeyError or RefusalError.
        """
        intent = Intent.parse(record.intent.encode())
        counter = verify_passkey_for_intent(
            vote, intent, vote.digest, {self._identity.node_id: self._store.card()}
        )
        if vote.decision == APPROVE:
            self._checks.check_time(intent)
        if self._store.passkeys.record_counter(vote, counter):
            self._store.log(
                "counter_fell",
                f"the signature counter of passkey {vote.credential_id.hex()} went down, so the passkey may"
                " have been cloned",
            )

    def apply_votes(self, policy: LocalPolicy) -> bool:
        """Act on the stored votes as far as this node's rules allow. Return whether it decided anything."""
        votes = [
            stored.vote
            for stored in self._store.passkeys.for_open_requests(self._identity.node_id)
            if not stored.code
        ]
        return sum(self._apply_vote(vote, policy) for vote in votes) > 0

    def _apply_vote(self, vote: PasskeyApproval, policy: LocalPolicy) -> bool:
        """Turn one stored vote into this node's rejection, withdrawal or approval. Return whether it did."""
        digest = vote.digest.hex()
        record = self._store.requests.get(digest)
        own_decision = self._store.requests.own_decision(digest, self._identity.node_id)
        if record is None:
            return False
        if vote.decision == REJECT:
            if own_decision is not None and own_decision.decision == REJECT:
                return False
            self._decisions.reject(record.digest, vote.reason)
            return True
        if vote.decision != APPROVE:
            if own_decision is None or own_decision.decision != APPROVE:
                return False
            self._decisions.withdraw(record, vote.reason)
            return True
        if own_decision is not None or record.verdict != ASK:
            return False
        # The passkey may have been removed while the vote was waiting for this node to accept the request.
        if self._store.card().find_credential(vote.credential_id) is None:
            return False
        type = Intent.parse(record.intent.encode()).type
        passkey_may_suffice = type in policy.passkey_alone or any(
            rule.action == BY_PASSKEY and type in rule.types for rule in policy.rules
        )
        return passkey_may_suffice and self._decisions.approve_by_passkey(record, policy)
