"""The life cycle of share sets: adoption, abandonment, retirement, erasure and quarantine (R25, R26, R30)."""

from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace

from mpc.certificate import Certificate
from mpc.dealing import FINISHED as FINISHED_ROUND
from mpc.errors import MPCError
from mpc.keyshare import KeyShare
from signers.checks.history.proved_history import parse_entries
from signers.checks.history.switch import finish_unproved_ceremony
from signers.checks.payments import payment_memory
from signers.checks.share_sets import retired_shares
from signers.checks.share_sets.certificate_chain import CertificateVerifier, parse_certificates
from signers.checks.share_sets.erasure_rules import OVERDUE_MS
from signers.checks.share_sets.lineage import may_replace
from signers.errors import NodeError, RefusalError, SessionAbort
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables import share_set_rules
from signers.store.tables.anchors import holders_of
from signers.store.tables.notice_queue import EVENT, HolderNotice
from signers.store.tables.requests import SUCCEEDED
from signers.store.tables.sessions import ABORTED, ACTIVE_STATES, FINISHED, SessionRecord
from signers.store.tables.shares import Quarantine, ShareRecord, share_associated_data
from signers.store.tables.vault_kinds import UNPROVED
from signers.store.tables.waiting_keys import import_name
from signers.workflow.ceremonies.ceremony_state import CeremonyCache, LiveCeremony
from signers.workflow.context import NodeContext, NodePart
from wire.ceremonies.ceremony_handshake import ShareSetNote
from wire.ceremonies.share_set_statement import ABANDONED, ERASED, SignedSetStatement
from wire.history.proofs import find_unproved_receiver
from wire.intents.intent import ExpectedKey, Intent, NamedSet, RetiredSets
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor

# Shares can be kept for days, and examining those of all vaults in every turn would slow down each ceremony.
_VAULTS_PER_TURN = 16
_INSTRUCTION = (
    "Request a recovery, holder change or share rotation in which this node only receives a share. If"
    " someone else may have the backup, replace this node with a new identity. To end the quarantine"
    " manually, run: quarantine lift"
)


class ShareMissing(SessionAbort):
    """The node has signed a final certificate, but has no share of its set."""


def record_certified_set(
    store: NodeStore, data_key: DataKey, intent: Intent, certificate: Certificate
) -> list[RetiredSets]:
    """Write a verified final certificate into the vault's records, and return the sets that it retires."""
    if intent.source is None:
        store.vault_kinds.record_first_key(certificate.hash(), is_proved=intent.history is not None)
    store.anchors.apply_final_certificate(intent, certificate, data_key, store.now())
    # In a proved vault, only an entry changes other groups.
    is_main = intent.history is None and finish_unproved_ceremony(store, data_key, intent, certificate)
    retired = [each for each in intent.retires if is_main or each.group_id == intent.target.group_id]
    store.anchors.retire(intent.vault_id, retired)
    return retired


