"""Requests to look again for a vault's money: in past blocks, or at another address."""

from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Case, F, OuterRef, QuerySet, Subquery, When
from django.db.models.functions import Least

from foundation.runtime import db_clock
from quorate.deposits.models import ChainCursor, VaultScan
from quorate.evm import accounts
from quorate.evm.provider import Block, RpcProvider
from quorate.evm.scanning.selectors import followed_chains
from quorate.payments.allocation import require_address_key
from quorate.payments.models import VaultRestore, WatchedAddress
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Vault

# Each block costs the operator three requests to the provider.
MAX_RESCAN_BLOCKS = 1_000_000


def require_followed(chain_id: int) -> None:
    if chain_id not in followed_chains():
        raise wrong_state(
            f"Chain {chain_id} is not scanned for deposits. It must be in ETHEREUM_NODES, and not in"
            " CHAINS_WITHOUT_DEPOSITS.",
            "chain_id",
        )


def start_rescan(**arguments: Any) -> VaultScan:
    return prepare_rescan(**arguments)()


def prepare_rescan(
    *, actor: Actor, vault: Vault, chain_id: int, from_block: int, to_block: int | None = None
) -> Callable[[], VaultScan]:
    """Ask the provider, outside a transaction. Raises ServiceError 2006 or 2029, or `ProviderUnavailable`.

    The result starts a rescan in place of the vault's unfinished one, and compares all its balances with the
    chain. The rescan ends at the cursor, because later blocks are still to be scanned.
    """
    check = partial(_check_range, vault, chain_id, from_block, to_block)
    scan, last, head = check(VaultScan.objects.all())
    dropped = _find_dropped(scan, from_block, last, head)
    dated = None if dropped is None else RpcProvider(chain_id, "rescans").block(dropped)

    @transaction.atomic
    def start() -> VaultScan:
        scan, last, head = check(VaultScan.objects.select_for_update(no_key=True))
        _require_needed_blocks(scan, from_block, last, head, dated)
        now = db_clock.now_for_write()
        _doubt_older_rescan(scan)
        VaultScan.objects.filter(pk=scan.pk).update(
            rescan_first=from_block,
            rescan_next=from_block,
            rescan_reaches_head=last == head,
            rescan_last=last,
            rescan_at=now,
            rescan_error="",
            check_at=now,
            check_index=0,
        )
        detail = {"chain_id": chain_id, "block": from_block, "last_block": last}
        actor.record_change("vault.rescan_started", vault, detail)
        scan.refresh_from_db()
        return scan

    return start


def _check_range(
    vault: Vault, chain_id: int, first: int, to_block: int | None, scans: QuerySet[VaultScan]
) -> tuple[VaultScan, int, int]:
    """Return the vault's scan, the rescan's last block and the newest known block."""
    require_followed(chain_id)
    require_address_key(vault)
    cursor = ChainCursor.objects.filter(chain_id=chain_id).first()
    scan = scans.filter(vault=vault, chain_id=chain_id).first()
    if cursor is None or cursor.final_number is None or scan is None:
        raise wrong_state(f"The first scan of chain {chain_id} has not begun. Try again later.", "chain_id")
    if first > cursor.head_number:
        raise invalid("from_block", f"must be at most {cursor.head_number}, the newest known block")
    if to_block is not None and to_block < first:
        raise invalid("to_block", f"must be at least the first block, {first}")
    last = cursor.head_number if to_block is None else min(to_block, cursor.head_number)
    if last - first >= MAX_RESCAN_BLOCKS:
        raise invalid("to_block", f"must be below {first + MAX_RESCAN_BLOCKS}; rescan the rest afterwards")
    return scan, last, cursor.head_number


@transaction.atomic
def cancel_rescan(*, actor: Actor, vault: Vault, chain_id: int) -> None:
    """End the vault's unfinished rescan. What it has recorded stays. Raises ServiceError 2029."""
    rows = VaultScan.objects.filter(vault=vault, chain_id=chain_id, rescan_at__isnull=False)
    if (scan := rows.select_for_update(no_key=True).first()) is None:
        raise wrong_state(f"The vault has no unfinished rescan of chain {chain_id}.", "chain_id")
    if scan.lost_since:
        raise wrong_state(
            "The rescan cannot be cancelled, because a restore needs the blocks since"
            f" {scan.lost_since:%Y-%m-%d %H:%M} UTC. To correct it, start it again before that time."
        )
    _doubt_older_rescan(scan)
    rows.update(rescan_at=None, rescan_first=None, rescan_error="")
    detail = {"chain_id": chain_id, "block": scan.rescan_next}
    actor.record_change("vault.rescan_cancelled", vault, detail)


