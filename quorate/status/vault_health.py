"""A vault's health in one line, and the backups of its holders."""

import uuid
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import chain
from typing import Any

from django.db.models import Count, Exists, OuterRef, Q, QuerySet

from mpc.session import MAX_PAIRED
from quorate.networks.reader import list_readers
from quorate.payments.drivers import list_drivers
from quorate.payments.models import OPEN_STATES, RestartWait, VaultRestore
from quorate.status.readiness import GroupReadiness, Survey
from tss.models import State, TssRequest
from tss.nodes import backup_status, key_risk
from tss.reports.labels import label_for
from tss.reports.lockouts import Requesters, Roster, Team
from tss.share_proofs import gives_proofs
from vaults.models import GroupType, Holder, Vault
from vaults.representation import exported_at
from vaults.selectors import deleted_groups
from wire.history.proofs import STATEMENT_PROOFS_SINCE


@dataclass(frozen=True)
class Health:
    """The most urgent fact about a vault.

    `level` is "good", "warn" or "bad". `label` is short enough for a list. `url_name` names the tab with the
    details, and `link` is the text of the link to it. Both are "" if the overview has the details.
    """

    level: str
    label: str
    sentence: str
    url_name: str = ""
    link: str = ""

    @property
    def is_conflict(self) -> bool:
        return self.label == CONFLICT.label


_HOLDERS_TAB = ("admin:vault_holders", "See key holders")
_RECOVERY_TAB = ("admin:vault_recovery", "See backups")
_POLICY_TAB = ("admin:vault_policy", "See the policy")
NO_KEY = Health(
    "warn", "No key yet", "The vault can neither receive nor pay until it has a key.", *_HOLDERS_TAB
)
EXPORTED = Health("bad", "Key exported", "Whoever has the private key can pay without any approval.")
FROZEN = Health("bad", "Frozen", "Nothing can be signed until the Main group lifts the freeze.")
CONFLICT = Health(
    "bad",
    "Conflict",
    "The holders must settle a conflict. If the sides have different policies, nothing can be signed.",
)
NO_BOOK = Health(
    "bad",
    "Address book missing",
    "Nothing can be signed until a node uploads the address book, or the holders approve a new one.",
    *_POLICY_TAB,
)
_RESTORE_PAGE = ("desk:restore", "See what is open")
RESTORED = Health(
    "bad",
    "Restored",
    "The database was restored, so transfers wait until the nodes have answered.",
    *_RESTORE_PAGE,
)
HELD = Health(
    "bad", "Transfers held", "Some transfers must be resumed or cancelled after a restore.", *_RESTORE_PAGE
)
NO_ALLOCATION = Health(
    "warn",
    "Restore unfinished",
    "The database was restored, and no deposit address is allocated until you state the first free index.",
    *_RESTORE_PAGE,
)
RESTARTED = Health(
    "bad",
    "Waiting for nodes",
    "The database has restarted, and a holder's node must confirm that nothing was lost.",
    *_RESTORE_PAGE,
)
OFFLINE = Health("bad", "Cannot sign now", "Too few key holders are online to sign a payment.", *_HOLDERS_TAB)
PARTLY = Health("warn", "A group cannot sign", "Only some of the Signing groups can sign now.", *_HOLDERS_TAB)
NEEDS_REFRESH = Health(
    "warn",
    "Rotation needed",
    "The vault can sign, but a restored node cannot until you rotate the key shares of its group.",
    *_HOLDERS_TAB,
)
BANNED = replace(
    NEEDS_REFRESH,
    sentence="One node has banned another. Payments that need both fail until you rotate the key shares.",
)
REPLACING = Health("warn", "Holder being replaced", "The vault can sign in the meantime.", *_HOLDERS_TAB)
AT_RISK = Health("bad", "Key at risk", "The vault may hold money.", *_RECOVERY_TAB)
NO_ADDRESSES = Health("warn", "Cannot receive yet", "The vault gives out no address.", *_RECOVERY_TAB)
LEAVERS = Health(
    "warn",
    "Holders disabled",
    "A group cannot act without holders whose owner is disabled. Replace these holders.",
    *_HOLDERS_TAB,
)
GROUP_DELETED = Health("warn", "Group deleted", "The vault can sign.", *_HOLDERS_TAB)
RULES_OUTDATED = Health("warn", "Automatic payments paused", "", *_HOLDERS_TAB)
NODES_OUTDATED = Health("warn", "Nodes must be upgraded", "", *_HOLDERS_TAB)
NO_BACKUPS = Health(
    "warn", "Backups missing", "The vault can sign, but too few holders have a backup.", *_RECOVERY_TAB
)
UNTESTED = Health(
    "warn",
    "Backups untested",
    "The vault can sign, but too few backups were tested recently.",
    *_RECOVERY_TAB,
)
NO_ECDSA = Health(
    "warn",
    "Cannot sign ECDSA",
    f"Payments on Ethereum and most other networks need a Signing group of at most {MAX_PAIRED} holders.",
    *_HOLDERS_TAB,
)
NO_REQUESTER = Health(
    "warn",
    "Members cannot pay now",
    "No member may request a payment, or too few holders can approve besides the requester.",
    *_POLICY_TAB,
)
NO_LARGE_REQUESTER = Health(
    "warn",
    "Large payments blocked",
    "For the highest spending tier, too few holders can approve besides the requester.",
    *_POLICY_TAB,
)
NO_OUTSIDE_VOTERS = Health(
    "warn",
    "Large payments blocked",
    "Too few Main holders and approvers are left for a spending tier that needs outside approvals.",
    *_POLICY_TAB,
)
NO_UNFREEZE = Health(
    "warn",
    "Policy cannot be changed",
    "The vault can sign, but no member could get a freeze lifted or the vault policy changed.",
    *_POLICY_TAB,
)
READY = Health("good", "Ready", "Enough key holders are online to sign, and enough backups are tested.")


