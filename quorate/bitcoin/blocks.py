"""The parser of raw blocks, with the checks that need no other coins: work, link and Merkle root.

Scripts and signatures are not verified, so the provider is trusted for which chain is valid and best.
"""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

from chains.bitcoin.script import p2wpkh
from chains.bitcoin.serialization import BitcoinReader
from chains.bitcoin.transaction import TxOutput, read_witness
from chains.decoders.effects import DecodeError
from mpc.message_hash import hash_message


class Consensus(NamedTuple):
    """The rules for a network's headers, from Bitcoin Core's chainparams.cpp."""

    genesis: str
    easiest_bits: int
    # Otherwise any block may fall back to the easiest target.
    keeps_target: bool


CONSENSUS = {
    "btc": Consensus("000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f", 0x1D00FFFF, True),
    "btc-testnet4": Consensus(
        "00000000da84f2bafbbc53dee25a72ae507ff4914b867c565be350b0da8bf043", 0x1D00FFFF, False
    ),
    "btc-signet": Consensus(
        "00000008819873e925422c1ff0f99f7cc9bbb232af63a077a480a3633bee1ef6", 0x1E0377AE, True
    ),
    "btc-regtest": Consensus(
        "0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206", 0x207FFFFF, False
    ),
}
_HEADER_SIZE, _RETARGET_INTERVAL, _MAX_RETARGET = 80, 2016, 4
_NO_OUTPOINT = f"{bytes(32).hex()}:{2**32 - 1}"


class InvalidBlock(ValueError):
    """A block fails a check. The message completes the sentence "block N ..."."""


@dataclass(frozen=True)
class Header:
    """A block header in its 80 bytes."""

    raw: bytes

    @property
    def hash(self) -> str:
        return hash_message("sha256d", self.raw)[::-1].hex()

    @property
    def parent_hash(self) -> str:
        return self.raw[4:36][::-1].hex()

    @property
    def time(self) -> datetime:
        return datetime.fromtimestamp(int.from_bytes(self.raw[68:72], "little"), UTC)

    @property
    def target(self) -> int:
        return _expand_target(int.from_bytes(self.raw[72:76], "little"))

    @property
    def work(self) -> int:
        """Return the expected number of hashes for the target, like Bitcoin Core's GetBlockProof."""
        return 2**256 // (self.target + 1)

    def check(self, rules: Consensus, number: int, parent: Header | None) -> None:
        """Raise `InvalidBlock` unless the header has its proof of work and follows `parent`."""
        easiest = _expand_target(rules.easiest_bits)
        if parent and self.parent_hash != parent.hash:
            raise InvalidBlock("does not follow the block before it")
        if parent and rules.keeps_target:
            easiest = min(easiest, parent.target * (1 if number % _RETARGET_INTERVAL else _MAX_RETARGET))
        if not int(self.hash, 16) <= self.target <= easiest:
            raise InvalidBlock("lacks its proof of work")


class BlockTransaction(NamedTuple):
    """A transaction with the outpoints that it spends. `stripped` is `raw` without the witnesses."""

    hash: str
    inputs: list[str]
    outputs: list[TxOutput]
    raw: bytes
    stripped: bytes
    witnesses: list[tuple[bytes, ...]]

    def list_senders(self) -> set[bytes]:
        """Return the scripts of the P2WPKH inputs, according to witnesses that no Merkle root covers."""
        return {p2wpkh(each[1]) for each in self.witnesses if len(each) == 2}


class Block(NamedTuple):
    number: int
    header: Header
    transactions: list[BlockTransaction]


def format_outpoint(txid: bytes, position: int) -> str:
    return f"{txid[::-1].hex()}:{position}"


def parse_block(number: int, data: bytes) -> Block:
    """Parse a block, and prove that it has exactly its header's transactions. Raises `InvalidBlock`."""
    reader = BitcoinReader(data)
    try:
        header = Header(reader.take(_HEADER_SIZE))
        transactions = [_read_transaction(reader, data) for _ in range(reader.read_compact_size())]
    except DecodeError:
        raise InvalidBlock("is malformed") from None
    level = [bytes.fromhex(each.hash)[::-1] for each in transactions]
    # Repeated transactions give the same root (CVE-2012-2459). So do inner nodes of the tree that pose as
    # transactions of 64 bytes, but nobody can make one of those a coinbase.
    if (
        reader.remaining
        or not level
        or len(set(level)) < len(level)
        or transactions[0].inputs != [_NO_OUTPOINT]
    ):
        raise InvalidBlock("is malformed")
    while len(level) > 1:
        pairs = zip(level[::2], [*level[1::2], level[-1]], strict=False)
        level = [hash_message("sha256d", left + right) for left, right in pairs]
    if level[0] != header.raw[36:68]:
        raise InvalidBlock("does not match its Merkle root")
    return Block(number, header, transactions)


def _read_transaction(reader: BitcoinReader, data: bytes) -> BlockTransaction:
    """Read the next transaction of `data`. Unlike `BitcoinTransaction.parse`, this encodes nothing again."""
    start = len(data) - reader.remaining
    has_witnesses = data.startswith(b"\0\1", start + 4)
    prefix, inputs = reader.take(6 if has_witnesses else 4), []
    for _ in range(reader.read_compact_size()):
        inputs.append(format_outpoint(reader.take(32), reader.read_uint(4)))
        reader.take(reader.read_compact_size() + 4)
    outputs = [TxOutput.read(reader) for _ in range(reader.read_compact_size())]
    body = data[start + len(prefix) : len(data) - reader.remaining]
    witnesses = [read_witness(reader) for _ in inputs if has_witnesses]
    if has_witnesses and not any(witnesses):
        raise DecodeError("the witnesses are missing")
    stripped = prefix[:4] + body + reader.take(4)
    raw = data[start : len(data) - reader.remaining]
    return BlockTransaction(
        hash_message("sha256d", stripped)[::-1].hex(), inputs, outputs, raw, stripped, witnesses
    )


def _expand_target(bits: int) -> int:
    return (bits & 0x7FFFFF) << 8 * (bits >> 24) >> 24