def _find_dropped(scan: VaultScan, first: int, last: int, head: int) -> int | None:
    """Return the newest unread block that a new rescan drops from a rescan after a restore, or None."""
    end = min(scan.rescan_last, head)
    newest = end if last < end else min(first - 1, end)
    return newest if scan.rescan_at and scan.lost_since and newest >= scan.rescan_next else None


def _require_needed_blocks(scan: VaultScan, first: int, last: int, head: int, dated: Block | None) -> None:
    """Raise ServiceError 2006 unless the block `dated` shows that the restore needs no dropped block."""
    if (dropped := _find_dropped(scan, first, last, head)) is None or scan.lost_since is None:
        return
    if dated is None or dated.number < dropped or dated.time > scan.lost_since:
        end = min(scan.rescan_last, head)
        bound = f"at least {end}" if last < end else f"at most {scan.rescan_next}, or before that time"
        raise invalid(
            "to_block" if last < end else "from_block",
            f"must keep the blocks since {scan.lost_since:%Y-%m-%d %H:%M} UTC in the unfinished rescan,"
            f" because a restore needs them; choose a block that is {bound}",
        )


def _doubt_older_rescan(scan: VaultScan) -> None:
    """Take back the coverage that older releases have granted at the start of a rescan."""
    if scan.rescan_at and scan.rescan_first is None:
        VaultScan.objects.filter(pk=scan.pk).update(extended_at=db_clock.now_for_write())


def find_coverage(scan: VaultScan, read_time: Callable[[int], datetime]) -> dict[str, datetime | None]:
    """Return the columns that change when a rescan ends. `read_time` asks for the time of a block."""
    if scan.extended_at is None or scan.rescan_first is None:
        return {"rescan_first": None}
    if not scan.rescan_reaches_head and read_time(scan.rescan_last + 1) < scan.extended_at:
        return {"rescan_first": None}
    since = read_time(scan.rescan_first - 1) if scan.rescan_first > 1 else scan.vault.created_at
    if since <= max(scan.vault.created_at, scan.lost_since or scan.vault.created_at):
        return dict.fromkeys(("rescan_first", "extended_at", "lost_since"))
    return {"rescan_first": None, "extended_at": min(since, scan.extended_at)}


@transaction.atomic
def watch_address(*, actor: Actor, vault: Vault, index: int) -> None:
    """Watch an address that was given out without allocation, and read its balances soon."""
    require_address_key(vault)
    row = accounts.as_watched(vault, accounts.sender_at(vault, index))
    WatchedAddress.objects.bulk_create([row], ignore_conflicts=True)
    actor.record_change("vault.address_watched", vault, {"index": index})
    note_extension(vault.pk)
    VaultScan.objects.filter(vault=vault).update(
        check_at=db_clock.now_for_write(), check_index=Least("check_index", index), checked_at=None
    )


def note_extension(vault_id: UUID, *, is_skipped: bool = False) -> None:
    """Record that the vault's scans cover new addresses. `is_skipped` ones may be those of a restore."""
    scans = VaultScan.objects.filter(vault=vault_id).exclude(tokens=[])
    if is_skipped and (restore := VaultRestore.objects.filter(vault=vault_id).order_by("pk").last()):
        scans.filter(lost_since=None).update(lost_since=restore.complete_until)
    extend_scans(scans)


def extend_scans(scans: QuerySet[VaultScan]) -> None:
    """Record that the scans lack the past of an address or a token, and start their rescans again."""
    now = db_clock.now_for_write()
    head = Subquery(ChainCursor.objects.filter(chain_id=OuterRef("chain_id")).values("head_number"))
    with transaction.atomic():
        scans.update(extended_at=now)
        scans.filter(rescan_at__isnull=False, rescan_first__isnull=False).update(
            rescan_at=now,
            rescan_next=F("rescan_first"),
            rescan_last=Case(When(rescan_reaches_head=True, then=head), default="rescan_last"),
        )