@dataclass(frozen=True)
class HolderBackup:
    """A node's backup of its shares of one vault. `backed_up_at` is None unless it covers all of them."""

    holder: Holder
    backed_up_at: datetime | None
    tested_at: datetime | None

    @property
    def is_overdue(self) -> bool:
        return backup_status.is_restore_test_overdue(self.tested_at)


def assess(survey: Survey) -> dict[uuid.UUID, Health]:
    """Return the health of each vault by its id, with no query for each vault. Prefetch `root_keys`."""
    vaults = survey.vaults
    requesters, restored = Requesters(vaults), _assess_restores(vaults)
    risks = {
        each.pk: key_risk.judge(survey.list_holders(each)) for each in vaults if each.pk in survey.groups
    }
    unused = [each.pk for each in vaults if risks.get(each.pk) and key_risk.is_unused(each)]
    empty = set(_select_empty(unused).values_list("pk", flat=True))

    def assess_one(vault: Vault, signers: Sequence[GroupReadiness]) -> Health:
        if vault.pk in survey.frozen:
            return FROZEN
        if vault.history_conflict:
            return CONFLICT
        if vault.pk in survey.without_book:
            return NO_BOOK
        if not vault.root_keys.all():
            return NO_KEY
        if restored.get(vault.pk) in (RESTORED, HELD, RESTARTED):
            return restored[vault.pk]
        if exported_at(vault):
            return EXPORTED
        health, in_use = _assess_signing(signers), survey.groups.get(vault.pk, [])
        is_stopped, risk = health is not None and health.level == "bad", risks.get(vault.pk)
        team = requesters.build_team(vault, (Roster.of(x[0].group, x, _list_absent(x)) for x in in_use))
        blocks, limits = _list_blocks(team), _list_limits(team, signers)
        if risk and not (is_stopped and vault.pk in empty):
            # The risk is more urgent, but must not hide what stops payments.
            hidden = [health] if is_stopped else [health, restored.get(vault.pk), *([*blocks] or limits)]
            sentences = (each.sentence for each in hidden if each)
            return _add_sentences(NO_ADDRESSES if vault.pk in empty else AT_RISK, risk.sentence, *sentences)
        if health and is_stopped:
            is_whole = all(each.is_counted for each in chain(*in_use))
            return _add_sentences(health, "" if is_whole else "Holders whose owner is disabled do not count.")
        health = next(blocks, None) or restored.get(vault.pk, health) or _assess_protection(in_use)
        return health or next(limits, READY)

    deleted = defaultdict(list)
    for vault_id, type in (
        deleted_groups().filter(_match_organisations(vaults)).values_list("vault", "type").distinct()
    ):
        deleted[vault_id].append(label_for(type))
    healths = {}
    for vault in vaults:
        signers = list(survey.judge_signers(vault))
        health = _add_deletions(assess_one(vault, signers), deleted[vault.pk])
        health = _add_outdated_rules(health, survey.list_holders(vault), signers)
        healths[vault.pk] = _add_outdated_nodes(health, survey.list_holders(vault))
    return healths


