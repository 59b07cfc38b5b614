"""The rows that a block adds or a reorg removes. Call these in a transaction that has locked the cursor."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from datetime import datetime
from functools import cache
from typing import Any
from uuid import UUID, uuid5

from django.db.models import Min, Q

from chains.bitcoin.key_finder import detect_script_type
from chains.bitcoin.transfers import CHANGE, FIRST_CUSTOMER_INDEX
from quorate.bitcoin.accounts import find_unrepaired_restore
from quorate.bitcoin.blocks import Block, BlockTransaction
from quorate.bitcoin.coins import is_final, look_up
from quorate.bitcoin.models import (
    BitcoinAccount,
    BitcoinAddress,
    BitcoinDayTotals,
    BitcoinDeposit,
    Coin,
    MinedTransaction,
    NetworkCursor,
    PsbtInput,
)
from quorate.bitcoin.representation import serialize_deposit
from quorate.deposits.changes import ROWS_PER_WRITE, BaseChanges
from quorate.deposits.crediting import NotCreditable
from quorate.deposits.models import DepositState
from tss.models import RequestType, State
from vaults.models import Vault

COINBASE_MATURITY = 100


class BlockRecorder:
    """The transactions, coins and deposits of one block, for all accounts or for the one that is rescanned.

    Recording a block again changes nothing, unless more addresses or older coins are known by then.
    """

    def __init__(self, cursor: NetworkCursor, block: Block, rescanned: BitcoinAccount | None = None) -> None:
        self._cursor, self._block, self._is_rescan = cursor, block, rescanned is not None
        self._addresses = defaultdict[bytes, list[BitcoinAddress]](list)
        self._known = defaultdict[str, dict[UUID, Coin]](dict)
        self._transactions: list[MinedTransaction] = []
        self._coins: dict[UUID, Coin] = {}
        self._deposits: dict[UUID, BitcoinDeposit] = {}
        # Anybody can fill a block with outputs for one account.
        self._is_imported, self._find_restore = cache(_is_imported), cache(find_unrepaired_restore)
        self._load_matches(Q(pk=rescanned.pk) if rescanned else Q(network=cursor.network))

    def _load_matches(self, scope: Q) -> None:
        """Look the block up in the indexes, so that the cost does not depend on how much is watched."""
        transactions = self._block.transactions
        scripts = {
            each.script.hex()
            for one in transactions
            for each in one.outputs
            if each.amount and detect_script_type(each.script)
        }
        addresses = list(look_up(BitcoinAddress.objects.all(), "script", sorted(scripts)))
        coins = list(
            look_up(
                Coin.objects.all(), "outpoint", sorted(each for one in transactions for each in one.inputs)
            )
        )
        ids = {each.account_id for each in addresses} | {each.account_id for each in coins}
        self._accounts = BitcoinAccount.objects.filter(scope).select_related("vault").in_bulk(ids)
        for address in (each for each in addresses if each.account_id in self._accounts):
            address.account = self._accounts[address.account_id]
            self._addresses[bytes.fromhex(address.script)].append(address)
        if self._is_rescan and addresses:
            coins += Coin.objects.filter(parent__block_number=self._block.number)
        for coin in (each for each in coins if each.account_id in self._accounts):
            self._known[coin.outpoint][coin.account_id] = coin

    def record(self) -> None:
        for transaction in self._block.transactions:
            spent = [coin for each in transaction.inputs for coin in self._known.get(each, {}).values()]
            paid = [
                (position, address)
                for position, output in enumerate(transaction.outputs)
                for address in self._addresses.get(output.script, ())
                if output.amount
            ]
            for pk in {each.account_id for each in spent} | {each.account_id for _, each in paid}:
                self._add_transaction(
                    pk,
                    transaction,
                    [each for each in spent if each.account_id == pk],
                    [each for each in paid if each[1].account_id == pk],
                )
        upsert: dict[str, Any] = {
            "batch_size": ROWS_PER_WRITE,
            "update_conflicts": True,
            "unique_fields": ["id"],
        }
        MinedTransaction.objects.bulk_create(
            self._transactions, update_fields=["raw", "spent", "fee"], **upsert
        )
        Coin.objects.bulk_create(
            self._coins.values(), update_fields=["is_change", "pool", "spent_by"], **upsert
        )
        used = [each.pk for rows in self._addresses.values() for each in rows if each.branch == CHANGE]
        number = self._block.number
        BitcoinAddress.objects.filter(pk__in=used, used_in_block__lt=number).update(used_in_block=number)
        for pk in {each.account_id for each in self._transactions}:
            _drop_totals(pk, since=self._block.header.time)
        self._save_deposits()

    def _add_transaction(
        self,
        account_id: UUID,
        transaction: BlockTransaction,
        spent: Sequence[Coin],
        paid: Sequence[tuple[int, BitcoinAddress]],
    ) -> None:
        contributed, total = Counter[int](), sum(each.amount for each in spent)
        fee = total - sum(each.amount for each in transaction.outputs)
        row = MinedTransaction(
            id=uuid5(account_id, transaction.hash),
            account_id=account_id,
            transaction_hash=transaction.hash,
            raw=transaction.raw if spent else transaction.stripped,
            size=len(transaction.stripped),
            spent=total,
            fee=fee if len(spent) == len(transaction.inputs) else None,
            block_number=self._block.number,
            block_hash=self._block.header.hash,
            mined_at=self._block.header.time,
        )
        self._transactions.append(row)
        for coin in spent:
            coin.spent_by, self._coins[coin.pk] = row, coin
            contributed[coin.address_id] += coin.amount
        # The witnesses also show the addresses of coins that are older than the records.
        pools, senders = {each.pool for each in spent}, transaction.list_senders()
        for position, address in paid:
            coin = self._add_coin(row, transaction, position, address)
            # On a receiving address, only what the same address has contributed is change.
            coin.is_change = bool(spent) and (
                address.branch == CHANGE or coin.amount <= contributed[address.pk]
            )
            coin.pool = address.pool or (min(pools) if coin.is_change and len(pools) == 1 else "")
            if coin.is_change:
                contributed[address.pk] -= coin.amount
            elif address.branch != CHANGE or not self._may_lack_coins(address.account):
                pays_itself = contributed[address.pk] > 0 or bytes.fromhex(address.script) in senders
                self._add_deposit(row, coin, address, pays_itself=pays_itself)

    def _may_lack_coins(self, account: BitcoinAccount) -> bool:
        """Return whether a rescan will read this block again, and may then know more of the spent coins.

        Until then, the change of such a coin looks like a deposit, which could not be taken back.
        """
        is_rescanning = account.rescan_next is not None and not self._is_rescan
        return is_rescanning or self._find_restore(account) is not None

    def _add_coin(
        self, row: MinedTransaction, transaction: BlockTransaction, position: int, address: BitcoinAddress
    ) -> Coin:
        outpoint, is_reward = f"{transaction.hash}:{position}", transaction is self._block.transactions[0]
        coin = self._known[outpoint].get(row.account_id) or Coin(
            id=uuid5(row.account_id, outpoint),
            account_id=row.account_id,
            address=address,
            parent=row,
            position=position,
            outpoint=outpoint,
            amount=transaction.outputs[position].amount,
            block_number=row.block_number,
            matures_in_block=row.block_number + (COINBASE_MATURITY if is_reward else 0),
            awaits_rescan=self._is_rescan,
        )
        self._known[outpoint][row.account_id] = self._coins[coin.pk] = coin
        return coin

    def _add_deposit(
        self, row: MinedTransaction, coin: Coin, address: BitcoinAddress, *, pays_itself: bool
    ) -> None:
        vault, reason = address.account.vault, NotCreditable.UNKNOWN_TRANSFER.value if pays_itself else ""
        # The customers of an imported key may have any of its receiving addresses, including the first ones.
        if address.branch == CHANGE or (
            address.index < FIRST_CUSTOMER_INDEX and not self._is_imported(vault)
        ):
            reason = NotCreditable.OWN_ADDRESS.value
        self._deposits[coin.pk] = BitcoinDeposit(
            id=coin.pk,
            organisation_id=vault.organisation_id,
            vault=vault,
            network=self._cursor.network,
            address=address,
            transaction_hash=row.transaction_hash,
            position=coin.position,
            amount=coin.amount,
            internal=row.spent > 0,
            not_creditable_reason=reason,
            block_number=row.block_number,
            block_hash=row.block_hash,
            mined_at=row.mined_at,
            matures_in_block=coin.matures_in_block,
        )

    def _save_deposits(self) -> None:
        changes, earlier = _start_changes(), BitcoinDeposit.objects.in_bulk(self._deposits)
        for deposit in self._deposits.values():
            if old := earlier.get(deposit.pk):
                deposit.state, deposit.version, deposit.created_at = old.state, old.version, old.created_at
            if deposit.state in ("", DepositState.REORGED):
                changes.set_state(deposit, DepositState.MINED)
        changes.save()
        for row in (each for each in self._transactions if self._is_rescan and each.spent):
            BitcoinDeposit.objects.filter(pk__in=row.coins.values("pk"), internal=False).update(internal=True)
        _set_states(
            changes,
            self._cursor,
            is_final(self._cursor) & Q(state=DepositState.MINED),
            DepositState.CONFIRMED,
        )


def _drop_totals(account_id: UUID, since: datetime) -> None:
    """Delete the statement's cached sums that include transactions of this time or later."""
    BitcoinDayTotals.objects.filter(account=account_id, through__gte=since).delete()


