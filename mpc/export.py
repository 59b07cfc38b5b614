"""Key export: holders encrypt their shares to one recipient, who alone reconstructs the private keys.

Each of t holders sends one message and gets no response, because the share set's statement contains
everything that the recipient must check. A relay sees only ciphertexts for a key that the holders approved.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from mpc.certificate import Statement
from mpc.curves import SCALAR_SIZE
from mpc.encoding import encode_fields, parse_record
from mpc.errors import DecryptionFailed, EncodingError, FaultyParticipant, InvalidParameters, WrongState
from mpc.keyshare import KeyShare
from mpc.protocol import BROADCAST, Outgoing
from mpc.reconstruct import reconstruct
from mpc.sealing import KEY_SIZE, seal, unseal
from mpc.signing import SigningContext, SigningStep
from mpc.xprv import ExtendedPrivateKey
from mpc.xpub import ExtendedPublicKey


@dataclass(frozen=True)
class ExportContext:
    """The parameters of an export that the holders approved.

    `domain` is the authority domain (R2). `digest` is the intent's digest, `certificate_hash` identifies the
    share set, and `recipient` is an X25519 public key; each has 32 bytes. `curves` names the curves whose
    keys are exported, in the share set's order.
    """

    domain: str
    digest: bytes
    certificate_hash: bytes
    recipient: bytes
    curves: tuple[str, ...]

    @classmethod
    def of(cls, session: SigningContext, curves: tuple[str, ...]) -> ExportContext:
        """Build the export context from a signing context whose only item is the recipient's public key."""
        recipient = session.items[0].message
        return cls(session.domain, session.digest, session.certificate_hash, recipient, curves)

    def check_set(self, statement: Statement) -> None:
        """Check that `statement` describes the share set that is exported. Raises `InvalidParameters`."""
        if (self.certificate_hash, self.domain) != (statement.certificate_hash(), statement.context.domain):
            raise InvalidParameters("certificate_hash", "belongs to a different share set")
        if not self.curves or self.curves != tuple(
            name for name in statement.context.curves if name in self.curves
        ):
            raise InvalidParameters(
                "curves", "must be one or more of the share set's curves, in the same order"
            )

    def sealing_context(self, index: int) -> bytes:
        """Return the associated data to which the encrypted shares of holder `index` are bound."""
        curves = (name.encode() for name in self.curves)
        return encode_fields(
            "quorate/export/v1",
            self.domain.encode(),
            self.digest,
            self.certificate_hash,
            index.to_bytes(2, "big"),
            *curves,
        )


@dataclass
class Exporting:
    """One holder's state machine for an export (see `mpc.signing.SigningMachine`). Create it with `start`."""

    context: SigningContext
    index: int
    round: int = 0

    @classmethod
    def start(
        cls, context: SigningContext, index: int, share: KeyShare, random: Callable[[int], bytes]
    ) -> tuple[Exporting, SigningStep]:
        """Return the machine and a step with all shares encrypted to the recipient. Raises
        `InvalidParameters`.
        """
        context.check_set(share.statement)
        if index != share.index or index not in context.indices:
            raise InvalidParameters(
                "index", "must be the index of the share, and must belong to a participant"
            )
        export = ExportContext.of(context, share.statement.context.curves)
        body = seal_shares(export, share, random(KEY_SIZE))
        return cls(context, index), SigningStep(outgoing=(Outgoing(0, BROADCAST, body),))

    @property
    def finished(self) -> bool:
        return self.round > 0

    def receive(self, bodies: Mapping[int, bytes]) -> SigningStep:
        """Finish the session. The other holders' messages are ignored, since only the recipient can read
        them.
        """
        if self.finished or set(bodies) != set(self.context.others(self.index)):
            raise WrongState(
                "the session has already finished, or there is not exactly one message from each other"
                " participant"
            )
        self.round = 1
        return SigningStep()


def seal_shares(context: ExportContext, share: KeyShare, ephemeral: bytes) -> bytes:
    """Encrypt this holder's shares to the recipient and return the message.

    `ephemeral` is 32 random bytes that serve as the X25519 private key of this message only. Raises
    `InvalidParameters`, or `InvalidPoint` if the recipient's key has small order.
    """
    context.check_set(share.statement)
    plaintext = b"".join(share.secret_share(name) for name in context.curves)
    return seal(plaintext, context.recipient, context.sealing_context(share.index), ephemeral)


def open_export(
    context: ExportContext, statement: Statement, private_key: bytes, sealed: Mapping[int, bytes]
) -> tuple[ExtendedPrivateKey, ...]:
    """Decrypt the holders' shares and reconstruct the root private key of each exported curve.

    `private_key` is the recipient's key. `sealed` holds at least t messages, by holder index. Keys are
    returned only if every share matches its certified public share and every key matches its public key.
    Raises `FaultyParticipant` with the code "bad_share", `InvalidParameters` or `InvalidCertificate`.
    """
    context.check_set(statement)
    shares = {
        index: _decrypt_shares(context, index, private_key, message) for index, message in sealed.items()
    }
    keys = []
    for at, name in enumerate(context.curves):
        secret = reconstruct(
            statement, name, {index: holder_shares[at] for index, holder_shares in shares.items()}
        )
        result = statement.result(name)
        keys.append(ExtendedPrivateKey(ExtendedPublicKey(name, result.root_key, result.chain_code), secret))
    return tuple(keys)


def _decrypt_shares(
    context: ExportContext, index: int, private_key: bytes, message: bytes
) -> tuple[bytes, ...]:
    count = len(context.curves)
    try:
        plaintext = unseal(message, private_key, context.sealing_context(index))
        return parse_record(plaintext, count * SCALAR_SIZE, lambda reader: reader.vector(count, SCALAR_SIZE))
    except DecryptionFailed, EncodingError:
        raise FaultyParticipant(
            index, "bad_share", "the share cannot be decrypted with the recipient's key"
        ) from None
