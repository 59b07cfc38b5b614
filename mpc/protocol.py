"""The state machine interface of the dealing protocols, which is all that their runner needs to know.

A protocol is a state machine without I/O. The runner starts it and sends the messages of each `Step`. It
collects the bodies of all other participants for `machine.round` and passes them to `receive`. Before it
sends anything, it stores `machine.to_bytes()`, the outgoing bodies and the pending share in one transaction
(R23).

The runner also authenticates senders. A body reaches the machine only after its envelope's signature has been
verified against the manifest, which makes blame provable (R22).
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from mpc.certificate import Certificate
from mpc.keyshare import KeyShare
from mpc.pairs import PendingPairs
from mpc.session import Participant, SessionContext, Sign

__all__ = ["BROADCAST", "Machine", "Outgoing", "Participant", "SessionContext", "Sign", "Step"]

BROADCAST = 0


@dataclass(frozen=True)
class Outgoing:
    """A message to send in `round`. `to` is a participant's index or `BROADCAST` (0). `body` is opaque."""

    round: int
    to: int
    body: bytes


@dataclass(frozen=True)
class Step:
    """The output of a dealing machine for one round.

    The runner must send `outgoing`. Before it does, it must durably store the `pending` share and its ECDSA
    `pairs`, whether or not the pairs are finished (R25). A `certificate` means that the run has succeeded.
    It comes with the participants' unverified share `proofs`, which are empty unless they were asked for.
    """

    outgoing: tuple[Outgoing, ...] = ()
    pending: KeyShare | None = None
    pairs: PendingPairs | None = None
    certificate: Certificate | None = None
    proofs: tuple[bytes, ...] = ()


class Machine(Protocol):
    """The state machine of a running dealing protocol."""

    @property
    def round(self) -> int:
        """Return the round whose messages the machine is waiting for."""

    @property
    def finished(self) -> bool:
        """Return whether a step has delivered the certificate."""

    @property
    def notes(self) -> Mapping[int, bytes]:
        """Return each participant's round 0 notes by index. Empty until round 0 has been received."""

    def receive(self, bodies: Mapping[int, bytes]) -> Step:
        """Process all other participants' bodies for `round`, by index, and advance exactly one round.

        Raises `ProtocolAbort`, `WrongState` or `InvalidParameters` without advancing. The caller must then
        abort the session.
        """

    def to_bytes(self) -> bytes:
        """Serialize the whole state, including secrets, which the caller must encrypt."""
