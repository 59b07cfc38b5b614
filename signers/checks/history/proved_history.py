"""A node's proved histories: which entries it stores, and which requests they let it vote on (R38, R39).

The entries are the only source of a proved vault's state. `signers/checks/history/history_effects.py` writes
that state into the tables that all other checks read.
"""

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from mpc.certificate import Certificate
from signers.checks.governance.acceptances import may_use_ended_source, raise_unless_waived
from signers.checks.governance.approvals import load_exclusions
from signers.checks.governance.vote_counting import count_votes
from signers.checks.history import history_effects
from signers.checks.history.switch import open_switch_checks
from signers.coordinator.responses import HistoryDocuments
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.history import HistoryStatus
from signers.store.tables.vault_kinds import UNKNOWN
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import FieldReader, WireError
from wire.history.entry import CompletedRequest, verify_completed
from wire.history.state import (
    Entry,
    VaultState,
    compute_side,
    compute_state,
    find_dealings,
    is_outside,
)
from wire.intents.intent import (
    GOVERNANCE_TYPES,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    GroupReference,
    Intent,
    NamedSet,
)
from wire.policy.required_approvals import find_counted_type
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor

UNKNOWN_HISTORY, UNPROVED_REQUEST, CONFLICT = "unknown_history", "unproved_request", "history_conflict"
MISSING_ENTRIES = "missing_entries"
_MAX_CACHED_VAULTS = 16


def check_kind(intent: Intent, kind: str) -> None:
    """Refuse a switch until the node knows whether the vault's first key is unproved (R40)."""
    if kind == UNKNOWN and not (intent.history and intent.history.after):
        raise RefusalError(UNPROVED_REQUEST, "this node must first download the request for the vault's key")


def check_link(intent: Intent, status: HistoryStatus | None) -> None:
    """Refuse a request that does not follow from the vault's proved history, or that a conflict stops."""
    link = intent.history
    if intent.source is None or (status is None and not (link and link.after)):
        return
    if intent.sign is None and link is None:
        raise RefusalError(UNPROVED_REQUEST, "the vault has switched to a proved history")
    if status is not None and status.conflict and not (link and link.settles):
        used = f"{intent.policy_hash.hex()}:{intent.source.certificate_hash.hex()}"
        if intent.sign is None or used not in status.usable.split():
            raise RefusalError(CONFLICT, history_effects.describe_conflict(status))
    if link is not None and (status is None or link.after.hex() != status.tip):
        raise RefusalError(
            UNKNOWN_HISTORY, "the request does not follow the latest change of the vault that this node knows"
        )


def _check_keeps_own_sets(settlement: Intent, dropped: Collection[bytes]) -> None:
    """Refuse a settlement that would drop the set which decides it, or which is to be the Main group's.

    Nobody may have the set that it keeps instead. Only the source of a Recovery can be reinstated.
    """
    kept = {each.group_id: each.certificate_hash for each in Entry(settlement).link.keeps}
    for group in filter(None, (settlement.target, None if settlement.makes_shares else settlement.source)):
        own = group.certificate_hash
        if own in dropped or kept.get(group.group_id, own) != own:
            raise RefusalError(
                CONFLICT, f"the request would drop the shares of group {group.group_id} that it uses"
            )


def verify_for_vault(documents: HistoryDocuments, anchor: TrustAnchor) -> CompletedRequest:
    """Verify a completed request of this vault. Raises RefusalError bad_decree."""
    try:
        completed = verify_completed(FieldReader(documents.to_json(), "entry"))
    except (CanonicalError, WireError) as error:
        raise RefusalError("bad_decree", str(error)) from None
    intent, certificate = completed.intent, completed.certificate
    if intent.source is None:
        has_key = certificate is not None and certificate.hash() == anchor.certificate_hash
    else:
        has_key = intent.expected == anchor.root_keys
    if not has_key or (intent.organisation_id, intent.vault_id) != (anchor.organisation_id, anchor.vault_id):
        raise RefusalError("bad_decree", f"request {intent.request_id} belongs to another vault or key")
    return completed


