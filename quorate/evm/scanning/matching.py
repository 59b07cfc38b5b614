"""The deposits and outflows in scanned blocks.

The blocks' addresses are looked up in an index, so the cost does not grow with the watched addresses.
"""

import uuid
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import batched
from typing import Any

from django.db.models import Q

from chains.addresses import evm_checksum_address
from chains.evm_networks import evm_chain
from quorate.deposits.models import Deposit, DepositState, HoldReason, Outflow
from quorate.evm.balances import list_balance_assets
from quorate.evm.scanning.nonces import UnusedNonces
from quorate.evm.scanning.reading.blocks import BlockContents, Movement
from quorate.evm.scanning.reading.signatures import verify_terms
from quorate.evm.transfers.queue import COIN
from quorate.payments.models import WatchedAddress
from vaults import policies
from vaults.models import Vault
from wire.policy.address_book import NamedToken

# A query has at most this many parameters.
QUERY_SIZE = 2000
_Sums = Counter[tuple[WatchedAddress, NamedToken]]


def deposit_id(vault_id: uuid.UUID, chain_id: int, movement: Movement, position: int) -> uuid.UUID:
    """Return the id that a deposit has in any block and any scan. Changing it would credit deposits again."""
    parts = chain_id, movement.transaction_hash, movement.token, movement.recipient, position
    return uuid.uuid5(vault_id, "/".join(map(str, parts)))


def find_watched(addresses: Iterable[str]) -> Iterator[WatchedAddress]:
    """Yield the rows of all vaults that have one of these addresses."""
    for chunk in batched(addresses, QUERY_SIZE, strict=False):
        yield from WatchedAddress.objects.filter(address__in=chunk)


