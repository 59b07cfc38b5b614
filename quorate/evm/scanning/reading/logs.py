"""All Transfer events of a block. Logs that a provider has not indexed yet make the reading fail.

Every request names one block by its hash (EIP-234). It therefore fits any limit on ranges, and a provider
that lags or follows another fork cannot answer with an empty list in good faith. No request names addresses
or tokens, because only the complete logs can be compared with the block's bloom filter.
"""

from collections.abc import Callable, Iterable
from functools import lru_cache, partial
from typing import Any, NoReturn

from mpc.message_hash import hash_message
from quorate.evm.provider import RpcProvider, parse_hash, parse_quantity
from quorate.evm.scanning.reading.blocks import BlockContents, Movement
from quorate.evm.scanning.reading.receipt_root import encode_receipt
from quorate.evm.transfers.receipts import TRANSFER_TOPIC, Receipt, TransferEvent, parse_event, parse_receipt
from quorate.payments.errors import ProviderUnavailable, RateLimited

# Some clients of Polygon leave a system transaction out of a block's receipts, but serve its own receipt.
_MAX_SINGLE_RECEIPTS = 2
_BLOOM_BITS = 2048
# Chains that compute no bloom filter set all its bits, or none.
_FULL_BLOOM = (1 << _BLOOM_BITS) - 1
# A bloom filter with at most this many bits matches a contract by chance in one block of 500.
_SPARSE_BITS = _BLOOM_BITS // 8


def suggests_transfer(block: BlockContents, tokens: Iterable[str]) -> bool:
    """Return whether the block's bloom filter makes a Transfer event of one of these tokens likely."""
    bits, topic = block.bloom, _bloom_of(f"0x{TRANSFER_TOPIC.hex()}")
    return bits.bit_count() <= _SPARSE_BITS and any(not (_bloom_of(each) | topic) & ~bits for each in tokens)


