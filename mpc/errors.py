"""The exceptions of the MPC protocols, and the blame that they assign.

The levels of blame follow ChillDKG: a participant that is proved faulty; a participant or the coordinator, if
the fault is one of theirs; or nobody who can be identified. Every exception has a stable `code`, and no
message ever contains a secret.
"""

# The error code for a participant that has seen different messages than the others.
ECHO_MISMATCH = "echo_mismatch"


class MPCError(Exception):
    """The base class of this package's exceptions. `code` is stable and suits a database or an API."""

    code = "mpc_error"


class _FieldError(MPCError):
    def __init__(self, field: str, detail: str) -> None:
        super().__init__(f"{field}: {detail}")
        self.field = field
        self.detail = detail


class InvalidParameters(_FieldError):
    """The caller passed an invalid argument, which `field` names."""

    code = "invalid_parameters"


class EncodingError(_FieldError):
    """The bytes are not the canonical encoding of a record. `field` names the invalid part."""

    code = "bad_encoding"


class InvalidPoint(EncodingError):
    """The bytes do not canonically encode an element of the prime-order group other than the identity."""

    code = "invalid_point"


class InvalidScalar(EncodingError):
    """The bytes do not canonically encode an integer in [1, order - 1]. The value is never included."""

    code = "invalid_scalar"


class PointAtInfinity(MPCError):
    """A sum of points is the identity, which in an honest run has a probability of about 2^-252."""

    code = "point_at_infinity"


class DecryptionFailed(MPCError):
    """An encrypted message does not authenticate under this key and context."""

    code = "decryption_failed"


class RefreshNeeded(MPCError):
    """The share set lacks the pairwise setup for threshold ECDSA. A Refresh creates a set that has it."""

    code = "refresh_needed"


class InvalidCertificate(_FieldError):
    """A certificate, statement or key share is inconsistent or lacks a valid signature."""

    code = "invalid_certificate"


class WrongState(MPCError):
    """The machine's round does not allow this method, or the stored state belongs to another session."""

    code = "wrong_state"


class ProtocolAbort(MPCError):
    """The protocol run must abort. `index` is the faulty or suspected participant, or 0 if there is none."""

    def __init__(self, index: int, code: str, detail: str) -> None:
        super().__init__(f"participant {index}: {code}: {detail}" if index else f"{code}: {detail}")
        self.index = index
        self.code = code
        self.detail = detail


class FaultyParticipant(ProtocolAbort):
    """Participant `index` violated the protocol, as its own signed messages prove."""


class MalformedMessage(FaultyParticipant):
    """Participant `index` signed a message that cannot be parsed. `field` names the invalid part."""

    def __init__(self, index: int, field: str, detail: str) -> None:
        super().__init__(index, "malformed_message", f"{field}: {detail}")
        self.field = field


class BannedParticipant(FaultyParticipant):
    """Participant `index` failed a consistency check of an oblivious transfer or of a product.

    Each such failure can leak one bit of a secret that later sessions reuse. So these two holders must not
    sign together until a new epoch gives them new base transfers (R31).
    """


class TwoAnnouncements(FaultyParticipant):
    """Participant `index` equivocated by sending different announcements to two signers.

    `signed` holds both announcements with their signatures, which proves the fault to anyone
    (`mpc.ecdsa_messages`).
    """

    def __init__(self, index: int, signed: tuple[bytes, bytes]) -> None:
        super().__init__(
            index, "two_announcements", "the participant announced different nonces to different signers"
        )
        self.signed = signed


class FaultyParticipantOrCoordinator(ProtocolAbort):
    """Participant `index` equivocated, or the coordinator showed it different messages.

    Comparing both signed copies of the messages decides which is the case.
    """


class UnknownFault(ProtocolAbort):
    """The result is unusable, and no single participant can be blamed."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(0, code, detail)
