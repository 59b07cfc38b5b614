"""The exchange of the statements that a rule with `not_frozen_by` needs (R13).

A coordinator can withhold a freeze, but the frozen node then stops answering. A statement's age counts from
the question, by the asking node's clock, so a delayed or replayed answer gains no time.
"""

import logging
import secrets
from dataclasses import replace

from mpc.certificate import Certificate
from signers.checks.governance import freeze_checks
from signers.checks.history.switch import open_switch_checks
from signers.checks.rules.local_policy import LocalPolicy
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.errors import sanitize
from signers.store.tables.anchors import holders_of, parse_certificate
from signers.workflow.context import NodeContext, NodePart
from wire.history.proofs import is_statement_proved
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
                    outgoing += self._answer(message)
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

    def _answer(self, question: NotFrozen) -> list[NotFrozen]:
        """Return the answer, with a proof of the share whose set the asker most likely knows, or none."""
        card, shares = self._store.card(), self._store.shares.active(question.vault_id)
        shares.sort(
            key=lambda x: (question.asker not in holders_of(parse_certificate(x.certificate)), x.role)
        )
        answer = replace(question, keys=card.signing_key + card.encryption_key)
        return [self._sign_and_prove(answer, each) for each in shares[:1]]

    def _accept(self, answer: NotFrozen) -> bool:
        """Store the time of the open question that this message answers. Return whether there is one."""
        key = answer.vault_id, answer.holder
        if key not in self._open or answer.nonce != self._open[key][0] or not answer.is_signed_by_holder():
            return False
        # R43: a former holder could no longer freeze the vault, but still has its identity key.
        sets = self._list_trusted_sets(answer.vault_id)
        if not any(is_statement_proved(each.statement, answer.holder, answer, answer.proof) for each in sets):
            return False
        self._store.freezes.set_not_frozen_at(*key, self._open.pop(key)[1])
        return True

    def _list_trusted_sets(self, vault_id: str) -> list[Certificate]:
        """Return the newest known set of each group, except those that former holders may have invented."""
        store, unproved = self._store, set[bytes]()
        if switch := open_switch_checks(store, self._data_key, vault_id):
            anchor = store.anchors.require(vault_id, self._data_key).anchor
            unproved = switch.find_unproved(self._checks.history.list_entries(anchor))
        return [x for x in store.anchors.list_live(vault_id, self._data_key) if x.hash() not in unproved]
