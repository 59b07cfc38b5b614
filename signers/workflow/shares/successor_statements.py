"""The statements by which holders show that a new set is safe, so that old shares can go (R26, R43)."""

from collections.abc import Iterable, Iterator

from mpc.certificate import Certificate
from signers.checks.share_sets.erasure_rules import Reason
from signers.checks.share_sets.retired_shares import (
    INFORMED,
    forget_saved,
    list_retired,
    list_stating_nodes,
    record_statement,
)
from signers.store.backup_records import BACKUP, load_event_sets, load_event_time
from signers.store.tables.anchors import holders_of, parse_certificate
from signers.store.tables.shares import ShareRecord
from signers.workflow.context import NodePart
from wire.ceremonies.share_set_statement import SAVED, SignedSetStatement
from wire.history.proofs import is_statement_proved
from wire.policy.policy_statement import SignedPolicyStatement


class SuccessorStatements(NodePart):
    """The signer and verifier of these statements. They travel with the exchange of policy statements."""

    _backup_time: int | None = None

    def list_vaults_with_news(self) -> set[str]:
        """Return the vaults in which a share was saved or retracted since the last call, and not stated."""
        before, self._backup_time = self._backup_time, load_event_time(self._store, BACKUP)
        return {
            share.vault_id
            for key, share, is_saved in (self._list_shares() if before != self._backup_time else ())
            if is_saved != (self._identity.node_id in list_stating_nodes(self._store, SAVED, key))
        }

    def sign(self, vault_id: str) -> list[SignedSetStatement]:
        """Return a statement for each saved share. It has no time, so that repeating it is no news."""
        return [
            self._sign_and_prove(
                SignedSetStatement(
                    SAVED,
                    vault_id,
                    each.group_id,
                    each.epoch,
                    bytes.fromhex(each.session_id),
                    self._identity.node_id,
                    0,
                ),
                each,
            )
            for _, each, is_saved in self._list_shares(vault_id)
            if is_saved
        ]

    def record(
        self, vault_id: str, saved: Iterable[SignedSetStatement], policies: Iterable[SignedPolicyStatement]
    ) -> None:
        """Record the valid statements by the holders of each group's live set, and ignore the others."""
        store = self._store
        with store.database.exclusive_transaction():
            forget_saved(store, vault_id)
            for each in saved:
                live = store.anchors.newest_certificate(each.group_id)
                if (
                    live
                    and (each.state, each.session_id) == (SAVED, live.statement.context.session_id())
                    and is_statement_proved(live.statement, each.node_id, each, each.proof)
                ):
                    self._record_if_signed(SAVED, live, each)
        if any(Reason.UNCONFIRMED in each.reasons for each in list_retired(store, vault_id)):
            for statement in policies:
                for group in statement.groups:
                    live = store.anchors.newest_certificate(group.group_id)
                    if live and live.hash() == group.certificate_hash:
                        self._record_if_signed(INFORMED, live, statement)

    def _record_if_signed(
        self, kind: str, certificate: Certificate, statement: SignedSetStatement | SignedPolicyStatement
    ) -> None:
        key = holders_of(certificate).get(statement.node_id)
        if key is not None and statement.verify(key):
            record_statement(self._store, kind, certificate.hash(), statement.node_id)

    def _list_shares(self, vault_id: str = "") -> Iterator[tuple[bytes, ShareRecord, bool]]:
        """Yield each active share of a proved vault, with its certificate hash and whether it is saved."""
        saved = set(load_event_sets(self._store, BACKUP))
        for share in self._store.shares.active(vault_id):
            if self._store.history.status(share.vault_id):
                key = parse_certificate(share.certificate).hash()
                yield key, share, key.hex() in saved
