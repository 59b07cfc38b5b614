"""The records from which `signers/checks/share_sets/erasure_rules.py` decides about retired shares."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from functools import cache, partial

from signers.checks.holders import holdings
from signers.checks.share_sets.erasure_rules import (
    HOLDER_CAN_END,
    OVERDUE_MS,
    ErasureFacts,
    Reason,
    Successor,
    list_reasons_to_keep,
)
from signers.errors import format_utc
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of, parse_certificate
from signers.store.tables.facts import Fact
from signers.store.tables.shares import ShareRecord
from wire.ceremonies.share_set_statement import SAVED
from wire.holders.manifest import Manifest

INFORMED = "informed"


@dataclass(frozen=True)
class RetiredShare:
    """A retired share, with the facts about it and the reasons to keep it."""

    record: ShareRecord
    known: ErasureFacts
    reasons: list[Reason]
    can_be_released: bool

    def describe(self, store: NodeStore) -> str:
        share, new = self.record, self.known.successor
        why = "; ".join(each.value for each in self.reasons)
        text = f"Your share of epoch {share.epoch} of the {share.role.title()} group {share.group_id} is "
        text += f"kept, because {why}." if why else "due for erasure."
        if Reason.GRACE in self.reasons:
            text += f" The grace period ends at {format_utc(share.erase_at)}."
        if Reason.RESTORED in self.reasons:
            text += (
                " That ends with your next share of this group or of Main, or when you release this share."
            )
        if Reason.UNSAVED in self.reasons and new:
            labels = store.pins.labels() | {store.card().node_id: "you"}
            names = sorted(labels.get(x) or x for x in new.people - new.saved)
            if len(new.people | new.saved) < new.threshold:
                names.append("a service signer")
            text += f" Not saved yet by: {', '.join(names)}."
        return text


def examine(store: NodeStore, shares: Iterable[ShareRecord], now: int) -> list[RetiredShare]:
    """Return the shares with the reasons to keep each of them."""
    load, examined = cache(partial(_load_group_facts, store, now)), []
    for share in shares:
        releases = frozenset(int(each.digest) for each in store.facts.about(f"released {share.session_id}"))
        has_ended, group_id = store.anchors.is_out_of_use(share.vault_id, share.group_id), share.group_id
        if has_ended:
            group_id = _find_succeeding_group(store, share, is_released=bool(releases))
        known = replace(load(share.vault_id, group_id), erase_at=share.erase_at, releases=releases)
        # The leftover of a failed ceremony is no way to the key, so it waits for no joining holder.
        people = known.successor.people if known.successor else ()
        holders = holders_of(parse_certificate(share.certificate)) if share.certificate else people
        is_restored = share.session_id in (
            x.digest for x in store.facts.about(f"restored shares {share.vault_id}")
        )
        known = replace(known, holders=frozenset(holders), is_restored=is_restored)
        reasons = list_reasons_to_keep(known)
        awaits_ended = has_ended and group_id == share.group_id and Reason.UNCONFIRMED in reasons
        examined.append(
            RetiredShare(share, known, reasons, awaits_ended or bool(HOLDER_CAN_END & {*reasons}))
        )
    return examined


def list_retired(store: NodeStore, vault_id: str = "") -> list[RetiredShare]:
    """Return the retired shares of one vault or of all, even while the clock is behind."""
    shares = (each for each in store.shares.retired() if vault_id in ("", each.vault_id))
    return examine(store, shares, store.latest_time())


def map_alerts(store: NodeStore, shares: Iterable[RetiredShare]) -> dict[str, str]:
    """Return a text for each vault in which a kept share is overdue, or could help a thief."""
    alerts = {}
    for share in (each for each in shares if each.reasons):
        record = share.record
        text = f"Vault {store.vault_names.label(record.vault_id)}: "
        replaced = list_possibly_stolen(store, record.vault_id) & share.known.holders
        if share.known.now >= record.erase_at + OVERDUE_MS:
            alerts[record.vault_id] = f"{text}the erasure of an old key share is overdue."
        elif share.can_be_released and replaced:
            names = " and ".join(sorted(holdings.name_nodes(store, replaced)))
            text += f"the node of {names} was replaced. If it was stolen, stop keeping your old share."
            alerts.setdefault(record.vault_id, text)
    return alerts


def list_possibly_stolen(store: NodeStore, vault_id: str) -> frozenset[str]:
    """Return the other replaced nodes of a vault, except those that the holder has said were not stolen."""
    cleared = (each.digest for each in store.facts.about(f"not stolen {vault_id}"))
    return store.anchors.revoked(vault_id) - {store.card().node_id, *cleared}


def record_not_stolen(store: NodeStore, vault_id: str) -> None:
    """End the alerts of all vaults about this vault's replaced nodes. No erasure depends on this."""
    cleared = list_possibly_stolen(store, vault_id)
    for each in store.anchors.vault_ids():
        for node_id in cleared & list_possibly_stolen(store, each):
            store.facts.add(Fact(f"not stolen {each}", node_id, "", 0))


