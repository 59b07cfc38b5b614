"""Who must vouch for a share set that has no share proofs, before a node gives it any authority (R40).

A certificate needs only the identity keys of t holders of an earlier set, and former holders keep those. So
a link from a set that this node knows to be replaced counts only if today's holders have signed it too. A
node that does not know of the replacement cannot tell: only a proved history protects that node.
"""

from collections import deque
from itertools import pairwise

from mpc.certificate import Certificate
from signers.checks.decision_facts import was_erased
from signers.checks.share_sets.lineage import is_in_place, is_recovery, may_replace
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of
from signers.store.tables.group_ids import check_group_vault
from signers.store.tables.sessions import ACTIVE_STATES
from wire.intents.intent import RetiredSets
from wire.trust_anchor import TrustAnchor


def retire_replaced(
    store: NodeStore, data_key: DataKey, vault_id: str, sets: RetiredSets, by: Certificate, erase_at: int
) -> None:
    """Schedule the erasure of the shares that an unproved set has replaced, in the caller's transaction."""
    held = (x for x in store.shares.final_of_vault(vault_id) if x.group_id == sets.group_id)
    replaced = [each for each in held if each.epoch <= sets.epoch and may_replace(store, data_key, by, each)]
    store.shares.retire(replaced, erase_at)


class Vouching:
    """The check of one vault's certificates, which must already be verified back to the trust anchor.

    A set is filed if the node has stored it with its group id. Only filed sets supersede others.
    """

    def __init__(self, store: NodeStore, data_key: DataKey, anchor: TrustAnchor) -> None:
        self._store, self._data_key, self._anchor = store, data_key, anchor

    def file(self, certificate: Certificate, group_id: str) -> bool:
        """File a set under its group if it is vouched for, and return whether it is filed.

        Raises RefusalError group_in_other_vault.
        """
        anchors, vault_id = self._store.anchors, self._anchor.vault_id
        if anchors.group_of(certificate.hash(), vault_id) == group_id:
            return True
        check_group_vault(self._store.database, vault_id, group_id)
        # A participant files its set when it adopts it, because only then can it prove the set to others.
        session = self._store.sessions.get(certificate.statement.context.session_id().hex())
        if session and session.state in ACTIVE_STATES:
            return False
        if is_vouched := self.is_vouched(certificate, group_id):
            anchors.trust(certificate, vault_id, self._data_key, group_id=group_id)
        return is_vouched

    def is_vouched(self, certificate: Certificate, group_id: str) -> bool:
        """Return whether current holders vouch that this is a share set of the group."""
        path = self._find_path(certificate)
        if not path or self._has_ended(group_id):
            return False
        base_group, newest = self._group_of(path[0]), self._store.anchors.newest_certificate(group_id)
        if len(path) == 1 and base_group:
            return base_group == group_id
        # Only a successor supersedes a set. The coordinator chooses group ids, and may use one twice.
        if newest is not None and _epoch(certificate) >= _epoch(newest):
            is_successor = path[0] == newest and all(is_in_place(*link) for link in pairwise(path))
            is_recovered = group_id == self._anchor.main_group_id and _epoch(certificate) > _epoch(newest)
            if not is_successor and not (is_recovered and any(is_recovery(*link) for link in pairwise(path))):
                return False
        return self._are_links_vouched(path, base_group)

    def may_be_live(self, certificate: Certificate) -> bool:
        """Return whether current holders vouch for an unfiled set, which no known set has replaced."""
        path = self._find_path(certificate)
        if not path or self._group_of(certificate) or certificate.hash() in self._map_successors():
            return False
        return self._are_links_vouched(path, self._group_of(path[0]))

    def _are_links_vouched(self, path: list[Certificate], base_group: str) -> bool:
        anchors, main = self._store.anchors, self._load_newest(self._anchor.main_group_id)
        # A set that a current set has dealt directly is the usual case, and needs no search.
        is_direct = path[:-1] == [self._load_newest(base_group)]
        successors = {} if is_direct else self._map_successors()
        revoked, own_key = anchors.revoked(self._anchor.vault_id), self._store.card().signing_key
        # `current` is the set that has taken the place of the link's source, if any.
        current, is_signing_group = (self._load_newest(base_group) or main) if base_group else None, False
        for source, dealt in pairwise(path):
            current = successors.get(source.hash(), current)
            context = dealt.statement.context
            # A certificate can give any node id to any key, so only the keys say who has signed it.
            signers = {each.verify_key for each in context.participants}
            if dealt.hash() not in successors and own_key not in signers:
                holders = holders_of(current or source)
                vouchers = {node_id for node_id, key in holders.items() if key in signers} - revoked
                is_stale = current is not None and current != source and len(vouchers) < _threshold(current)
                if is_stale or (is_signing_group and context.role == "recovery"):
                    return False
            if is_recovery(source, dealt):
                current = main if main is not None and 1 < context.epoch <= _epoch(main) else None
            elif context.epoch == 1 or current == source:
                current = None
            is_signing_group = context.role == "signing" if context.epoch == 1 else is_signing_group
        return True

    def _find_path(self, certificate: Certificate) -> list[Certificate]:
        """Return the chain to `certificate` from a filed set or the vault's first set, or [] if none is."""
        path = [certificate]
        while not self._group_of(path[-1]) and path[-1].hash() != self._anchor.certificate_hash:
            if (previous := self._load_source(path[-1])) is None:
                return []
            path.append(previous)
        return path[::-1]

    def _map_successors(self) -> dict[bytes, Certificate]:
        """Return, for each ancestor of a group's newest set, the set whose holders have taken its place."""
        anchors, main = self._store.anchors, self._load_newest(self._anchor.main_group_id)
        successors: dict[bytes, Certificate] = {}
        groups = anchors.groups(self._anchor.vault_id)
        lines = deque((anchors.newest_certificate(each), self._load_newest(each) or main) for each in groups)
        while lines:
            dealt, current = lines.popleft()
            current = current or dealt
            while dealt is not None and current is not None and dealt.hash() not in successors:
                successors[dealt.hash()], source = current, self._load_source(dealt)
                if source is not None and not is_in_place(source, dealt):
                    # Apart from a Recovery group, only the Main group deals to another group.
                    own_group = self._load_newest(self._group_of(source))
                    by_recovery = source.statement.context.role == "recovery"
                    guess = own_group or (None if by_recovery and not self._group_of(source) else main)
                    # This comes after every group's own line, which may lead to the same set.
                    lines.append((source, guess))
                    break
                dealt = source
        return successors

    def _load_newest(self, group_id: str) -> Certificate | None:
        """Return a group's newest filed set, or None if it has none or is no longer in use."""
        if not group_id or self._has_ended(group_id):
            return None
        anchors = self._store.anchors
        return (
            None
            if anchors.is_out_of_use(self._anchor.vault_id, group_id)
            else anchors.newest_certificate(group_id)
        )

    def _has_ended(self, group_id: str) -> bool:
        return group_id != self._anchor.main_group_id and was_erased(
            self._store, self._anchor.vault_id, group_id
        )

    def _group_of(self, certificate: Certificate) -> str:
        return self._store.anchors.group_of(certificate.hash(), self._anchor.vault_id)

    def _load_source(self, certificate: Certificate) -> Certificate | None:
        previous = certificate.statement.context.previous_certificate_hash
        return self._store.anchors.certificate(previous, self._data_key)


def _epoch(certificate: Certificate) -> int:
    return certificate.statement.context.epoch


def _threshold(certificate: Certificate) -> int:
    return certificate.statement.context.threshold
