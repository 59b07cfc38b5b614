"""A single node with a real store, to which tests give the entries of `tests.wire.history.entry_builders`."""

from dataclasses import replace
from pathlib import Path

from signers.checks.request_checks import RequestChecks
from signers.coordinator.responses import HistoryDocuments
from signers.store.engine.encryption import Keyring
from signers.store.identity import NodeIdentity
from signers.store.tables.anchors import first_anchor
from signers.store.tables.sessions import RUNNING, SessionRecord
from signers.store.tables.shares import FINAL, ShareRecord
from tests import fixture_cache
from tests.signers.empty_store import SECRET, create_empty_store
from tests.wire.builders import NOW, VAULT, encryption_key, signing_key
from tests.wire.history.entry_builders import Built
from wire.trust_anchor import TrustAnchor


def documents(built: Built) -> HistoryDocuments:
    return HistoryDocuments.from_json(built.to_json(), "entry")


def session_id(built: Built) -> str:
    return built.certificate.statement.context.session_id().hex()


class HistoryNode:
    """The node of one holder, with the trust anchor of the key `first`. Its clock stands at `now`."""

    def __init__(self, folder: Path, name: str, first: Built) -> None:
        self.store, self.now = create_empty_store(folder), NOW
        self.store.now = lambda: self.now
        self.identity = NodeIdentity(bytes(signing_key(name)) + bytes(encryption_key(name)))
        keyring = Keyring.create(SECRET)
        self.data_key = keyring.unlock(SECRET)
        self.store.create_identity(self.identity.card("api"), self.identity.sealed(self.data_key), keyring)
        self.checks, self.anchors = RequestChecks(self.store, self.data_key), self.store.anchors
        anchor = first_anchor(first.intent, first.certificate)
        self.store.vault_kinds.record_first_key(
            first.set_hash, is_proved=fixture_cache.PROVED and bool(first.intent.history)
        )
        self.anchors.pin(anchor, checked_how="test", pinned_by="test", pinned_at=NOW, data_key=self.data_key)

    @property
    def anchor(self) -> TrustAnchor:
        return self.anchors.require(VAULT, self.data_key).anchor

    def know(self, built: Built | None) -> None:
        """Store the certificates of a set and of its ancestors, without their groups."""
        while built:
            self.anchors.trust(built.certificate, VAULT, self.data_key)
            built = built.source

    def file(self, *sets: Built) -> None:
        for each in sets:
            self.know(each)
            self.anchors.trust(each.certificate, VAULT, self.data_key, group_id=each.group_id)

    def is_filed(self, built: Built) -> bool:
        return self.anchors.group_of(built.set_hash) == built.group_id

    def hold(self, *sets: Built, state: str = FINAL) -> None:
        """Store a placeholder for a share of each set. Only a final set has a certificate and is filed."""
        for each in sets:
            record = ShareRecord.for_ceremony(each.certificate.statement.context, VAULT, each.group_id, state)
            self.store.shares.add(replace(record, sealed=b"share"))
            if state == FINAL:
                self.store.shares.set_final(record.session_id, each.certificate.encode())
                self.file(each)

    def share(self, built: Built) -> ShareRecord:
        return self.store.shares.of_session(session_id(built))

    def join(self, built: Built, state: str = RUNNING) -> None:
        """Store a session of the ceremony that creates this set."""
        record = SessionRecord(session_id(built), built.digest.hex(), VAULT, 1, (), state, 0, b"", NOW)
        self.store.sessions.create(record)

    def add(self, *entries: Built) -> None:
        self.checks.history.add(self.anchor, map(documents, entries))

    def has(self, built: Built) -> bool:
        return self.store.history.has(built.digest.hex())
