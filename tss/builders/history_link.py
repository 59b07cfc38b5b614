"""A new request's place in the history of its vault: a root, a successor or a settlement (R38, R39)."""

from dataclasses import replace

from django.utils import timezone

from tss import history_sides
from tss.builders.context import CreationContext
from tss.builders.draft import Draft
from tss.builders.source_holders import count_approvals_to_settle
from tss.models import HistoryEntry, Refusal, ReportedSet, RequestType, ShareSet
from tss.vault_snapshot import load_live_sets
from vaults.errors import wrong_state
from vaults.representation import to_milliseconds
from wire.history.state import VaultState
from wire.holders.manifest import is_bound_group_id
from wire.intents.intent import MAX_NAMED_SETS, PROVED_HISTORY_SINCE, SHARING_TYPES, HistoryLink, NamedSet
from wire.policy.vault_policy import VaultPolicy


def build_history_link(context: CreationContext, draft: Draft) -> HistoryLink | None:
    """Return the intent's `history`, or None for a Sign. Raises ServiceError 2029."""
    if context.type == RequestType.SIGN:
        _check_every_side_allows(context.conflict, context.policy, draft)
        return None
    if draft.source is None:
        return HistoryLink()
    if context.params.prove_history:
        if len(sets := load_live_sets(context.vault.pk)) > MAX_NAMED_SETS:
            raise wrong_state(
                f"The vault has more than {MAX_NAMED_SETS} groups with key shares. Delete the unused groups.",
                "prove_history",
            )
        return HistoryLink(sets=sets, repairs=draft.repairs)
    if draft.held is None and not is_bound_group_id(str(context.vault.pk), str(draft.target.pk)):  # R36
        raise wrong_state(
            f"The group was created before version {PROVED_HISTORY_SINCE}, so it cannot join a proved "
            "history. Delete the group and create it again.",
            context.names.target,
        )
    if context.type == RequestType.ROLE_CHANGE:
        _check_has_proved_shares(context.history, draft, context.names.target)
    source = draft.source.active_set
    link = HistoryLink(
        after=context.tip,
        approvals=draft.approvals,
        repairs=list_repairs(draft) if context.type in SHARING_TYPES else (),
    )
    if context.conflict is None:
        is_in_place = context.type in (RequestType.REFRESH, RequestType.RESHARE)
        return replace(link, starts_line=is_in_place and _starts_line(context, source.reference().named_set))
    lapsed = context.conflict.lapsed_erases(source.manifest.group_id, to_milliseconds(timezone.now()))
    # If only the tip or share sets are in dispute, the settlement confirms the tip.
    settles = sorted({*_list_overruled(context, context.conflict), *lapsed}) or [context.tip]
    return replace(
        link,
        settles=tuple(settles),
        approvals=count_approvals_to_settle(source, context),
        keeps=_list_kept(context, context.conflict),
    )


def _check_has_proved_shares(state: VaultState | None, draft: Draft, field: str) -> None:
    """Raise ServiceError 2029 unless an entry proves the shares of a group that is to become Main."""
    if state is None:
        return
    proved = {
        *history_sides.map_dealings(state),
        *(source.certificate_hash for x in state.sides if (source := x.chain[0].intent.source)),
    }
    if draft.target_reference().certificate_hash not in proved:
        raise wrong_state(
            "The group's key shares are older than the vault's proved history, so nodes cannot tell that "
            "they still exist. Run a Refresh or a Reshare of the group first.",
            field,
        )


def list_repairs(draft: Draft) -> tuple[str, ...]:
    """Return the staying holders whose nodes have reported that they lack the share to be replaced."""
    if draft.held is None:
        return ()
    old = draft.held.manifest
    behind = ReportedSet.objects.filter(group=draft.target, epoch__lt=old.epoch).values_list("node")
    # The epoch does not show that a node has a share of a rival set.
    refused = Refusal.objects.filter(
        node__in=old.node_ids,
        code="needs_repair",
        request__intent__contains=draft.held.reference().certificate_hash.hex(),
    ).values_list("node")
    lacking = {node_id for (node_id,) in behind.union(refused)}
    return tuple(each for each in draft.manifest.node_ids if each in lacking and each in old.node_ids)


def _starts_line(context: CreationContext, source: NamedSet) -> bool:
    """Return whether the request replaces a set that has no entry, and that the switch does not name."""
    entries = HistoryEntry.objects.filter(vault=context.vault, set_hash=source.certificate_hash.hex())
    if entries.exists():
        return False
    state = context.history
    return state is not None and source not in state.sides[0].chain[0].link.sets


def _check_every_side_allows(state: VaultState | None, policy: VaultPolicy, draft: Draft) -> None:
    """Raise ServiceError 2029 for a Sign whose policy and share set a side of a conflict does not allow."""
    if state is None or draft.source is None:
        return
    used = (policy.hash(), draft.source.active_set.reference().certificate_hash)
    if not all(used in side.usable for side in state.sides):
        raise wrong_state(
            "The vault's history has a conflict, and its sides disagree on the vault policy or on this "
            "group's key shares. Nodes refuse to sign until the conflict is settled. To settle it, create a "
            "PolicyChange, which may leave the policy unchanged."
        )


def _list_overruled(context: CreationContext, state: VaultState) -> tuple[bytes, ...]:
    """Return the entries in dispute that are not on the database's side."""
    kept = {context.tip}
    main = context.main
    # An Erase stands unless the vault would be left without its Main group.
    kept |= {
        digest
        for digest, entry in state.entries.items()
        if entry.intent.type == RequestType.ERASE and entry.intent.target.group_id != str(main and main.pk)
    }
    return tuple(sorted((state.conflict & state.entries.keys()) - kept))


def _list_kept(context: CreationContext, state: VaultState) -> tuple[NamedSet, ...]:
    """Return the database's live set for each group that has rival sets on its side."""
    hashes = ShareSet.objects.filter(group__vault=context.vault).values_list("certificate_hash", flat=True)
    chosen = history_sides.choose_side(state, context.tip, set(map(bytes.fromhex, hashes)))
    groups = {each for side in state.sides if side.tip == chosen.tip for each in side.rivals.values()}
    return tuple(chosen.sets[each] for each in sorted(groups))
