"""Notes and rows on when a transaction is valid, which matters because approvers take their time."""

from collections.abc import Iterator

from chains.bitcoin.psbt import LOCK_TIME_THRESHOLD
from chains.bitcoin.spend import BitcoinSpend
from chains.bitcoin.transaction import SEQUENCE_FINAL, BitcoinTransaction
from chains.decoders import registry, solana
from chains.decoders.tron import TronTransaction
from chains.schemes import ED25519, ED25519_COBO
from wire.intents.payloads import DecodedPayload
from wire.intents.sign_batch import SignBatch
from wire.summaries.effects import format_time
from wire.summaries.facts import Fact

BLOCKHASH_EXPIRY_WARNING = (
    "The transaction uses a recent blockhash, which expires on Solana after about a minute, so it will"
    " probably expire before people have approved it. A durable nonce does not expire: it is a value that"
    " is stored in a Solana account, and a transaction uses it instead of the blockhash."
)
# The parts of a sequence number (BIP 68): no lock, a lock in units of 512 seconds, and the lock's length.
_NO_LOCK, _IS_TIME, _LENGTH = 1 << 31, 1 << 22, 0xFFFF


def expiry_notes(batch: SignBatch) -> Iterator[str]:
    """Yield notes for requesters and approvers on when the batch's transactions expire, each once."""
    if batch.scheme not in (ED25519, ED25519_COBO):
        return
    messages = [each.message for each in batch.items] or [each.data for each in batch.payloads]
    transactions = (registry.parse_transaction(batch.scheme, batch.hash, each) for each in messages)
    nonces = dict.fromkeys(
        each.durable_nonce for each in transactions if isinstance(each, solana.SolanaMessage)
    )
    for nonce in nonces:
        if nonce:
            yield (
                "The transaction uses a durable nonce, so it stays valid until it is broadcast or the nonce"
                f" in {nonce} changes."
            )
        else:
            yield BLOCKHASH_EXPIRY_WARNING


def validity_facts(batch: SignBatch, payload: DecodedPayload, requested_at: int) -> Iterator[Fact]:
    """Yield the rows of Bitcoin's locks and of Tron's expiry. `requested_at` is in Unix milliseconds."""
    if isinstance(payload, BitcoinSpend):
        yield from _lock_facts(payload.psbt.transaction, requested_at)
    elif batch.hash == "sha256" and isinstance(
        parsed := registry.parse_transaction(batch.scheme, batch.hash, payload.data), TronTransaction
    ):
        warning = "The transaction has expired" * (parsed.expires <= requested_at)
        yield Fact("Submit by", format_time(parsed.expires // 1000), warning=warning)


def _lock_facts(transaction: BitcoinTransaction, requested_at: int) -> Iterator[Fact]:
    sequences, lock = [each.sequence for each in transaction.inputs], transaction.lock_time
    if lock and min(sequences) < SEQUENCE_FINAL:
        # Most wallets set the current height, which a node does not know, so a height gets no warning.
        value = f"Block {lock:,}" if lock < LOCK_TIME_THRESHOLD else format_time(lock)
        warning = "The transaction cannot be mined before then" * (1000 * lock > requested_at)
        yield Fact("Locked until", value, warning=warning)
    for index, sequence in enumerate(sequences if transaction.version >= 2 else ()):
        if (length := sequence & _LENGTH) and not sequence & _NO_LOCK:
            wait = (
                f"{512 * length:,} seconds"
                if sequence & _IS_TIME
                else f"{length:,} block{'s' * (length > 1)}"
            )
            yield Fact("Locked until", f"{wait} after the coin of input {index} was mined")