class ShareLifecycle(NodePart):
    """The service that adopts, abandons, retires and erases the share sets of one unlocked node."""

    def __init__(self, node: NodeContext, ceremonies: CeremonyCache) -> None:
        super().__init__(node)
        self._ceremonies = ceremonies
        self._last_examined = ""
        # These are the hashes of the certificates that this process has handled, and of those that it could
        # not verify.
        self._examined: set[bytes] = set()
        self._unproved: set[bytes] = set()
        # A set of each of these vaults has a certificate, and waits for the download of its entry.
        self.awaiting_entry: set[str] = set()

    # Adoption

    def adopt_and_finish(self, record: SessionRecord, certificate: Certificate) -> None:
        """Adopt a final certificate that was received for a session, and finish the session. Raises as
        `adopt` does.
        """
        try:
            with self._store.database.transaction():
                self.adopt(record, self._ceremonies.load(record), certificate)
                self._store.sessions.finish(record.session_id, FINISHED_ROUND)
        except ShareMissing:
            self._quarantine_restored(record.vault_id, certificate)
            raise
        self._ceremonies.forget(record.session_id)

    def adopt(
        self,
        record: SessionRecord,
        ceremony: LiveCeremony,
        certificate: Certificate,
        proofs: Sequence[bytes] = (),
    ) -> None:
        """Verify a session's final certificate and make its share set usable, in the caller's transaction
        (R25, R26).

        A proved dealing also needs its share `proofs` or its stored entry, so that the node can prove every
        set that it adopts (R38). Raises InvalidCertificate, or SessionAbort if these are missing, or if the
        certificate belongs to another session or comes too late.
        """
        certificate.verify()
        if certificate.statement.context != ceremony.context:
            raise SessionAbort("foreign_certificate", "the certificate belongs to another session")
        intent = ceremony.intent
        has_entry = self._store.history.has(certificate.hash().hex())
        needs_proofs = intent.history and ceremony.source and not has_entry
        if needs_proofs and find_unproved_receiver(certificate.statement, proofs):
            self.awaiting_entry |= set() if proofs else {intent.vault_id}
            raise SessionAbort("bad_share_proof", "a holder's proof of its new share is missing or invalid")
        if ceremony.receives:
            self._adopt_share(record, ceremony, certificate)
        later = self._list_later_activated(record, ceremony) if intent.history else set()
        self._close_others(record, ceremony, later)
        self._record_success(intent, certificate, later)
        if intent.history is not None and not has_entry:
            named = (ceremony.source.encode(),) if ceremony.source else ()
            for documents in self._store.history.get([record.digest]):
                entry = replace(
                    documents, certificate=certificate.encode(), named=named, proofs=tuple(proofs)
                )
                # The entry may wait for the holder's acceptance. The node then downloads it again.
                with suppress(RefusalError):
                    self._checks.history.add(self._anchor(intent), [entry])
        # The entry may have arrived before the share was adopted.
        if self._store.history.status(intent.vault_id) is not None:
            self._checks.history.enforce(self._anchor(intent))

    def adopt_known(self, offered: Iterable[bytes] = ()) -> None:
        """Adopt the certificates of open sessions that are among `offered`, or in the stored history."""
        sessions = {each.session_id: each for each in self._store.sessions.active()}
        stored = self._store.history.get([each.digest for each in sessions.values()])
        for certificate in parse_certificates(
            (*offered, *(each.certificate for each in stored)) if sessions else ()
        ):
            if record := sessions.get(certificate.statement.context.session_id().hex()):
                # Restored nodes can repeat a session, so another certificate may still be the right one.
                with suppress(MPCError, SessionAbort):
                    self.adopt_and_finish(record, certificate)
                    del sessions[record.session_id]
        for held in self._store.shares.restored_undecided():
            for documents in self._store.history.get([held.digest]):
                with suppress(MPCError):
                    self.adopt_restored(held, documents.intent, documents.certificate)

    def adopt_restored(self, held: ShareRecord, intent_text: str, encoded: bytes) -> None:
        """Make an activated share from a backup usable, if this verified certificate is that of its set.

        `intent_text` is empty for an unproved set, which then retires nothing.
        """
        store, certificate = self._store, Certificate.parse(encoded)
        is_superseded = share_set_rules.is_superseded(
            store.shares.of_group(held.group_id), held.group_id, held.epoch
        )
        if not is_superseded and certificate.statement == self.open_pending(held).statement:
            with store.database.transaction():
                store.shares.set_final(held.session_id, encoded)
                payment_memory.record_adopted_share(store, held, certificate.statement.context)
                # This share is from the backup too, so only its predecessors are released.
                older = (each for each in store.shares.of_group(held.group_id) if each.epoch < held.epoch)
                retired_shares.end_restore(store, older)
                store.shares.lift_older_quarantine(held.vault_id, held.role, held.epoch + 1)
                if intent_text:
                    undecided = {each.session_id for each in store.shares.undecided()}
                    self._record_success(Intent.parse(intent_text.encode()), certificate, undecided)
                else:
                    store.anchors.trust(certificate, held.vault_id, self._data_key, group_id=held.group_id)
                self._checks.history.enforce(store.anchors.require(held.vault_id, self._data_key).anchor)

    def _anchor(self, intent: Intent) -> TrustAnchor:
        return self._store.anchors.require(intent.vault_id, self._data_key).anchor

    def _adopt_share(self, record: SessionRecord, ceremony: LiveCeremony, certificate: Certificate) -> None:
        """Check that the certificate matches the share that this node prepared, and mark it as final."""
        held = self._store.shares.of_session(record.session_id)
        if held is None:
            # The certificate carries this node's own `activated` signature, so the share was here once.
            raise ShareMissing(
                "certificate_without_share",
                "the share set has a certificate, but this node has no share of it",
            )
        if certificate.statement != self.open_pending(held).statement:
            raise SessionAbort(
                "foreign_certificate", "the certificate does not match the share that this node prepared"
            )
        group = self._store.shares.of_group(held.group_id)
        if ceremony.intent.history is None:
            may_adopt = share_set_rules.may_adopt(group, held.session_id)
        else:
            # An erased leftover of a failed ceremony was never final.
            known = [each for each in group if each.certificate or each.session_id == held.session_id]
            may_adopt = share_set_rules.may_adopt_proved(known, held.session_id)
        if not may_adopt:
            raise SessionAbort(
                "set_superseded", "this node has already moved on to another share set of the group"
            )
        for other in share_set_rules.to_abandon(group, held.group_id, held.epoch):
            if other.session_id != held.session_id:
                self.abandon(other.session_id)
        self._store.shares.set_final(held.session_id, certificate.encode())
        payment_memory.record_adopted_share(self._store, held, ceremony.context)
        # Only Main's ceremonies bring a node up to date about the other groups.
        is_main = held.role == "main"
        retired_shares.end_restore(
            self._store, self._store.shares.of_vault(held.vault_id) if is_main else group
        )
        # A quarantine names the role that the group had then, and a RoleChange may have followed.
        roles = {each.role for each in group if each.sealed}
        if ceremony.source and (source := ceremony.intent.source) and source.group_id == held.group_id:
            roles.add(ceremony.source.statement.context.role)
        for role in roles:
            self._store.shares.lift_older_quarantine(held.vault_id, role, held.epoch)

    def open_pending(self, held: ShareRecord) -> KeyShare:
        """Decrypt a share that has no certificate yet."""
        associated_data = share_associated_data(held, self._identity.node_id)
        return KeyShare.parse(self._data_key.open(associated_data, held.sealed))

    def _list_later_activated(self, record: SessionRecord, ceremony: LiveCeremony) -> set[str]:
        """Return the sessions after this one in which the node has activated a set of the same epoch."""
        group_id = ceremony.intent.target.group_id
        held = self._store.shares.of_group(group_id)
        rivals = share_set_rules.must_be_void(held, group_id, ceremony.context.epoch)
        if own := share_set_rules.of_session(held, record.session_id):
            return {each.session_id for each in rivals if each.number > own.number}
        # A node that only deals has no share whose number would give the order.
        later = (each for each in self._store.sessions.active() if each.started_at > record.started_at)
        return {each.session_id for each in later} & {each.session_id for each in rivals}

    def _close_others(self, record: SessionRecord, ceremony: LiveCeremony, kept: Collection[str]) -> None:
        """Close the other sessions whose share sets can no longer become final after this session's
        certificate.
        """
        group_id, epoch = ceremony.intent.target.group_id, ceremony.context.epoch
        for other in self._store.sessions.not_closed():
            if other.session_id in (record.session_id, *kept) or other.state == FINISHED:
                continue
            other_ceremony = self._ceremonies.load(other)
            if other_ceremony.intent.target.group_id == group_id and other_ceremony.context.epoch <= epoch:
                self._store.sessions.close(
                    other.session_id, "superseded", "another share set of the group was certified"
                )

    def _record_success(self, intent: Intent, certificate: Certificate, kept: Collection[str] = ()) -> None:
        """Record the effects of a verified final certificate on the anchor and history, and retire obsolete
        shares, except those of the `kept` sessions.
        """
        digest = certificate.statement.context.digest.hex()
        now = self._store.now()
        retired = record_certified_set(self._store, self._data_key, intent, certificate)
        self._store.requests.set_result(digest, SUCCEEDED)
        # The private keys that this node imported are now shared, so they are erased.
        if intent.importer and self._store.private_keys.erase(import_name(intent.vault_id, intent.expected)):
            self._store.scrub_later()
        request = self._store.requests.get(digest) or next(iter(self._store.history.get([digest])), None)
        if request is None:
            return
        policy = VaultPolicy.parse(request.policy.encode())
        context = certificate.statement.context
        held = self._store.shares.of_vault(intent.vault_id)
        obsolete = share_set_rules.to_erase(
            (each for each in held if may_replace(self._store, self._data_key, certificate, each)),
            intent.target.group_id,
            context.epoch,
            context.session_id().hex(),
            retired,
        )
        self._store.shares.retire(
            (each for each in obsolete if each.session_id not in kept), now + policy.erase_grace
        )

    # Abandonment

    def abandon(self, session_id: str) -> None:
        """Abandon a share set that is not activated yet, in the caller's transaction.

        The node signs a statement of this, so that the others need not wait for the set (R26).
        """
        record = self._store.sessions.get(session_id)
        if record is None:
            return
        ceremony = self._ceremonies.load(record)
        self._store.shares.set_abandoned(session_id)
        self._store.sessions.leave(session_id, ABORTED, "abandoned", "this node abandoned the share set")
        # The `prepared` message may still be undelivered, and nobody needs it any more.
        self._store.sessions.drop_undelivered(session_id)
        intent = ceremony.intent
        self._sign_statement(
            ABANDONED, intent.vault_id, intent.target.group_id, ceremony.context.epoch, session_id
        )
        self._ceremonies.forget(session_id)

    def _sign_statement(self, state: str, vault_id: str, group_id: str, epoch: int, session_id: str) -> None:
        """Sign a statement that a share set was abandoned or erased, and queue it for the coordinator."""
        statement = SignedSetStatement(
            state=state,
            vault_id=vault_id,
            group_id=group_id,
            epoch=epoch,
            session_id=bytes.fromhex(session_id),
            node_id=self._identity.node_id,
            time=self._store.latest_time(),
        ).signed_by(self._identity.sign)
        self._store.statements.add(statement, own=True)

    # Erasure

    def retire_group(self, intent: Intent, policy: VaultPolicy) -> list[str]:
        """Stop using the group that a verified Erase names, and schedule its shares for erasure.

        Part of the caller's transaction. Return the session ids of the share sets that this call retired.
        """
        group_id, erase_at = intent.target.group_id, self._store.now() + policy.erase_grace
        self._store.anchors.retire_group(intent.vault_id, group_id)
        for session in self._store.sessions.not_closed():
            running = self._ceremonies.load(session).intent
            if (running.vault_id, running.target.group_id) == (intent.vault_id, group_id):
                self._store.sessions.close(session.session_id, "group_erased", "the group is being erased")
        held = [
            share
            for share in self._store.shares.of_group(group_id)
            if share.vault_id == intent.vault_id and not share.erase_at
        ]
        self._store.shares.retire(held, erase_at)
        self.awaiting_entry.add(intent.vault_id)  # The erasure may need the Main holders' statements.
        return [share.session_id for share in held]

    def erase_due(self, forget: Callable[[str], None]) -> bool:
        """Erase the shares that the node has no reason to keep, and sign a statement for each (R26, R28).

        `forget` is first called with the id of the session that created the share, so that decrypted copies
        are dropped. Return whether anything was erased.
        """
        store, now, has_erased = self._store, self._store.now(), False
        retired = store.shares.retired(due_by=now)
        in_turn = sorted({x.vault_id for x in retired}, key=lambda x: (x <= self._last_examined, x))
        in_turn = in_turn[:_VAULTS_PER_TURN]
        self._last_examined = in_turn[-1] if in_turn else ""
        due = retired_shares.examine(store, (each for each in retired if each.vault_id in in_turn), now)
        for vault_id, text in retired_shares.map_alerts(store, due).items():
            text += " See Old key shares under Vaults on your node's page, or run `erasures list`."
            if store.notices.add(HolderNotice(f"{EVENT} kept {vault_id} {now // OVERDUE_MS}", text, now)):
                store.log("share_kept", text)
        for record in (each.record for each in due if not each.reasons):
            # With one transaction, a crash leaves either the share and no statement, or the statement and no
            # share. The decision is repeated under the lock, because a command may have paused erasures.
            with store.database.exclusive_transaction():
                if retired_shares.examine(store, [store.shares.of_session(record.session_id) or record], now)[
                    0
                ].reasons:
                    continue
                has_erased = True
                forget(record.session_id)
                self._ceremonies.forget(record.session_id)
                self._store.shares.erase(record.session_id)
                self._sign_statement(
                    ERASED, record.vault_id, record.group_id, record.epoch, record.session_id
                )
                self._store.scrub_later()
                self._store.log(
                    "share_erased",
                    f"the retired share of group {record.group_id}, epoch {record.epoch}, was erased",
                )
        self._store.scrub()
        return has_erased

    # Certificates that the coordinator sends

    def handle_certificates(self, offered: Iterable[bytes]) -> bool:
        """Handle the final certificates of groups in which this node is or was a member (R26, R30).

        A certificate is trusted if it is for a set that this node has prepared, or if its chain leads to the
        trust anchor. Return whether anything changed.
        """
        certificates = parse_certificates(offered)
        verifiers: dict[str, CertificateVerifier] = {}
        changed = False
        for certificate in certificates:
            if certificate.hash() in self._examined:
                continue
            try:
                changed = self._handle_certificate(certificate, certificates, verifiers) or changed
                self._examined.add(certificate.hash())
            except (MPCError, NodeError) as error:
                if certificate.hash() not in self._unproved:
                    self._store.log(
                        "bad_certificate",
                        f"the coordinator sent a certificate that cannot be verified: {error}",
                    )
                self._unproved.add(certificate.hash())
        return changed

    def _handle_certificate(
        self, certificate: Certificate, offered: list[Certificate], verifiers: dict[str, CertificateVerifier]
    ) -> bool:
        """Adopt a certificate, or detect from it that this node was restored from an old copy or was left
        out.

        Return whether anything changed.
        """
        session_id = certificate.statement.context.session_id().hex()
        record = self._store.sessions.get(session_id)
        if record is not None and record.state in ACTIVE_STATES:
            self.adopt_and_finish(record, certificate)
            return True
        vault_id = self._verify_to_anchor(certificate, offered, verifiers)
        for held in self._store.shares.restored_undecided():
            if (held.vault_id, held.session_id) == (vault_id, session_id) and self._is_unproved(
                held, certificate
            ):
                self.adopt_restored(held, "", certificate.encode())
                return True
        if vault_id is None or self._has_held_share(session_id):
            return False
        if self._store.card().signing_key in holders_of(certificate).values():
            self.awaiting_entry |= {vault_id} & {x.vault_id for x in self._store.shares.restored_undecided()}
            return self._quarantine_restored(vault_id, certificate)
        return self._handle_left_out(vault_id, certificate)

    def _verify_to_anchor(
        self, certificate: Certificate, offered: list[Certificate], verifiers: dict[str, CertificateVerifier]
    ) -> str | None:
        """Verify a certificate back to the trust anchor with the same root keys, and return that vault's id.

        Return None if no anchor has these keys. `verifiers` caches one verifier for each vault id.
        """
        refusal = None
        for candidate_id in self._store.anchors.vaults_with_key(certificate.statement.curves[0].root_key):
            record = self._store.anchors.get(candidate_id, self._data_key)
            if record is not None and record.anchor.root_keys == ExpectedKey.of(certificate.statement):
                vault_id = record.anchor.vault_id
                if vault_id not in verifiers:
                    verifiers[vault_id] = CertificateVerifier(
                        self._store.anchors, self._data_key, record.anchor, offered
                    )
                try:
                    with self._store.database.transaction():
                        verifiers[vault_id].verify(certificate.hash(), "unproved_certificate")
                    return vault_id
                except RefusalError as error:
                    refusal = error  # Another vault may have the same keys.
        if refusal is not None:
            raise refusal
        return None

    def _is_unproved(self, held: ShareRecord, certificate: Certificate) -> bool:
        """Return whether a set is from before its vault's switch, so that no entry will ever prove it."""
        if self._store.history.status(held.vault_id) is None:
            return self._store.vault_kinds.get(held.vault_id) == UNPROVED
        named = (each for root in parse_entries(self._store, held.vault_id) for each in root.link.sets)
        return NamedSet(held.group_id, held.epoch, certificate.hash()) in named

    def _has_held_share(self, session_id: str) -> bool:
        """Return whether this node has, or had, a share of the session's set.

        An abandoned set counts only with a certificate. Otherwise the node never activated it, as far as it
        remembers.
        """
        held = self._store.shares.of_session(session_id)
        return held is not None and (held.state != share_set_rules.ABANDONED or bool(held.certificate))

    def _handle_left_out(self, vault_id: str, certificate: Certificate) -> bool:
        """Log that a later set was created without this node. Only an entry retires shares."""
        context = certificate.statement.context
        own_sets = self._store.shares.active(vault_id)
        older = [share for share in own_sets if share.role == context.role and share.epoch < context.epoch]
        if older:
            self._store.log(
                "left_out",
                f"vault {vault_id}: shares of a {context.role} group (epoch {context.epoch}) were"
                f" created without this node, which has epoch {older[-1].epoch}: to hold a share again,"
                " this node must be named in a recovery or a holder change",
            )
        return bool(older)

    # Rollback detection

    def _quarantine_restored(self, vault_id: str, certificate: Certificate) -> bool:
        """Quarantine this node, which signed for a set but lacks its share: its store was rolled back."""
        context = certificate.statement.context
        return self._quarantine(
            vault_id,
            context.role,
            context.epoch,
            "rolled_back",
            f"this node helped to create epoch {context.epoch} of a {context.role} group, but has no share"
            " of it, so its database was restored from an older copy",
        )

    def quarantine_behind_peer(self, intent: Intent, note: ShareSetNote, index: int) -> None:
        """Quarantine this node if a peer has signed that it holds a later set of a group than this node does
        (R30).
        """
        newest = share_set_rules.newest(self._store.shares.of_group(note.group_id), note.group_id)
        source = intent.source
        role = source.role if source and source.group_id == note.group_id else intent.target.role
        if newest is not None and newest.epoch < note.epoch:
            self._quarantine(
                intent.vault_id,
                role,
                # This rests on the claim of one peer, which may lie, so any newer set that this node receives
                # ends the quarantine. If the peer is right, no such set can be older than the missing one.
                newest.epoch,
                "behind_peers",
                f"participant {index} of request {intent.request_id} has epoch {note.epoch} of group"
                f" {note.group_id}, but this node has only epoch {newest.epoch}",
            )

    def _quarantine(self, vault_id: str, role: str, epoch: int, code: str, reason: str) -> bool:
        """Store and log a quarantine, and return whether it is new."""
        message = f"{reason}. {_INSTRUCTION} {vault_id}"
        record = Quarantine(vault_id, role, epoch, code, message, self._store.now())
        is_new = self._store.shares.set_quarantine(record)
        if is_new:
            self._store.log(code, f"vault {vault_id}: {message}")
        return is_new