class ProvedHistory:
    """The proved histories of one unlocked node."""

    def __init__(self, store: NodeStore, data_key: DataKey) -> None:
        self._store, self._data_key = store, data_key
        self._loaded: dict[str, dict[str, Entry]] = {}

    def add(self, anchor: TrustAnchor, offered: Iterable[HistoryDocuments]) -> None:
        """Store the new entries, and enforce the state that follows.

        Raises RefusalError bad_decree for an invalid entry, or one that waits for the holder's acceptance.
        The other entries are stored even then.
        """
        store, refusals, new = self._store, list[RefusalError](), list[CompletedRequest]()
        for documents in offered:
            try:
                if not store.history.has(documents.entry_id):
                    new.append(verify_for_vault(documents, anchor))
            except RefusalError as refusal:
                refusals.append(refusal)
        if new:
            refusals += self.add_verified(anchor, new).values()
        if refusals:
            raise RefusalError("bad_decree", refusals[0].message)

    def add_verified(self, anchor: TrustAnchor, verified: list[CompletedRequest]) -> dict[str, RefusalError]:
        """Store and enforce results of `verify_for_vault` atomically, and return the refusals by digest."""
        with self._store.database.exclusive_transaction():
            return self._store_entries(
                anchor, [x for x in verified if not self._store.history.has(x.entry_id)]
            )

    def _store_entries(self, anchor: TrustAnchor, new: list[CompletedRequest]) -> dict[str, RefusalError]:
        store, refusals = self._store, {}
        # A person has approved each of these later entries, on a node that had applied the earlier one.
        known = (*self._load(anchor).values(), *(each.entry for each in new))
        confirmed = {each.link.after for each in known if each.intent.type != REFRESH}
        for completed in new:
            intent = completed.intent
            try:
                self._check_needs_no_consent(anchor, completed, is_confirmed=intent.digest() in confirmed)
            except RefusalError as refusal:
                refusals[completed.digest] = refusal
                continue
            documents = HistoryDocuments.from_json(completed.to_json(), "entry")
            store.history.save(documents, proved=True)
            store.history.set_mac(documents.entry_id, self._compute_mac(documents))
            self._loaded[anchor.vault_id][documents.entry_id] = completed.entry
            for certificate in filter(None, (completed.certificate, *completed.named.values())):
                store.anchors.trust(certificate, anchor.vault_id, self._data_key)
        self.enforce(anchor)
        return refusals

    def _check_needs_no_consent(
        self, anchor: TrustAnchor, completed: CompletedRequest, *, is_confirmed: bool
    ) -> None:
        """Refuse a valid entry that only this node's holder may let in."""
        store, intent = self._store, completed.intent
        if intent.extends_chain and (switch := open_switch_checks(store, self._data_key, anchor.vault_id)):
            switch.check_entry(anchor, completed)
        if intent.type in GOVERNANCE_TYPES and not is_confirmed:
            exclusions = load_exclusions(store, intent)  # R6, R13
            if exclusions.revoked & completed.approvers:
                # A disputed change takes no effect, and every node must show the same conflict.
                state = compute_state([*self._load(anchor).values(), completed.entry])
                if state is not None and intent.digest() in state.conflict:
                    exclusions = replace(exclusions, revoked=frozenset())
            try:
                count_votes(intent, completed.manifest, completed.policy, completed.approvers, exclusions)
            except RefusalError as refusal:
                raise_unless_waived(store, intent, refusal)

    def enforce(self, anchor: TrustAnchor) -> None:
        """Write the state of the stored entries into the node's tables, in the caller's transaction."""
        state, status = self.compute(anchor), self._store.history.status(anchor.vault_id)
        if state is not None:
            same = (side for side in state.sides if status and side.tip.hex() == status.tip)
            history_effects.enforce(self._store, self._data_key, state, next(same, state.sides[0]))

    def compute(self, anchor: TrustAnchor) -> VaultState | None:
        return compute_state(self._load(anchor).values())

    def check_line(self, anchor: TrustAnchor, intent: Intent) -> None:
        """Refuse to create a set unless this node can then show all the entries that lead to it (R38)."""
        # The new set has no hash yet, so the digest is used as a placeholder.
        new, state = Entry(intent, intent.digest()), self.compute(anchor)
        if state is None or new.set_hash not in find_dealings({**state.entries, new.digest: new}):
            raise RefusalError(
                MISSING_ENTRIES, "this node must first download the earlier entries of the target group"
            )
        if not new.link.settles and intent.target.certificate_hash in state.sides[0].dropped:
            raise RefusalError("target_superseded", "a settlement has dropped the request's target share set")
        # An honest dealer has the entry of its own set, if there is one.
        if new.link.starts_line and any(
            x.created_set == new.replaced_set for x in self._load(anchor).values()
        ):
            raise RefusalError(UNKNOWN_HISTORY, "the request denies that the group's shares have an entry")

    def reinstate(self, anchor: TrustAnchor, intent: Intent, share_set: NamedSet, *, has_ended: bool) -> bool:
        """Return whether a Recovery's source can deal whatever else is known under its group's id.

        That holds for a set without an entry, and for a dropped set, because the voters on a settlement
        cannot see whether anybody has the set that they keep. An acceptance makes its share usable again.
        """
        if intent.type != RECOVERY or intent.history is None:
            return False
        key, state = share_set.certificate_hash, self.compute(anchor)
        dropped = {each for side in (state.sides if state else ()) for each in side.dropped}
        certified = (each for each in self._store.shares.of_group(share_set.group_id) if each.certificate)
        own = [each for each in certified if parse_certificate(each.certificate).hash() == key]
        if any(each.erase_at for each in own) or not is_outside(self._load(anchor).values(), key, dropped):
            return False
        if not (has_ended or key in dropped) or not may_use_ended_source(self._store, intent):
            return False
        for share in own if key in dropped and self._store.card().node_id in intent.eligible else ():
            self._store.shares.set_dropped(share.session_id, False)
        return True

    def follow_settlement(self, anchor: TrustAnchor, intent: Intent) -> None:
        """Check that a request would settle the vault's conflict, and show its side to the other checks.

        That side allows nothing more, because `check_link` goes on refusing what another side forbids.
        """
        link, state = Entry(intent).link, self.compute(anchor)
        if state is None or intent.source is None or link.after not in {side.tip for side in state.sides}:
            raise RefusalError(UNKNOWN_HISTORY, "the request does not follow a side that this node knows")
        # A receiver of new shares has no authority, and may know too little to see the conflict.
        is_receiver = intent.makes_shares and self._store.card().node_id not in intent.eligible
        disputed = state.conflict | state.lapsed_erases(intent.source.group_id, self._store.now())
        groups = {group_id for side in state.sides for group_id in side.rivals.values()}
        known = {each.created_set for each in find_dealings(state.entries).values()}
        keeps = tuple(each for each in link.keeps if each in known and each.group_id in groups)
        is_known = {*link.settles} <= {*disputed, link.after} and keeps == link.keeps
        if not is_receiver and not (state.conflict and is_known):
            raise RefusalError(UNKNOWN_HISTORY, "the request settles a conflict that this node does not know")
        # The new set of a Recovery has no hash yet, so the digest is used as a placeholder.
        settlement = Entry(intent, intent.digest() if intent.makes_shares else b"")
        after = compute_state([*state.entries.values(), settlement])
        if after is None or after.conflict:
            raise RefusalError(CONFLICT, "the request would not settle all of the vault's conflict")
        _check_keeps_own_sets(intent, after.sides[0].dropped)
        self._check_settling_approvals(state, intent, intent.source, is_receiver=is_receiver)
        if state.conflict:
            settles = {*disputed, link.after}.intersection(link.settles)
            side = compute_side(state.entries, link.after, settles, keeps)
            with self._store.database.exclusive_transaction():
                history_effects.enforce(self._store, self._data_key, self.compute(anchor) or state, side)

    def _check_settling_approvals(
        self, state: VaultState, intent: Intent, source: GroupReference, *, is_receiver: bool
    ) -> None:
        link = Entry(intent).link
        needed = state.approvals_to_settle(link.after, source.role, source.participants)
        policy = state.entries[link.after].policy
        if link.approvals < needed and policy and find_counted_type(intent, policy) == POLICY_CHANGE:
            raise RefusalError(
                CONFLICT, f"a settlement that changes a rule or lifts a freeze needs {needed} approvals"
            )
        # A withheld side may demand holders who are gone by now. No entry can show that, but people can.
        if link.approvals < needed and not is_receiver:
            refusal = RefusalError(
                CONFLICT, f"a side of the conflict demands {needed} approvals for this request"
            )
            advice = "Call every holder. Only if all who are left agree, and they are too few"
            raise_unless_waived(self._store, intent, refusal, advice)

    def list_entries(self, anchor: TrustAnchor) -> Collection[Entry]:
        """Return the vault's verified entries, including those that do not count yet."""
        return self._load(anchor).values()

    def _load(self, anchor: TrustAnchor) -> dict[str, Entry]:
        """Return the vault's stored entries by id. A row without a valid MAC is verified again."""
        history, cached = self._store.history, self._loaded.pop(anchor.vault_id, {})
        if len(self._loaded) >= _MAX_CACHED_VAULTS:
            del self._loaded[next(iter(self._loaded))]
        entries = self._loaded[anchor.vault_id] = {}
        for key, mac in history.entries(anchor.vault_id).items():
            if key not in cached:
                (documents,) = history.get([key])
                if mac != (expected := self._compute_mac(documents)):
                    with suppress(RefusalError):
                        cached[key] = verify_for_vault(documents, anchor).entry
                        history.set_mac(key, expected)
                else:
                    cached[key] = parse_entry(documents)
            entries |= {key: cached[key]} if key in cached else {}
        return entries

    def _compute_mac(self, documents: HistoryDocuments) -> bytes:
        texts = (documents.intent, documents.new_policy or documents.policy)
        return self._data_key.mac(
            "quorate/entry/v1", *(each.encode() for each in texts), documents.certificate
        )


def parse_entries(store: NodeStore, vault_id: str) -> list[Entry]:
    """Return a vault's stored entries without verifying them, for warnings and for display."""
    return [*map(parse_entry, store.history.get(list(store.history.entries(vault_id))))]


def parse_entry(documents: HistoryDocuments) -> Entry:
    """Return the facts of a stored entry, without verifying it."""
    intent = Intent.parse(documents.intent.encode())
    set_hash = Certificate.parse(documents.certificate).hash() if intent.makes_shares else b""
    return Entry(intent, set_hash, VaultPolicy.parse((documents.new_policy or documents.policy).encode()))
