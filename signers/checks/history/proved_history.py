"""A node's proved histories: which entries it stores, and which requests they let it vote on (R38, R39).

The entries are the only source of a proved vault's state. `signers/checks/history/history_effects.py` writes
that state into the tables that all other checks read.
"""

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from mpc.certificate import Certificate
from signers.checks.decision_facts import advise_acceptance, has_consent, is_accepted
from signers.checks.governance.approvals import load_exclusions
from signers.checks.governance.vote_counting import count_votes
from signers.checks.history import history_effects
from signers.checks.unproved.vouching import descends, was_erased
from signers.coordinator.responses import HistoryDocuments
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of, parse_certificate
from signers.store.tables.history import HistoryStatus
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
    list_chain,
)
from wire.intents.intent import GOVERNANCE_TYPES, POLICY_CHANGE, REFRESH, ROLE_CHANGE, Intent, NamedSet
from wire.policy.required_approvals import find_counted_type
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor

UNKNOWN_HISTORY, UNPROVED_REQUEST, CONFLICT = "unknown_history", "unproved_request", "history_conflict"
MISSING_ENTRIES, DISPUTED_SOURCE = "missing_entries", "disputed_source"
_MAX_CACHED_VAULTS = 16


def check_link(intent: Intent, status: HistoryStatus | None) -> None:
    """Refuse a request that does not follow from the vault's proved history, or that a conflict stops."""
    link = intent.history
    if intent.source is None or (status is None and not (link and link.after)):
        return
    if intent.sign is None and link is None:
        raise RefusalError(
            UNPROVED_REQUEST, "the vault has a proved history, but the request would not be part of it"
        )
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
            with store.database.exclusive_transaction():
                refusals += self._store_entries(anchor, new)
        if refusals:
            raise RefusalError("bad_decree", refusals[0].message)

    def _store_entries(self, anchor: TrustAnchor, new: list[CompletedRequest]) -> list[RefusalError]:
        store, refusals = self._store, []
        # A person has approved each of these later entries, on a node that had applied the earlier one.
        known = (*self._load(anchor).values(), *(each.entry for each in new))
        confirmed = {each.link.after for each in known if each.intent.type != REFRESH}
        for completed in new:
            intent = completed.intent
            try:
                self._check_needs_no_consent(anchor, completed, is_confirmed=intent.digest() in confirmed)
            except RefusalError as refusal:
                refusals.append(RefusalError(refusal.code, f"{refusal.message}. {advise_acceptance(intent)}"))
                continue
            documents = HistoryDocuments.from_json(completed.to_json(), "entry")
            store.history.save(documents, proved=True)
            store.history.set_mac(documents.entry_id, self._compute_mac(documents))
            for certificate in filter(None, (completed.certificate, *completed.named.values())):
                store.anchors.trust(certificate, anchor.vault_id, self._data_key)
        self.enforce(anchor)
        return refusals

    def _check_needs_no_consent(
        self, anchor: TrustAnchor, completed: CompletedRequest, *, is_confirmed: bool
    ) -> None:
        """Refuse a valid entry that only this node's holder may let in."""
        store, intent = self._store, completed.intent
        if intent.source is None or not intent.extends_chain or is_accepted(store, intent):
            return
        # No entry records an Erase from before the switch, so no conflict would show it.
        is_recovery = intent.source.role == "recovery" and not has_consent(store, intent)
        if is_recovery and was_erased(store, anchor.vault_id, intent.source.group_id):
            raise RefusalError("bad_decree", "a Recovery group that was to be erased has decided the change")
        if intent.type in GOVERNANCE_TYPES and not is_confirmed:
            exclusions = load_exclusions(store, intent)  # R6, R13
            if exclusions.revoked & completed.approvers:
                # A disputed change takes no effect, and every node must show the same conflict.
                state = compute_state([*self._load(anchor).values(), completed.entry])
                if state is not None and intent.digest() in state.conflict:
                    exclusions = replace(exclusions, revoked=frozenset())
            count_votes(intent, completed.manifest, completed.policy, completed.approvers, exclusions)
        # A switch that was withheld must not undo the changes that were made without it in the meantime.
        is_switch = not completed.entry.link.after and store.history.status(anchor.vault_id) is None
        main = anchor.main_group_id
        starts_here = (intent.policy_hash, intent.target.group_id) == (anchor.policy_hash, main)
        known = store.anchors.newest_certificate(main)
        if known is not None and known.statement.context.epoch > intent.source.epoch:
            starts_here &= holders_of(known).keys() == set(completed.manifest.node_ids)
        # The coordinator decides when a ceremony ends, so a share that is on its way counts too.
        is_holder = store.shares.of_vault(anchor.vault_id) or store.sessions.running_in_vault(anchor.vault_id)
        if is_switch and not starts_here and is_holder:
            raise RefusalError(
                "bad_decree",
                "the switch to a proved history starts from another policy or other Main holders",
            )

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

    def find_hearsay(self, anchor: TrustAnchor) -> set[bytes]:
        """Return the sets that only a switch names, in groups of which this node has no share.

        Former holders may have invented them, so they must not stop the true holders from dealing.
        """
        entries = self._load(anchor).values()
        named = {
            each.certificate_hash
            for root in entries
            for each in root.link.sets
            if each.group_id != root.intent.target.group_id
            and not self._store.shares.final_of_group(each.group_id)
        }
        return named - {each.set_hash for each in entries}

    def reinstate(self, anchor: TrustAnchor, intent: Intent, share_set: NamedSet) -> bool:
        """Return whether a Recovery's source can deal whatever else is known under its group's id.

        That holds for a set without an entry, and for a dropped set, because the voters on a settlement
        cannot see whether anybody has the set that they keep. An acceptance makes its share usable again.
        """
        key, state = share_set.certificate_hash, self.compute(anchor)
        dropped = {each for side in (state.sides if state else ()) for each in side.dropped}
        certified = (each for each in self._store.shares.of_group(share_set.group_id) if each.certificate)
        own = [each for each in certified if parse_certificate(each.certificate).hash() == key]
        if any(each.erase_at for each in own) or not is_outside(self._load(anchor).values(), key, dropped):
            return False
        for share in own if key in dropped and is_accepted(self._store, intent) else ():
            self._store.shares.set_dropped(share.session_id, False)
        return True

    def check_unproved_sets(self, anchor: TrustAnchor, intent: Intent, source: Certificate) -> None:
        """Check a request's share sets that have no entry, on a node that holds a share of the source.

        No entry shows other nodes that the switch contradicts or omits this node's set. The holder can still
        accept the request, because former holders may have invented the set that the switch names.
        """
        store, entries = self._store, self._load(anchor).values()
        chain = list_chain({each.digest: each for each in entries}, Entry(intent).link.after)
        if intent.source is None or not chain:
            return
        proved = {chain[0].intent.target.certificate_hash, *(each.set_hash for each in entries)}
        # A switch may name an outdated set, whose holders are no longer those of the group.
        if intent.type == ROLE_CHANGE and intent.target.certificate_hash not in proved:
            raise RefusalError(
                "target_not_certified", "no entry proves that the group has shares: refresh them first"
            )
        named = (each for each in chain[0].link.sets if each.group_id == intent.source.group_id)
        if not (
            source.hash() in proved
            or is_accepted(store, intent)
            or any(descends(store, self._data_key, source, each.certificate_hash) for each in named)
        ):
            raise RefusalError(
                DISPUTED_SOURCE,
                "the vault's proved history does not name this node's shares of the group, so this node may"
                " have been removed from it. Only if the other holders confirm that your shares are the"
                f" current ones, run `changes accept {intent.digest().hex()}` on this node",
            )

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
        needed = state.approvals_to_settle(link.after, intent.source.role, intent.source.participants)
        policy = state.entries[link.after].policy
        if link.approvals < needed and policy and find_counted_type(intent, policy) == POLICY_CHANGE:
            raise RefusalError(
                CONFLICT, f"a settlement that changes a rule or lifts a freeze needs {needed} approvals"
            )
        # A withheld side may demand holders who are gone by now. No entry can show that, but people can.
        if link.approvals < needed and not is_receiver and not is_accepted(self._store, intent):
            raise RefusalError(
                CONFLICT,
                f"a side of the conflict demands {needed} approvals for this request. Call every holder. Only"
                " if all who are left agree, and they are too few, run"
                f" `changes accept {intent.digest().hex()}` on this node",
            )
        if state.conflict:
            settles = {*disputed, link.after}.intersection(link.settles)
            side = compute_side(state.entries, link.after, settles, keeps)
            with self._store.database.exclusive_transaction():
                history_effects.enforce(self._store, self._data_key, self.compute(anchor) or state, side)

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