def _list_blocks(team: Team) -> Iterator[Health]:
    """Yield what stops payments although enough holders are online, the most urgent first."""
    if not team.can_sign_ecdsa():
        yield NO_ECDSA
    if not team.can_pay():
        yield NO_REQUESTER
    if not team.has_enough_outside_voters():
        yield NO_OUTSIDE_VOTERS


def _list_limits(team: Team, signers: Sequence[GroupReadiness]) -> Iterator[Health]:
    """Yield what a vault cannot do although its nodes can sign the payments below all spending tiers."""
    group = max(signers, key=lambda each: each.online - each.needed_at_most)
    if group.online < group.needed_at_most:
        sentence = (
            f"The highest spending tier needs {group.needed_at_most} approvals, but only {group.online} "
            "holders can sign now. Smaller payments can be signed."
        )
        yield Health("warn", "Large payments blocked", sentence, *_HOLDERS_TAB)
    elif team.policy.spending and not team.can_pay(any_amount=True) and team.can_pay():
        yield NO_LARGE_REQUESTER
    if not team.can_unfreeze():
        yield NO_UNFREEZE


def _add_outdated_rules(health: Health, holders: Iterable[Any], signers: Sequence[GroupReadiness]) -> Health:
    """Name the signing holders whose rules are paused, even if something else is more urgent."""
    types = {group.type for group in signers}
    names = sorted({each.name for each in holders if each.outdated_rules and each.group.type in types})
    if not names:
        return health
    sentence = "These holders must update their rules before their nodes approve payments by themselves"
    return _add_sentences(RULES_OUTDATED if health == READY else health, f"{sentence}: {', '.join(names)}.")


def _add_outdated_nodes(health: Health, holders: Iterable[Any]) -> Health:
    """Name the holders whose nodes trust identity keys too far, even if something else is more urgent."""
    names = sorted({each.name for each in holders if each.software and not gives_proofs(each.software)})
    if not names:
        return health
    sentence = (
        f"These holders must upgrade their nodes to {STATEMENT_PROOFS_SINCE} or newer, because older nodes"
        " can take former holders for current ones, and can exceed a daily limit after a restore"
    )
    return _add_sentences(NODES_OUTDATED if health == READY else health, f"{sentence}: {', '.join(names)}.")


def _add_deletions(health: Health, kinds: Sequence[str]) -> Health:
    """Say that groups with shares are gone, even if something else is more urgent."""
    if not kinds:
        return health
    sentences = (f"A {kind} was deleted. Put it back, or erase its shares." for kind in sorted(kinds))
    return _add_sentences(GROUP_DELETED if health == READY else health, *sentences)


def _add_sentences(health: Health, *sentences: str) -> Health:
    return replace(health, sentence=" ".join(filter(None, (health.sentence, *sentences))))


def _select_empty(vault_ids: Collection[uuid.UUID]) -> QuerySet[Vault]:
    """Select those vaults that have given out no address, and show no other sign of holding money.

    A restored database may have forgotten an address, and anybody with a root public key can derive one.
    """
    signs = (VaultRestore.objects.all(), *(each.deposits for each in list_readers()))
    without = (~Exists(each.filter(vault=OuterRef("pk"))) for each in signs)
    return Vault.objects.filter(*without, pk__in=vault_ids, root_keys__is_unused=True)


def count_keys_at_risk() -> int:
    """Return the number of vaults that may hold money, and whose key one lost disk would cost."""
    at_risk = key_risk.find_risks(Vault.objects.all()).keys()
    return len(at_risk - set(_select_empty(at_risk).values_list("pk", flat=True)))


def _match_organisations(vaults: Sequence[Vault]) -> Q:
    """Match the rows of the vaults' organisations. For rare rows, that costs less than a list of vaults."""
    return Q(vault__organisation__in={each.organisation_id for each in vaults})


