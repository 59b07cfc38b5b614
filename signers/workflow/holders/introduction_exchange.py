"""The exchange of introductions, by which nodes tell each other whom their operators pinned (R5).

The node introduces only a peer that would receive a share in a request that it is asked about, and only if
its operator has pinned that peer. Received introductions count only where policy.toml allows them
(`signers/checks/holders/introduced_nodes.py`).
"""

import logging
import time

from signers.checks.holders.introduced_nodes import is_valid_introduction, keep_proved
from signers.checks.holders.roster import UNPINNED
from signers.checks.rules.local_policy import LocalPolicy
from signers.coordinator.responses import RequestDocuments
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.errors import sanitize
from signers.store.tables.held_keys import find_certified_share
from signers.store.tables.undelivered import INTRODUCTION
from signers.workflow.context import NodeContext, NodePart
from wire.holders.introduction import SignedIntroduction
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.node_api.node_api_limits import MAX_INTRODUCTIONS

log = logging.getLogger("quorate.node")

_PAUSE_S = 60.0


class IntroductionExchange(NodePart):
    """The sender and receiver of one unlocked node's introductions."""

    def __init__(self, node: NodeContext) -> None:
        super().__init__(node)
        self._failed_at = float("-inf")

    def sign_introductions(self, documents: RequestDocuments) -> None:
        """Sign and queue an introduction for each new holder in a request whom the operator has pinned.

        The documents must be well-formed.
        """
        intent = Intent.parse(documents.intent.encode())
        if not intent.makes_shares or intent.source is None:
            return
        manifest, source = (
            Manifest.parse(text.encode()) for text in (documents.manifest, documents.source_manifest)
        )
        own_id = self._identity.node_id
        # Only the introductions of source holders count, and never those of service signers (R1).
        share = find_certified_share(
            self._store.shares, intent.source.group_id, intent.source.certificate_hash
        )
        if share is None or self._store.card().kind == "service":
            return
        not_new = {*source.node_ids, *self._store.anchors.revoked(intent.vault_id)}
        for card in manifest.holders:
            pin = self._store.pins.get(card.node_id, self._data_key) if card.node_id not in not_new else None
            if pin is not None and pin.matches(card):
                keys = card.signing_key, card.encryption_key
                introduction = SignedIntroduction(intent.digest(), card.node_id, *keys, pin.kind, own_id)
                self._store.introductions.add(self._sign_and_prove(introduction, share), delivered=False)

    def exchange(self, transport: CoordinatorTransport, policy: LocalPolicy) -> bool:
        """Send new introductions, and fetch those for requests that wait for a pin. Return whether any was
        new.

        A failure is only logged, so that the rest of the node keeps working. The exchange is retried later.
        """
        undelivered = self._store.unsent.of_kind(INTRODUCTION)[:MAX_INTRODUCTIONS]
        removed = self._store.pins.removed() if undelivered else ()
        outgoing = [item for item in undelivered if item.key[1] not in removed]
        refused = self._store.requests.refused_as(UNPINNED)
        waiting = [digest for digest, vault_id in refused if policy.allows_introductions(vault_id)]
        if not (outgoing or waiting) or time.monotonic() - self._failed_at < _PAUSE_S:
            return False
        try:
            received = transport.introduce(
                [SignedIntroduction.parse(item.body[0].encode()) for item in outgoing], waiting
            )
        except TransportError as error:
            self._failed_at = time.monotonic()
            log.warning("event=not_introduced code=%s detail=%s", error.code, sanitize(error.message))
            return False
        self._store.unsent.mark_delivered(outgoing)
        # Unlike `any`, `sum` processes every introduction.
        return (
            sum(
                self._receive(introduction)
                for introduction in received
                if introduction.digest.hex() in waiting
            )
            > 0
        )

    def _receive(self, introduction: SignedIntroduction) -> bool:
        """Store a received introduction if it is valid for a stored request. Return whether it is new."""
        record = self._store.requests.get(introduction.digest.hex())
        named = Intent.parse(record.intent.encode()).source if record else None
        if record is None or named is None:  # Nobody can introduce the holders of a first key.
            return False
        manifest, source = (
            Manifest.parse(text.encode()) for text in (record.manifest, record.source_manifest)
        )
        # Every check validates the introductions again. This test only keeps invalid ones from filling the
        # disk.
        if introduction.node_id not in manifest.node_ids or not is_valid_introduction(
            introduction, introduction.digest, source, ()
        ):
            return False
        certificate = self._store.anchors.certificate(named.certificate_hash, self._data_key)
        if not (certificate and keep_proved([introduction], certificate)):
            return False
        if not self._store.introductions.add(introduction):
            return False
        introducer, node_id = introduction.introducer, introduction.node_id
        message = (
            f"request {record.digest}: node {introducer} has compared the fingerprint of node {node_id} and"
            " pinned it"
        )
        self._store.log("introduced", message)
        log.info("event=introduced digest=%s detail=%s", record.digest[:16], message)
        return True
