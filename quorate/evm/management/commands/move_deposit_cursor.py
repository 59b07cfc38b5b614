"""The `move_deposit_cursor` command, which makes the scan of a chain continue at another block."""

from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.db import transaction
from django.db.models import F
from django.utils import timezone

from quorate.deposits.models import BalanceReading, ChainCursor, VaultScan
from quorate.evm.provider import RpcProvider
from quorate.evm.scanning import confirmation, rescans, worker
from vaults.management.command_helpers import ServiceCommand, int_in_range, print_json
from wire.codec.canonical_json import MAX_SAFE_INTEGER


class Command(ServiceCommand):
    help = "Make the scan for deposits continue at a block, for all vaults. No deposit is confirmed again."

    def add_arguments(self, parser: CommandParser) -> None:
        number = int_in_range(1, MAX_SAFE_INTEGER)
        parser.add_argument("--chain-id", required=True, type=number, help="the chain's id")
        parser.add_argument("--block", required=True, type=number, help="the next block to scan")
        parser.add_argument("--skip", action="store_true", help="allow leaving out blocks and their deposits")

    def handle(self, *args: Any, **options: Any) -> None:
        chain_id, block = options["chain_id"], options["block"]
        rescans.require_followed(chain_id)
        newest = RpcProvider(chain_id).latest_block().number
        if block > newest + 1:
            raise CommandError(f"The newest block of chain {chain_id} is {newest}.")
        worker.create_cursors()
        cursor = ChainCursor.objects.filter(chain_id=chain_id)
        if not options["skip"]:
            cursor = cursor.exclude(final_number__lt=block - 1)
        # The new fence ends the pass of a worker that has the lease.
        changes: dict[str, Any] = {
            "final_number": block - 1,
            "final_hash": "",
            "recent": [],
            "leased_until": None,
        }
        with transaction.atomic():
            # The search for differences must not report the deposits that are left out.
            if cursor.filter(final_number__lt=block - 1).update(
                uncompared_from=None, starts_at=timezone.now()
            ):
                VaultScan.objects.filter(chain_id=chain_id).update(compared={})
            if not cursor.update(fence=F("fence") + 1, **changes):
                raise CommandError(
                    f"The scan has not reached block {block}. Add --skip to leave out deposits."
                )
            # These blocks may have been replaced, so their readings count only when the scan has passed them.
            BalanceReading.objects.filter(chain_id=chain_id, block_number__gte=block).update(is_final=False)
            confirmation.reread_skipped(chain_id, block - 1)
        print_json(self.stdout, chain_id=chain_id, next_block=block)
