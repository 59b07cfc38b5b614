"""The proof that completes an Erase: the Main group could still use the key when it approved (R16)."""

from mpc import key_proof
from wire.intents.intent import Intent

# How long after the request's expiry a node accepts the proof, so that a node that was offline can catch up.
# Without a limit, a coordinator could keep an Erase until the Main group is lost, and then destroy the
# Recovery group.
PROOF_LIFETIME_MS = 30 * 24 * 3600 * 1000


def is_proved(intent: Intent, proof: bytes) -> bool:
    """Return whether the proof is valid for this intent and for every root key that the intent names."""
    return key_proof.is_valid(intent.digest(), ((key.curve, key.root_key) for key in intent.expected), proof)


def valid_until(intent: Intent) -> int:
    """Return the time from which nodes refuse the proof, in Unix milliseconds."""
    return intent.expires + PROOF_LIFETIME_MS
