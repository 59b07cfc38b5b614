"""Notes on how long a Solana transaction stays valid, which matters because approvers take their time."""

from collections.abc import Iterator

from chains.decoders import registry, solana
from chains.schemes import ED25519, ED25519_COBO
from wire.sign_batch import SignBatch

BLOCKHASH_EXPIRY_WARNING = (
    "It names a recent blockhash, which Solana forgets after about a minute: it will have lapsed by the time"
    " people have decided. A durable nonce does not lapse: it is a value that an account on Solana keeps for"
    " this, and a transaction names it in place of the blockhash."
)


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
            yield f"It has a durable nonce: it stays good until it is sent, or the nonce of {nonce} changes."
        else:
            yield BLOCKHASH_EXPIRY_WARNING
