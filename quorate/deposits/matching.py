"""The deposits and outflows in scanned blocks.

The blocks' addresses are looked up in an index, so the cost does not grow with the watched addresses.
"""

import uuid
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from chains.addresses import evm_checksum_address
from quorate.deposits.models import Deposit, Outflow
from quorate.deposits.reading.blocks import BlockContents, Movement
from quorate.payments.balances import list_balance_assets
from quorate.payments.models import WatchedAddress
from quorate.payments.queue import COIN
from vaults import policies
from vaults.models import Vault
from wire.policy.address_book import NamedToken

# A query has at most this many parameters.
QUERY_SIZE = 2000


def deposit_id(vault_id: uuid.UUID, chain_id: int, movement: Movement, position: int) -> uuid.UUID:
    """Return the id that a deposit has in any block and any scan. Changing it would credit deposits again."""
    parts = chain_id, movement.transaction_hash, movement.token, movement.recipient, position
    return uuid.uuid5(vault_id, "/".join(map(str, parts)))


class Matcher:
    """The watched addresses that occur in some blocks, of all vaults or of the one with `vault_id`."""

    def __init__(self, chain_id: int, blocks: Sequence[BlockContents], vault_id: uuid.UUID | None) -> None:
        self._chain_id, self._blocks = chain_id, blocks
        movements = (each for block in blocks for each in (*block.transactions, *block.inner))
        seen = list({address for each in movements for address in (each.sender, each.recipient)})
        rows = [
            row
            for start in range(0, len(seen), QUERY_SIZE)
            for row in WatchedAddress.objects.filter(address__in=seen[start : start + QUERY_SIZE])
            if vault_id in (None, row.vault_id)
        ]
        vaults = Vault.objects.in_bulk({row.vault_id for row in rows})
        self._watched: dict[str, list[WatchedAddress]] = defaultdict(list)
        for row in rows:
            row.vault = vaults[row.vault_id]
            self._watched[row.address].append(row)
        self._assets = {
            (vault.pk, asset.contract.lower()): asset
            for vault in vaults.values()
            for asset in list_balance_assets(policies.current_policy(vault).book, chain_id)
        }

    def list_missing_receipts(self) -> list[tuple[BlockContents, str]]:
        """Return the block and the hash of each transaction whose status or fee is needed and unknown."""
        calls = (each for block in self._blocks for each in block.inner if each.token == COIN)
        paying = {each.transaction_hash for each in calls if each.recipient in self._watched}
        return [
            (block, each.transaction_hash)
            for block in self._blocks
            for each in block.transactions
            if each.transaction_hash not in block.receipts
            and (
                each.sender in self._watched
                or (each.amount and each.recipient in self._watched)
                or each.transaction_hash in paying
            )
        ]

    def list_deposits(self) -> Iterator[Deposit]:
        """Yield unsaved deposits without a state.

        Position 0 is the transaction's own value. The events or calls that pay one asset to one address count
        from 1. So a position depends neither on the block, nor on the address book or the trace's format.
        """
        for block in self._blocks:
            counts = Counter[tuple[str, str, str]]()
            for movement in block.list_movements():
                if not movement.amount or movement.recipient not in self._watched:
                    continue
                key = movement.transaction_hash, movement.token, movement.recipient
                counts[key] += not movement.is_transaction_value
                position = 0 if movement.is_transaction_value else counts[key]
                senders = {each.vault_id for each in self._watched.get(movement.sender, ())}
                for address, asset in self._owners(movement.recipient, movement.token):
                    yield Deposit(
                        id=deposit_id(address.vault_id, self._chain_id, movement, position),
                        organisation_id=address.vault.organisation_id,
                        vault=address.vault,
                        transaction_hash=movement.transaction_hash,
                        position=position,
                        sender=evm_checksum_address(bytes.fromhex(movement.sender[2:])),
                        amount=movement.amount,
                        internal=address.vault_id in senders,
                        mined_at=block.header.time,
                        **self._columns(block, address, asset),
                    )

    def list_outflows(self) -> Iterator[Outflow]:
        for block in self._blocks:
            sums = Counter[tuple[WatchedAddress, NamedToken]]()
            for movement in block.list_movements():
                for owner in self._owners(movement.sender, movement.token):
                    sums[owner] += movement.amount
            for (address, asset), amount in (+sums).items():
                yield Outflow(amount=amount, **self._columns(block, address, asset))

    def _owners(self, address: str, token: str) -> Iterator[tuple[WatchedAddress, NamedToken]]:
        """Yield the address's row in each vault whose address book has the token."""
        for row in self._watched.get(address, ()):
            if asset := self._assets.get((row.vault_id, token)):
                yield row, asset

    def _columns(self, block: BlockContents, address: WatchedAddress, asset: NamedToken) -> dict[str, Any]:
        return {
            "address": address,
            "chain_id": self._chain_id,
            "token": asset.contract,
            "asset": asset.symbol,
            "decimals": asset.decimals,
            "block_number": block.header.number,
            "block_hash": block.header.hash,
        }