def undo_later_blocks(cursor: NetworkCursor) -> None:
    """Remove what the blocks after the cursor have paid, and give back the coins that they have spent."""
    is_later = Q(block_number__gt=cursor.tip_number)
    rows = MinedTransaction.objects.filter(is_later, account__network=cursor.network)
    for pk, since in rows.values_list("account").annotate(Min("mined_at")):
        _drop_totals(pk, since)
    rows.delete()
    _set_states(
        _start_changes(),
        cursor,
        is_later & Q(state__in=(DepositState.MINED, DepositState.CONFIRMED)),
        DepositState.REORGED,
    )


def drop_unverified_coins(account: BitcoinAccount) -> None:
    """Remove the coins of a rescan that an unread block may have spent. Their deposits stay reported."""
    unverified = account.coins.filter(awaits_rescan=True, spent_by=None)
    parents = account.transactions.filter(pk__in=unverified.values("parent"))
    if since := parents.aggregate(since=Min("mined_at"))["since"]:
        _drop_totals(account.pk, since)
    # Without its change, a statement would list a payment that was never made.
    parents.filter(block_number__lt=account.first_block or 0).update(fee=None)
    unverified.delete()
    account.transactions.filter(spent=0, coins=None).delete()
    account.coins.filter(awaits_rescan=True).update(awaits_rescan=False)