class LogReader:
    """The reader of one block's logs and receipts. Its methods raise `ProviderUnavailable`."""

    def __init__(self, provider: RpcProvider, block: BlockContents) -> None:
        self._provider, self._block = provider, block
        self._saw_missing_logs = False

    def add_events(self) -> None:
        """Add the block's events, with its receipts if they come at no extra cost."""
        try:
            self._add_events()
        except (ProviderUnavailable, TypeError, ValueError) as error:
            if isinstance(error, ProviderUnavailable) and not self._saw_missing_logs:
                raise
            problem = f"it does not have all logs of block {self._block.header.number}"
            raise ProviderUnavailable(self._provider.chain_id, problem) from None

    def add_events_of(self, transaction_hashes: Iterable[str]) -> None:
        """Add the receipts and the events of only these transactions."""
        for each in transaction_hashes:
            self.add_receipt(each)
            self._block.inner += (_movement(each, event) for event in self._block.receipts[each].events)

    def add_receipt(self, transaction_hash: str) -> int:
        """Add one receipt, and return the bloom filter of its logs."""
        parse = partial(self._parse_receipt, transaction_hash)
        receipt, bloom = self._provider.read_large(parse, "eth_getTransactionReceipt", transaction_hash)
        self._block.receipts[transaction_hash] = receipt
        return bloom

    def _add_events(self) -> None:
        block = self._block
        if not block.transactions:
            self._require_all(0, block.bloom)
            return
        if listed := self._try(self._parse_receipts, "eth_getBlockReceipts", block.header.hash):
            block.receipts, bloom = listed
            missing = [each for each in block.fields if each not in block.receipts]
            self._require_all(bloom | _union(map(self.add_receipt, missing)), block.bloom)
        elif self._saw_missing_logs:
            # A list of logs shows less of what it lacks than receipts do, so it is no way out.
            raise ValueError
        elif (
            events := self._try(self._parse_logs, "eth_getLogs", {"blockHash": block.header.hash})
        ) is not None and self._reaches_end(events):
            block.inner += events
            return
        else:
            # Single receipts fit any limit on results.
            blooms = (self.add_receipt(each.transaction_hash) for each in block.transactions)
            self._require_all(_union(blooms), block.bloom)
        for receipt in block.receipts.values():
            block.inner += (_movement(receipt.transaction_hash, event) for event in receipt.events)

    def _reaches_end(self, events: list[Movement]) -> bool:
        """Return whether the list has all events of the last transaction that has any.

        A provider may cut off a list without an error, and earlier logs may explain the whole bloom filter.
        """
        for transaction in reversed(self._block.transactions):
            transaction_hash = transaction.transaction_hash
            self.add_receipt(transaction_hash)
            if expected := self._block.receipts[transaction_hash].events:
                return len(expected) == sum(each.transaction_hash == transaction_hash for each in events)
        return True

    def _try[T](self, parse: Callable[[Any], T], method: str, parameter: Any) -> T | None:
        try:
            return self._provider.read_if_offered(parse, method, parameter)
        except RateLimited:
            raise
        except ProviderUnavailable:
            return None

    def _parse_receipts(self, results: Any) -> tuple[dict[str, Receipt], int]:
        parsed = [self._parse_receipt(parse_hash(each["transactionHash"]), each) for each in results or ()]
        receipts = {receipt.transaction_hash: receipt for receipt, _ in parsed}
        missing, bloom = self._block.fields.keys() - receipts.keys(), _union(bloom for _, bloom in parsed)
        if results is None or len(missing) > _MAX_SINGLE_RECEIPTS:
            self._refuse()
        if not missing:
            self._require_all(bloom, self._block.bloom)
        return receipts, bloom

    def _parse_receipt(self, transaction_hash: str, result: Any) -> tuple[Receipt, int]:
        logs = _without_repeats(result.get("logs") or ()) if result else []
        receipt = parse_receipt(transaction_hash, result and result | {"logs": logs})
        if receipt is None or receipt.block_hash != self._block.header.hash:
            self._refuse()
        bloom = self._compute_bloom(logs)
        if self._block.rules.has_receipt_blooms:
            self._require_all(bloom, int(result.get("logsBloom") or "0", 16))
        if self._block.rules.has_receipt_root:
            self._block.encoded_receipts[receipt] = encode_receipt(result, logs, bloom)
        return receipt, bloom

    def _parse_logs(self, logs: Any) -> list[Movement]:
        # A gap in the indexes is a missing log, and a repeated log would be a second deposit.
        for index, log in enumerate(logs):
            if (parse_quantity(log["logIndex"]), parse_hash(log["blockHash"])) != (
                index,
                self._block.header.hash,
            ):
                self._refuse()
        self._require_all(self._compute_bloom(logs), self._block.bloom)
        return [
            _movement(parse_hash(log["transactionHash"]), event)
            for log in logs
            if (event := parse_event(log))
        ]

    def _compute_bloom(self, logs: Iterable[Any]) -> int:
        if any(log.get("removed") for log in logs):
            self._refuse()
        return _union(_bloom_of(item) for log in logs for item in (log["address"], *log["topics"]))

    def _require_all(self, computed: int, stated: int) -> None:
        """Raise ValueError if the stated bloom filter has a bit that none of the logs explains."""
        if stated != _FULL_BLOOM and stated & ~computed:
            self._refuse()

    def _refuse(self) -> NoReturn:
        self._saw_missing_logs = True
        raise ValueError


def _without_repeats(logs: Iterable[Any]) -> list[Any]:
    """Return a receipt's logs, without those that repeat both the index and the content of another."""
    keyed = {
        (log.get("logIndex") or position, log["address"], *log["topics"], log.get("data")): log
        for position, log in enumerate(logs)
    }
    return list(keyed.values())


def _movement(transaction_hash: str, event: TransferEvent) -> Movement:
    return Movement(transaction_hash, event.token, event.sender, event.recipient, event.amount)


def _union(blooms: Iterable[int]) -> int:
    result = 0
    for bloom in blooms:
        result |= bloom
    return result


@lru_cache(maxsize=4096)
def _bloom_of(item: str) -> int:
    """Return the three bits of an address or a topic (Yellow Paper, section 4.4.1)."""
    digest = hash_message("keccak256", bytes.fromhex(item[2:]))
    return _union(1 << int.from_bytes(digest[start : start + 2]) % _BLOOM_BITS for start in (0, 2, 4))