def _assess_restores(vaults: Sequence[Vault]) -> dict[uuid.UUID, Health]:
    """Return what a restore or a restart of the database has left open."""
    in_organisations = _match_organisations(vaults)
    restored = set(VaultRestore.objects.filter(in_organisations).values_list("vault", flat=True).distinct())
    vaults, own = [each for each in vaults if each.pk in restored], Q(vault=OuterRef("vault"))
    is_held = own & Q(state__in=OPEN_STATES, outcome="", held=True)
    held = Q(*(Exists(each.transfers.filter(is_held)) for each in list_drivers()), _connector=Q.OR)
    counters = (rows for each in list_readers() for rows in each.select_counters(vaults))
    stopped = (Exists(each.filter(own, database_identity="")) for each in counters)
    rows = VaultRestore.objects.filter(vault__in=vaults).annotate(has_held=held).order_by("pk")
    is_open = Q(ended_at=None) | Q(has_held=True)
    found = list(rows.filter(Q(is_open, *stopped, _connector=Q.OR)))
    waiting = RestartWait.objects.filter(in_organisations).values_list("vault", flat=True)
    # Each line overrides the lines before it.
    return (
        {each.vault_id: NO_ALLOCATION for each in found}
        | {each.vault_id: HELD for each in found if each.has_held}
        | dict.fromkeys(waiting, RESTARTED)
        | {each.vault_id: RESTORED for each in found if not each.ended_at}
    )


def _list_absent(holders: Sequence[Any]) -> set[str]:
    return {x.node_id for x in holders if x.needs_refresh or not x.is_counted or not x.is_online}


def _assess_signing(groups: Sequence[GroupReadiness]) -> Health | None:
    """Return what keeps the groups that sign, or some of their holders, from signing."""
    if not groups:
        return OFFLINE
    if all(group.can_sign for group in groups):
        if any(group.has_ban for group in groups):
            return BANNED
        return NEEDS_REFRESH if any(group.able < group.voters for group in groups) else None
    if any(group.can_sign for group in groups):
        return PARTLY
    group, sentence = max(groups, key=lambda each: each.able - each.needed), OFFLINE.sentence
    if group.is_behind:
        return replace(OFFLINE, sentence="The nodes have newer key shares than the coordinator's database.")
    if group.voters < group.needed:
        sentence = (
            f"A payment needs {group.needed} approvals, but only {group.voters} of the holders can approve."
        )
    elif group.able < group.needed:
        sentence = "A restored node cannot sign most payments until you rotate the key shares of its group."
    elif group.is_stopped_by_ban:
        sentence = BANNED.sentence
    if group.type == GroupType.SIGNING:
        sentence += " The Main group does not sign while the vault has a Signing group."
    return replace(OFFLINE, sentence=sentence)


def _assess_protection(groups: Sequence[Sequence[Any]]) -> Health | None:
    """Return what endangers a vault that can sign. Each group is a list of its holders with their backups."""
    if any(not holder.can_approve for holders in groups for holder in holders):
        return REPLACING
    health = NO_BACKUPS
    for holders in groups:
        saved, threshold = [each for each in holders if each.backed_up_at], holders[0].group.threshold
        if sum(1 for each in saved if each.is_tested) >= threshold:
            can_act = all(sum(each.is_counted for each in x) >= x[0].group.threshold for x in groups)
            return None if can_act else LEAVERS
        if len(saved) >= threshold:
            health = UNTESTED
    return health


def list_holder_backups(vault: Vault) -> list[HolderBackup]:
    """Return one entry for each node that holds a share of the vault."""
    rows = backup_status.select_holders_with_backups().filter(group__vault=vault)
    backups: dict[str, HolderBackup] = {}
    for holder in rows.select_related("node").order_by("group__created_at", "index"):
        entry = backups.get(holder.node_id, HolderBackup(holder, holder.backed_up_at, holder.tested_at))
        entry = replace(
            entry, tested_at=entry.tested_at and holder.tested_at and min(entry.tested_at, holder.tested_at)
        )
        backups[holder.node_id] = entry if holder.backed_up_at else replace(entry, backed_up_at=None)
    return list(backups.values())


def count_awaiting_approval(vaults: Sequence[Vault]) -> dict[uuid.UUID, int]:
    """Return the number of requests that await approval by vault id, omitting vaults without any."""
    rows = TssRequest.objects.filter(vault__in=vaults, state=State.AWAITING_APPROVAL)
    return dict(rows.order_by().values_list("vault").annotate(Count("pk")))