def is_paused(store: NodeStore, vault_id: str) -> bool:
    return bool(store.facts.about(f"erasures paused {vault_id}"))


def set_paused(store: NodeStore, vault_id: str, paused: bool) -> None:
    """Pause or resume the erasures of a vault on this node, at the holder's request."""
    with store.database.exclusive_transaction():
        (store.facts.add if paused else store.facts.delete)(Fact(f"erasures paused {vault_id}", "", "", 0))
        store.log("erasures_paused" if paused else "erasures_resumed", f"by the holder, in vault {vault_id}")


def record_restore(store: NodeStore) -> None:
    """Keep the shares of a restored node, which may have forgotten a change that rules out an Erase (R30)."""
    for vault_id in store.anchors.vault_ids():
        for share in store.shares.of_vault(vault_id):
            store.facts.add(Fact(f"restored shares {vault_id}", share.session_id, "", 0))


def end_restore(store: NodeStore, shares: Iterable[ShareRecord]) -> None:
    """Stop keeping these shares because of a restore. The holder's own pause stays."""
    for share in shares:
        store.facts.delete(Fact(f"restored shares {share.vault_id}", share.session_id, "", 0))


def release_restored(store: NodeStore, shown: Iterable[RetiredShare]) -> None:
    """End the effect of a restore on the `shown` shares, at the holder's request. A pause stays."""
    with store.database.exclusive_transaction():
        for share in (each for each in shown if each.known.is_restored):
            end_restore(store, [share.record])
            store.log(
                "share_released", f"after a restore, the holder stopped waiting: {share.describe(store)}"
            )


def release(store: NodeStore, vault_id: str, shown: Collection[RetiredShare]) -> None:
    """End the pause, and for the `shown` shares also the wait for backups, a freeze and a restore."""
    with store.database.exclusive_transaction():
        release_restored(store, shown)
        for share in shown:
            store.facts.add(Fact(f"released {share.record.session_id}", str(share.known.own_freeze), "", 0))
            store.log("share_released", f"after a theft, the holder stopped waiting: {share.describe(store)}")
        set_paused(store, vault_id, False)


def record_statement(store: NodeStore, kind: str, set_hash: bytes, node_id: str) -> None:
    """Record a holder's verified statement that it is `INFORMED` of a set, or has `SAVED` its share."""
    store.facts.add(Fact(f"{kind} {set_hash.hex()}", node_id, "", 0))


def forget_saved(store: NodeStore, vault_id: str) -> None:
    """Forget who has saved a share, because a holder may have retracted. Ended groups repeat nothing."""
    for group_id in store.anchors.groups(vault_id):
        if (live := store.anchors.newest(group_id)) and not store.anchors.is_out_of_use(vault_id, group_id):
            for fact in store.facts.about(f"{SAVED} {live.certificate_hash.hex()}"):
                store.facts.delete(fact)


def list_stating_nodes(store: NodeStore, kind: str, set_hash: bytes) -> frozenset[str]:
    return frozenset(each.digest for each in store.facts.about(f"{kind} {set_hash.hex()}"))


def _find_succeeding_group(store: NodeStore, share: ShareRecord, *, is_released: bool) -> str:
    """Return the group whose newest set replaces a share of an ended group.

    Nodes that do not know of the end may rely on the group's sets, so those wait for each other as before.
    The later set may be lost, so a release lets the Main group's set take its place.
    """
    newest, anchor = store.anchors.newest(share.group_id), store.anchors.unauthenticated(share.vault_id)
    has_later = newest is not None and newest.epoch > share.epoch
    return anchor.main_group_id if anchor and (is_released or not has_later) else share.group_id


def _load_group_facts(store: NodeStore, now: int, vault_id: str, group_id: str) -> ErasureFacts:
    status = store.history.status(vault_id)
    freezes = {each.card.node_id: each.time for each in store.freezes.active(vault_id)}
    return ErasureFacts(
        now,
        has_conflict=bool(status and status.conflict),
        is_proved=status is not None,
        successor=_load_successor(store, group_id, status.tip) if status else None,
        is_paused=is_paused(store, vault_id),
        own_freeze=freezes.get(store.card().node_id, 0),
    )


def _load_successor(store: NodeStore, group_id: str, tip: str) -> Successor | None:
    if (certificate := store.anchors.newest_certificate(group_id)) is None:
        return None
    context, key = certificate.statement.context, certificate.hash()
    # A Main set from before the switch has no entry, but the latest governance entry has its roster.
    for documents in store.history.get([context.digest.hex(), tip]):
        roster = Manifest.parse(documents.manifest.encode())
        if roster.hash() == context.manifest_hash:
            return Successor(
                roster.threshold,
                people=frozenset(card.node_id for card in roster.holders if card.kind != "service"),
                informed=list_stating_nodes(store, INFORMED, key),
                saved=list_stating_nodes(store, SAVED, key),
                is_recovery_group=roster.role == "recovery",
            )
    return None
