"""The body of an ABORT envelope, which states why a participant left a ceremony."""

from dataclasses import dataclass
from typing import Annotated

from mpc.ecdsa_messages import SIGNED_SIZE
from wire.codec.record import Codec, Record, integer, text
from wire.holders.manifest import MAX_PARTICIPANTS

_PROOF = Codec(
    lambda fields, name: fields.hex_list(name, SIGNED_SIZE, max_length=2),
    lambda proof: [each.hex() for each in proof],
    sparse=True,
)


@dataclass(frozen=True)
class Abort(Record):
    """A participant's reason for leaving a ceremony.

    `code` is a stable error code, and `message` is text for people that contains no secrets. `blamed` is the
    index of the participant at fault, or 0. `proof` is empty, or holds two different announcements that the
    blamed participant signed in one session (`mpc.ecdsa_messages`).

    Without a proof, the blame is only the sender's claim. The coordinator uses it to choose the participants
    of a retry (R21).
    """

    NAME, VERSION, MAX_BYTES = "abort", 1, 4096

    code: Annotated[str, text(max_length=64)]
    message: Annotated[str, text(max_length=500, empty=True)]
    blamed: Annotated[int, integer(high=MAX_PARTICIPANTS)] = 0
    # Release 0.1 does not know this field, and runs no signing protocol that produces such a proof.
    proof: Annotated[tuple[bytes, ...], _PROOF] = ()