def prune_spent(network: str, number: int) -> None:
    """Drop what was kept only for spending the coins that this final block has spent."""
    spent = Coin.objects.filter(spent_by__block_number=number, account__network=network)
    PsbtInput.objects.filter(outpoint__in=spent.values("outpoint")).delete()
    needed = Coin.objects.filter(
        Q(spent_by=None) | Q(spent_by__block_number__gt=number), parent__in=spent.values("parent")
    )
    MinedTransaction.objects.filter(pk__in=spent.values("parent"), spent=0).exclude(
        pk__in=needed.values("parent")
    ).update(raw=b"")


def _is_imported(vault: Vault) -> bool:
    return vault.tss_requests.filter(type=RequestType.IMPORT, state=State.SUCCEEDED).exists()


def _start_changes() -> BaseChanges[BitcoinDeposit]:
    return BaseChanges(BitcoinDeposit, "bitcoin_deposit", serialize_deposit)


def _set_states(
    changes: BaseChanges[BitcoinDeposit], cursor: NetworkCursor, condition: Q, state: DepositState
) -> None:
    rows = BitcoinDeposit.objects.filter(condition, network=cursor.network)
    for deposit in rows.prefetch_related("address__account").order_by("created_at"):
        changes.set_state(deposit, state)
    changes.save()
    changes.emit_events()
