"""The parameters that all parties in a room must agree on, and the protocol contexts built from them."""

from dataclasses import dataclass

from mpc.certificate import Statement
from mpc.encoding import tagged_hash
from mpc.errors import InvalidParameters
from mpc.session import IMPORT, KEYGEN, RESHARE, Dealer, Participant, SessionContext, pair_setup_for
from mpc.signing import SigningContext, SigningItem
from signers.rooms.errors import WRONG_ROSTER, CeremonyFailed
from wire.wallets.room import parse_party_id
from wire.wallets.room_session import session_digest


@dataclass(frozen=True)
class RoomSessionParams:
    """The parameters to which every message of a room session is bound (R2, R20).

    `domain` and `role` are those of the key. For the other fields, see `wire.wallets.room_session`.
    """

    domain: str
    role: str
    room_id: str
    roster: tuple[str, ...]
    binding: bytes = b""

    def digest(self, protocol: str) -> bytes:
        """Return the 32-byte hash of these parameters and `protocol` (see `wire.wallets.room_session`)."""
        return session_digest(protocol=protocol, **vars(self))

    def key_gen_context(
        self, threshold: int, curves: tuple[str, ...], *, allow_single: bool
    ) -> SessionContext:
        """Return the context for a key generation. Raises CeremonyFailed `invalid_parameters`."""
        return self._dealing_context(KEYGEN, threshold, curves, allow_single=allow_single)

    def reshare_context(self, source: Statement, threshold: int, *, allow_single: bool) -> SessionContext:
        """Return the context for a reshare of `source` to everybody in the room.

        The dealers are the t present holders with the lowest share indices. Raises CeremonyFailed.
        """
        holders = _share_indices(source)
        present = sorted(
            (holders[name], position) for position, name in enumerate(self.roster, 1) if name in holders
        )
        needed = source.context.threshold
        if len(present) < needed:
            raise CeremonyFailed(WRONG_ROSTER, f"at least {needed} holders of the key must be in the room")
        return self._dealing_context(
            RESHARE,
            threshold,
            source.context.curves,
            epoch=source.context.epoch + 1,
            previous_certificate_hash=source.certificate_hash(),
            dealers=tuple(Dealer(position, index) for index, position in present[:needed]),
            allow_single=allow_single,
        )

    def import_context(
        self, dealer: str, threshold: int, curves: tuple[str, ...], *, allow_single: bool
    ) -> SessionContext:
        """Return the context for an import in which the party `dealer` has the private keys.

        Raises CeremonyFailed.
        """
        dealers = (Dealer(self.roster.index(dealer) + 1, 0),)
        return self._dealing_context(IMPORT, threshold, curves, dealers=dealers, allow_single=allow_single)

    def holder_indices(self, statement: Statement) -> dict[str, int]:
        """Return the share index of each party in the room, by party ID.

        Raises CeremonyFailed `wrong_roster` unless the room has at least t holders and nobody else.
        """
        indices = _share_indices(statement)
        if not set(self.roster) <= set(indices):
            raise CeremonyFailed(WRONG_ROSTER, "a party in the room holds no share of this key's share set")
        if len(self.roster) < statement.context.threshold:
            raise CeremonyFailed(
                WRONG_ROSTER, f"at least {statement.context.threshold} holders of the key must be in the room"
            )
        return {name: indices[name] for name in self.roster}

    def signing_context(
        self, statement: Statement, protocol: str, items: tuple[SigningItem, ...]
    ) -> SigningContext:
        """Return the context for a session in which everybody in the room signs. Raises CeremonyFailed."""
        indices = sorted(self.holder_indices(statement).values())
        try:
            return SigningContext(
                domain=self.domain,
                protocol=protocol,
                digest=self.digest(protocol),
                attempt=1,
                certificate_hash=statement.certificate_hash(),
                signers=tuple(statement.context.participants[index - 1] for index in indices),
                items=items,
            )
        except InvalidParameters as error:
            raise CeremonyFailed(error.code, str(error)) from None

    def _dealing_context(
        self,
        protocol: str,
        threshold: int,
        curves: tuple[str, ...],
        *,
        epoch: int = 1,
        previous_certificate_hash: bytes = b"",
        dealers: tuple[Dealer, ...] = (),
        allow_single: bool,
    ) -> SessionContext:
        members = tuple(
            Participant(position, name, parse_party_id(name)[0])
            for position, name in enumerate(self.roster, start=1)
        )
        try:
            return SessionContext(
                domain=self.domain,
                protocol=protocol,
                digest=self.digest(protocol),
                attempt=1,
                role=self.role,
                epoch=epoch,
                manifest_hash=tagged_hash("quorate/room-roster/v1", *(name.encode() for name in self.roster)),
                previous_certificate_hash=previous_certificate_hash,
                threshold=threshold,
                participants=members,
                curves=curves,
                dealers=dealers,
                pair_setup=pair_setup_for(curves, len(members)),
                allow_single=allow_single,
            )
        except InvalidParameters as error:
            raise CeremonyFailed(error.code, str(error)) from None


def _share_indices(statement: Statement) -> dict[str, int]:
    """Return the share index of each holder of a share set, by party ID."""
    receivers = statement.context.participants[: statement.context.receivers]
    return {member.node_id: member.index for member in receivers}
