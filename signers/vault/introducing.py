"""The node tells others whom its operator has pinned, and hears whom others have (R5).

It says so only of who would get a share in a request that it is asked about, and only because its operator
has compared that node: a pin is the one thing that makes it speak. What it hears counts only where its rules
let others introduce (signers.checks.introduced).
"""

import logging
import time

from signers.checks.introduced import counts
from signers.checks.policy import Policy
from signers.checks.roster import UNPINNED
from signers.coordinator.answers import Documents
from signers.coordinator.transport import Transport, TransportError
from signers.errors import plain
from signers.store.identity import Identity
from signers.store.sealing import DataKey
from signers.store.store import Store
from signers.store.unsent import INTRODUCTION
from wire.intent import Intent
from wire.introduction import Introduction
from wire.limits import MAX_INTRODUCTIONS
from wire.manifest import Manifest

log = logging.getLogger("quorate.node")

_PAUSE_S = 60.0


class Introducing:
    """What one unlocked node says and hears."""

    def __init__(self, store: Store, identity: Identity, data_key: DataKey) -> None:
        self._store = store
        self._identity = identity
        self._data_key = data_key
        self._failed_at = float("-inf")

    def consider(self, documents: Documents) -> None:
        """Say of those who join the holders that the operator has pinned them; documents: readable."""
        intent = Intent.parse(documents.intent.encode())
        if not intent.makes_shares or not documents.source_manifest:
            return
        manifest, source = (
            Manifest.parse(text.encode()) for text in (documents.manifest, documents.source_manifest)
        )
        own_id = self._identity.node_id
        # Nobody else's word counts, nor that of the service's nodes (R1).
        if own_id not in source.node_ids or self._store.card().kind == "service":
            return
        known = {*source.node_ids, *self._store.anchors.revoked(intent.vault_id)}
        for card in manifest.holders:
            pin = self._store.pins.get(card.node_id, self._data_key) if card.node_id not in known else None
            if pin is not None and pin.matches(card):
                keys = card.signing_key, card.encryption_key
                word = Introduction(intent.digest(), card.node_id, *keys, pin.kind, own_id)
                self._store.introductions.keep(word.signed_by(self._identity.sign), delivered=False)

    def exchange(self, transport: Transport, policy: Policy) -> bool:
        """Hand in what is new, and ask about requests that wait for a pin; True when something was heard.

        A site that cannot do this is no reason not to call it: it is asked again later.
        """
        unsaid = self._store.unsent.of(INTRODUCTION)[:MAX_INTRODUCTIONS]
        removed = self._store.pins.removed() if unsaid else ()
        own = [each for each in unsaid if each.key[1] not in removed]
        refused = self._store.requests.refused_as(UNPINNED)
        waiting = [digest for digest, vault_id in refused if policy.lets_introduce(vault_id)]
        if not (own or waiting) or time.monotonic() - self._failed_at < _PAUSE_S:
            return False
        try:
            heard = transport.introduce([Introduction.parse(each.body[0].encode()) for each in own], waiting)
        except TransportError as error:
            self._failed_at = time.monotonic()
            log.warning("event=not_introduced code=%s detail=%s", error.code, plain(error.message))
            return False
        self._store.unsent.taken(own)
        # Each of them, not only up to the first.
        return sum(self._hear(word) for word in heard if word.digest.hex() in waiting) > 0

    def _hear(self, word: Introduction) -> bool:
        record = self._store.requests.get(word.digest.hex())
        if record is None:
            return False
        manifest, source = (
            Manifest.parse(text.encode()) for text in (record.manifest, record.source_manifest)
        )
        # Counted anew with each check; here, so that nobody fills the disk.
        if word.node_id not in manifest.node_ids or not counts(word, word.digest, source, ()):
            return False
        if not self._store.introductions.keep(word):
            return False
        said = f"request {record.digest}: {word.introducer} has compared and pinned {word.node_id}"
        self._store.log("introduced", said)
        log.info("event=introduced digest=%s detail=%s", record.digest[:16], said)
        return True