class Matcher:
    """The watched addresses that occur in some blocks, of all vaults or of the one with `vault_id`."""

    def __init__(self, chain_id: int, blocks: Sequence[BlockContents], vault_id: uuid.UUID | None) -> None:
        self.chain_id, self.blocks, self._vault_id = chain_id, blocks, vault_id
        movements = (each for block in blocks for each in (*block.transactions, *block.inner))
        seen = {address for each in movements for address in (each.sender, each.recipient)}
        rows = [row for row in find_watched(seen) if vault_id in (None, row.vault_id)]
        vaults = Vault.objects.in_bulk({row.vault_id for row in rows})
        self._watched: dict[str, list[WatchedAddress]] = defaultdict(list)
        for row in rows:
            row.vault = vaults[row.vault_id]
            self._watched[row.address].append(row)
        self._assets: dict[uuid.UUID, dict[str, NamedToken]] = {}
        # These deposits of `list_deposits` stand only because the reading lacks their trace.
        self.assumed: set[uuid.UUID] = set()
        mined = Deposit.objects.filter(self.select_rows(), state=DepositState.MINED)
        self._mined = {each.pk: each for each in mined.prefetch_related("address__vault")}

    def select_rows(self, first: int | None = None) -> Q:
        """Return the condition for the stored rows of these blocks, or of those from `first` on."""
        numbers = self.blocks[0].header.number if first is None else first, self.blocks[-1].header.number
        of_vault = Q() if self._vault_id is None else Q(address__vault=self._vault_id)
        return Q(chain_id=self.chain_id, block_number__range=numbers) & of_vault

    def is_listed(self, address: WatchedAddress, token: str) -> bool:
        return token.lower() in self._get_assets(address.vault)

    def list_missing_receipts(self) -> list[tuple[BlockContents, str]]:
        """Return the block and the hash of each transaction whose status or fee is needed and unknown."""
        calls = (each for block in self.blocks for each in block.inner if each.token == COIN)
        paying = {each.transaction_hash for each in calls if each.recipient in self._watched}
        return [
            (block, each.transaction_hash)
            for block in self.blocks
            for each in block.transactions
            if each.transaction_hash not in block.receipts
            and (
                each.sender in self._watched
                or (each.amount and each.recipient in self._watched)
                or each.transaction_hash in paying
            )
        ]

    def list_deposits(self) -> Iterator[Deposit]:
        """Yield the deposits that the blocks propose, as unsaved rows.

        Position 0 is the transaction's own value. The events or calls that pay one asset to one address count
        from 1. So a position depends neither on the block, nor on the address book or the trace's format.
        """
        for block in self.blocks:
            counts, unseen = Counter[tuple[str, str, str]](), self._find_untraced(block)
            for movement in block.list_movements():
                if not movement.amount or movement.recipient not in self._watched:
                    continue
                key = movement.transaction_hash, movement.token, movement.recipient
                counts[key] += not movement.is_transaction_value
                position = 0 if movement.is_transaction_value else counts[key]
                senders = {each.vault_id for each in self._watched.get(movement.sender, ())}
                for address in self._watched[movement.recipient]:
                    id = deposit_id(address.vault_id, self.chain_id, movement, position)
                    unseen.pop(id, None)
                    asset = self._get_assets(address.vault).get(movement.token) or self._find_former_asset(id)
                    if asset is None:
                        continue
                    yield Deposit(
                        id=id,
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
            self.assumed |= unseen.keys()
            yield from unseen.values()

    def _find_untraced(self, block: BlockContents) -> dict[uuid.UUID, Deposit]:
        """Return the recorded internal calls that this reading cannot contradict, for lack of their trace.

        Most providers can trace a block only for some minutes, which ends before it is final.
        """
        found = {}
        for id, each in self._mined.items():
            is_call = each.token == COIN and each.position and each.doubt != HoldReason.NOT_IN_FINAL_BLOCK
            if is_call and each.block_hash == block.header.hash and each.transaction_hash in block.untraced:
                receipt = block.receipts.get(each.transaction_hash)
                if receipt is None or receipt.succeeded:
                    coin = self._get_assets(each.address.vault)[COIN]
                    each.asset, each.decimals = coin.symbol, coin.decimals
                    found[id] = each
        return found

    def _find_former_asset(self, id: uuid.UUID) -> NamedToken | None:
        """Return the token of a recorded deposit, which counts even if it has left the address book."""
        row = self._mined.get(id)
        return NamedToken(evm_chain(row.chain_id), row.token, row.asset, row.decimals) if row else None

    def list_outflows(self) -> Iterator[Outflow]:
        unused = UnusedNonces(self.chain_id, self.blocks[0].header.number, self.blocks[-1].header.number)
        for block in self.blocks:
            movements = [each for each in block.list_movements() if each.sender in self._watched]
            traced = self._sum_by_sender(
                m for m in movements if m.token == COIN and not m.is_transaction_value
            )
            signed, nonces = self._sum_signed(block, unused)
            lacks_proof = bool(signed) and block.lacks_proof()
            parts = defaultdict(list)
            for each in movements:
                for key in self._sum_by_sender([each]):
                    parts[key].append(
                        [each.transaction_hash, None if each.is_fee else each.recipient, str(each.amount)]
                    )
            for key, amount in self._sum_by_sender(movements).items():
                yield Outflow(
                    vault_id=key[0].vault_id,
                    mined_at=block.header.time,
                    parts=parts[key],
                    amount=amount,
                    traced_amount=traced[key],
                    signed_amount=min(amount, signed[key]),
                    lacks_proof=lacks_proof and signed[key] > 0,
                    first_nonce=min(nonces[key[0]], default=None),
                    last_nonce=max(nonces[key[0]], default=None),
                    **self._columns(block, *key),
                )

    def _sum_signed(
        self, block: BlockContents, unused: UnusedNonces
    ) -> tuple[_Sums, defaultdict[WatchedAddress, list[int]]]:
        """Return what the addresses' own transactions account for, and the nonces of those that count."""
        sums, nonces = _Sums(), defaultdict(list)
        for transaction in block.transactions:
            key, senders = transaction.transaction_hash, self._watched.get(transaction.sender)
            if (
                senders
                and key in block.receipts
                and (terms := verify_terms(block.fields[key], self.chain_id))
            ):
                own = self._sum_by_sender(block.list_signed_movements(transaction, terms))
                for address in senders:
                    if unused.take(address, terms.nonce):
                        nonces[address].append(terms.nonce)
                        sums.update({each: amount for each, amount in own.items() if each[0] == address})
        return sums, nonces

    def _sum_by_sender(self, movements: Iterable[Movement]) -> _Sums:
        sums = _Sums()
        for movement in movements:
            for address in self._watched.get(movement.sender, ()):
                listed = self._get_assets(address.vault).get(movement.token)
                if asset := listed or self._unproven_assets.get((address.pk, movement.token)):
                    sums[address, asset] += movement.amount
        return +sums

    @cached_property
    def _unproven_assets(self) -> dict[tuple[int, str], NamedToken]:
        """Return the tokens of outflows that still need their proof, even if they left the address book."""
        chain = evm_chain(self.chain_id)
        return {
            (row.address_id, row.token.lower()): NamedToken(chain, row.token, row.asset, row.decimals)
            for row in Outflow.objects.filter(self.select_rows(), lacks_proof=True)
        }

    def _get_assets(self, vault: Vault) -> dict[str, NamedToken]:
        """Return a vault's assets by their contracts. The network's coin contract stands for the coin."""
        if vault.pk not in self._assets:
            listed = list_balance_assets(policies.current_policy(vault).book, self.chain_id)
            assets = {asset.contract.lower(): asset for asset in listed}
            self._assets[vault.pk] = assets | {self.blocks[0].rules.coin_contract: assets[COIN]}
        return self._assets[vault.pk]

    def _columns(self, block: BlockContents, address: WatchedAddress, asset: NamedToken) -> dict[str, Any]:
        return {
            "address": address,
            "chain_id": self.chain_id,
            "token": asset.contract,
            "asset": asset.symbol,
            "decimals": asset.decimals,
            "block_number": block.header.number,
            "block_hash": block.header.hash,
        }
