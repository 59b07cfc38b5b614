"""A miner for anvil that produces blocks at an interval, and reorganises the chain."""

import threading
from collections import Counter
from contextlib import contextmanager, suppress
from random import Random

from tests.live.geth.node import GethChain

BLOCK_S = 0.5
# Reorgs are always shallower than the confirmation depth, because no software can survive deeper ones.
CONFIRMATIONS, MAX_REORG = 4, 3
_REORG_RATE = 0.01
_REVERTING_CODE = "0x60006000fd"


class Miner:
    """The only producer of blocks while `running`. Hold `lock` to see the chain between two changes."""

    def __init__(self, chain, seed: str, counts: Counter) -> None:
        self.chain, self.lock = chain, threading.RLock()
        self._random, self._counts = Random(f"{seed}:miner"), counts
        self._stops, self._reverting = set(), []
        self._is_paused = False
        self.is_anvil = not isinstance(chain, GethChain)

    @contextmanager
    def running(self):
        self.chain.ask("evm_setAutomine", False)
        # The blocks that funded the accounts must be out of a reorg's reach.
        self.chain.ask("anvil_mine", hex(CONFIRMATIONS))
        ended = threading.Event()
        thread = threading.Thread(target=self._mine_until, args=(ended,))
        thread.start()
        try:
            yield self
        finally:
            ended.set()
            thread.join()

    @contextmanager
    def paused(self):
        with self.lock:
            self._is_paused = True
        try:
            yield
        finally:
            self._is_paused = False

    @contextmanager
    def stopping_at(self, recipient: str):
        """Mine nothing on top of a block that pays `recipient`, so that a reorg can still remove it."""
        with self.lock:
            self._stops.add(recipient[2:])
        try:
            yield
        finally:
            with self.lock:
                self._stops.remove(recipient[2:])

    def make_reverting(self, address: str) -> None:
        """Turn an address into a contract that refuses every payment."""
        with self.lock:
            self._reverting.append(address)
            self.chain.ask("anvil_setCode", address, _REVERTING_CODE)

    def offer(self, raw: str) -> None:
        """Put a transaction into the mempool, unless another transaction has beaten it to its nonce."""
        with self.lock, suppress(AssertionError):
            self.chain.ask("eth_sendRawTransaction", raw)

    def reorg(self) -> None:
        """Replace the newest blocks with more empty ones. Their transactions are lost half of the time."""
        ask = self.chain.ask
        with self.lock:
            depth, head = self._random.randint(1, MAX_REORG), int(ask("eth_blockNumber"), 16)
            orphans = [
                ask("eth_getRawTransactionByHash", each)
                for number in range(head - depth + 1, head + 1)
                for each in ask("eth_getBlockByNumber", hex(number), False)["transactions"]
            ]
            ask("anvil_rollback", depth)
            # anvil would keep the waiting transactions as if the orphaned nonces were still used.
            ask("anvil_dropAllTransactions")
            for address in self._reverting:
                ask("anvil_setCode", address, _REVERTING_CODE)
            # With another miner, even an empty block differs from the block that it replaces.
            ask("anvil_setCoinbase", f"0x{self._random.randbytes(20).hex()}")
            ask("anvil_mine", hex(depth + 1))
            if self._random.random() < 0.5:
                for raw in orphans:
                    self.offer(raw)
            self._counts["reorg that removed transactions"] += bool(orphans)

    def _mine_until(self, ended: threading.Event) -> None:
        while not ended.wait(BLOCK_S):
            with self.lock:
                if self._is_paused or self._is_at_stop():
                    continue
                if self._random.random() < _REORG_RATE:
                    self.reorg()
                else:
                    self.chain.ask("evm_mine")

    def _is_at_stop(self) -> bool:
        transactions = self.chain.ask("eth_getBlockByNumber", "latest", True)["transactions"]
        return any(stop in each["to"] + each["input"] for each in transactions for stop in self._stops)
