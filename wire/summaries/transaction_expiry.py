"""Notes on how long a Solana transaction stays valid, which matters because approvers take their time."""

from collections.abc import Iterator

from chains.decoders import registry, solana
from chains.schemes import ED25519, ED25519_COBO
from wire.intents.sign_batch import SignBatch

BLOCKHASH_EXPIRY_WARNING = (
    "The transaction uses a recent blockhash, which expires on Solana after about a minute, so it will"
    " probably expire before people have approved it. A durable nonce does not expire: it is a value that"
    " is stored in a Solana account, and a transaction uses it instead of the blockhash."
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
            yield (
                "The transaction uses a durable nonce, so it stays valid until it is broadcast or the nonce"
                f" in {nonce} changes."
            )
        else:
            yield BLOCKHASH_EXPIRY_WARNING
