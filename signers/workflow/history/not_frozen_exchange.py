"""The exchange of the statements that a rule with `not_frozen_by` needs (R13).

A coordinator can withhold a freeze, but the frozen node then stops answering. A statement's age counts from
the question, by the asking node's clock, so a delayed or replayed answer gains no time.
"""

import logging
import secrets
from dataclasses import replace

from signers.checks.governance import freeze_checks
from signers.checks.rules.local_policy import LocalPolicy
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.errors import sanitize
from signers.workflow.context import NodeContext, NodePart
from wire.votes.not_frozen import MAX_MESSAGES, NotFrozen

log = logging.getLogger("quorate.node")

# An unanswered question is replaced after this time.
_RETRY_MS = 20_000
_MAX_CALLS = 16


class NotFrozenExchange(NodePart):
    """The part of a node that asks the holders whom its rules name, and answers other nodes."""

    def __init__(self, node: NodeContext) -> None:
        super().__init__(node)
        # This has the nonce and the time of the open question, for each vault and holder.
        self._open: dict[tuple[str, str], tuple[bytes, int]] = {}

    def exchange(self, transport: CoordinatorTransport, policy: LocalPolicy, has_waiting: bool) -> bool:
        """Send the due questions, and handle the waiting messages. Return whether a statement was stored."""
        outgoing, stored = self._ask(policy), False
        for _ in range(_MAX_CALLS):
            if not (outgoing or has_waiting):
                break
            try:
                received = transport.not_frozen(outgoing[:MAX_MESSAGES])
            except TransportError as error:
                # The node's other work must go on.
                log.warning("event=not_frozen_failed code=%s detail=%s", error.code, sanitize(error.message))
                break
            outgoing, has_waiting = outgoing[MAX_MESSAGES:], len(received) == MAX_MESSAGES
            for message in received:
                if message.holder != self._identity.node_id:
                    stored |= self._accept(message)
                elif freeze_checks.can_state_not_frozen(self._store, self._data_key, message.vault_id):
                    keys = (card := self._store.card()).signing_key + card.encryption_key
                    outgoing.append(replace(message, keys=keys).signed_by(self._identity.sign))
        return stored

    def _ask(self, policy: LocalPolicy) -> list[NotFrozen]:
        """Return a new question for each statement that has used up a third of its allowed age."""
        store, own_id, questions = self._store, self._identity.node_id, []
        for rule in (rule for rule in policy.rules if rule.not_frozen_by):
            now = store.now()
            for vault_id in store.anchors.vault_ids() if "*" in rule.vaults else rule.vaults:
                for holder in {*(rule.not_frozen_by or ())} - {own_id}:
                    age = now - store.freezes.not_frozen_at(vault_id, holder)
                    waited = now - self._open.get((vault_id, holder), (b"", 0))[1]
                    if not (0 <= age < rule.not_frozen_s * 1000 // 3 or 0 <= waited < _RETRY_MS):
                        questions.append(NotFrozen(vault_id, own_id, holder, secrets.token_bytes(32)))
                        self._open[vault_id, holder] = questions[-1].nonce, now
        return questions

    def _accept(self, answer: NotFrozen) -> bool:
        """Store the time of the open question that this message answers. Return whether there is one."""
        key = answer.vault_id, answer.holder
        if key not in self._open or answer.nonce != self._open[key][0] or not answer.is_signed_by_holder():
            return False
        self._store.freezes.set_not_frozen_at(*key, self._open.pop(key)[1])
        return True
