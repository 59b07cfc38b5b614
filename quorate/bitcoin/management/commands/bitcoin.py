"""The `bitcoin` command, with the operator's decisions about a network."""

from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.db import transaction

from chains.bitcoin.transfers import FIRST_CUSTOMER_INDEX, LAST_INDEX, NETWORKS
from quorate.bitcoin import accounts, addresses, freezes
from quorate.bitcoin.models import BitcoinDeposit, BitcoinTransfer, NetworkCursor, ScannedBlock
from quorate.bitcoin.scanning.deep_reorgs import MAX_FINAL_REORG
from quorate.deposits.models import DepositState
from quorate.payments.models import OPEN_STATES, TransferState
from vaults.management.command_helpers import (
    ServiceCommand,
    find_vault,
    int_in_range,
    print_json,
    shell_actor,
)
from vaults.models import Vault


class Command(ServiceCommand):
    help = "Start a vault's allocation of Bitcoin addresses, freeze a coin, or go on after a deep reorg."

    def add_arguments(self, parser: CommandParser) -> None:
        actions = parser.add_subparsers(dest="action", required=True)
        start = actions.add_parser("start-allocation", help="state the first free index of one vault")
        freeze = actions.add_parser("freeze", help="freeze a coin again after a restore of the database")
        for action in (start, freeze):
            action.add_argument("--vault", required=True, help="the vault's id")
        freeze.add_argument("--outpoint", required=True, help="the coin, as TXID:POSITION")
        freeze.add_argument("--reason", required=True, help="why the coin must not be spent")
        start.add_argument(
            "--index",
            required=True,
            type=int_in_range(FIRST_CUSTOMER_INDEX, LAST_INDEX),
            help="an index above all that were ever given out",
        )
        accept = actions.add_parser("accept-reorg", help="follow a chain that lacks final blocks")
        accept.add_argument(
            "--block", required=True, type=int_in_range(0, 2**31), help="the last block that both chains have"
        )
        for action in (start, freeze, accept):
            action.add_argument("--network", required=True, choices=NETWORKS, help="the network")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["action"] == "accept-reorg":
            self._accept_reorg(options["network"], options["block"])
            return
        vault = find_vault(options["vault"])
        if options["action"] == "freeze":
            self._freeze(vault, options["network"], options["outpoint"], options["reason"])
            return
        addresses.state_first_free_index(
            actor=shell_actor(), vault=vault, network=options["network"], index=options["index"]
        )
        print_json(self.stdout, vault_id=str(vault.pk), next_index=options["index"])

    def _freeze(self, vault: Vault, network: str, outpoint: str, reason: str) -> None:
        """Freeze a coin even before the scan finds it, because it may have arrived after the backup."""
        account = accounts.get_account(vault, network)
        row = freezes.freeze_coin(shell_actor(), account, outpoint, reason, may_be_unknown=True)
        is_known = account.coins.filter(outpoint=row.outpoint).exists()
        print_json(self.stdout, vault_id=str(vault.pk), outpoint=row.outpoint, is_known=is_known)

    @transaction.atomic
    def _accept_reorg(self, network: str, number: int) -> None:
        """Let the worker undo the later blocks, and print what was final in them."""
        cursor = NetworkCursor.objects.select_for_update().filter(pk=network, is_halted=True).first()
        if cursor is None:
            raise CommandError(f"The network {network} is not stopped by a reorganisation.")
        first = ScannedBlock.objects.filter(network=network).earliest("number")
        lowest = max(first.number, cursor.tip_number - MAX_FINAL_REORG)
        if not lowest <= number < cursor.final_number:
            raise CommandError(f"--block must be from {lowest} to {cursor.final_number - 1}.")
        cursor.final_number, cursor.fence, cursor.leased_until = number, cursor.fence + 1, None
        cursor.save()
        deposits = BitcoinDeposit.objects.filter(
            network=network, state=DepositState.CONFIRMED, block_number__gt=number
        )
        transfers = BitcoinTransfer.objects.filter(account__network=network, block_number__gt=number).exclude(
            state__in=OPEN_STATES
        )
        print_json(self.stdout, deposits=list(map(str, deposits)), transfers=list(map(str, transfers)))
        # Their signatures are valid again, so they need their coins and the tracker, which announces the
        # reorg.
        transfers.filter(state=TransferState.CONFIRMED).update(state=TransferState.MINED)
        transfers.filter(transaction_hash="").update(state=TransferState.AWAITING_APPROVAL)
        transfers.update(state=TransferState.BROADCAST)
