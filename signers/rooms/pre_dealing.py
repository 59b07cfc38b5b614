"""The round before a dealing, in which parties announce the key that they hold (R6) or will import."""

from collections.abc import Mapping

from mpc.certificate import Certificate, Statement
from mpc.errors import MPCError
from mpc.protocol import BROADCAST
from signers.rooms.errors import DISAGREEMENT, WRONG_ROSTER, CeremonyFailed
from signers.rooms.join_room import JoinedRoom
from signers.rooms.room_channel import RoomChannel
from wire.codec.fields import WireError
from wire.wallets.room import parse_party_id

_PROTOCOL = "introduction/1"


def open_introduction(room: JoinedRoom) -> RoomChannel:
    return room.open_channel(room.params.digest(_PROTOCOL), _PROTOCOL)


def exchange_certificates(room: JoinedRoom, certificate: bytes) -> dict[str, bytes]:
    """Broadcast this party's certificate, and return the certificates of the other parties by ID.

    A party without a share passes b"". The exchange uses round 0 of the room. Raises CeremonyFailed.
    """
    channel = open_introduction(room)
    announced = channel.exchange(0, channel.seal(0, {BROADCAST: certificate}))
    return {room.params.roster[position - 1]: body for position, body in announced.items()}


def verify_source_set(room: JoinedRoom, announced: Mapping[str, bytes], threshold: int) -> Statement:
    """Return the statement of the one share set that at least `threshold` of its holders announced.

    A new party's trust rests on the party IDs that its caller listed. This is enough, because t of those
    parties can sign with the key anyway. Raises CeremonyFailed.
    """
    certificates: dict[bytes, Certificate] = {}
    for party_id, encoded in announced.items():
        if not encoded:
            continue
        try:
            certificate = Certificate.parse(encoded)
            if certificate.hash() not in certificates:
                certificate.verify()
            members = {
                member.node_id: member.verify_key for member in certificate.statement.context.participants
            }
            if members.get(party_id) != parse_party_id(party_id)[0]:
                raise WireError("certificate", "belongs to a key of which this party holds no share")
        except (MPCError, WireError) as error:
            raise CeremonyFailed(
                "invalid_certificate", f"party {party_id} sent an invalid certificate: {error}", party_id
            ) from None
        certificates[certificate.hash()] = certificate
    if len(certificates) != 1:
        raise CeremonyFailed(
            DISAGREEMENT, "all holders in the room must present the same share set of the same key"
        )
    (certificate,) = certificates.values()
    context = certificate.statement.context
    if (context.domain, context.role) != (room.params.domain, room.params.role):
        raise CeremonyFailed("foreign_key", "the key belongs to another domain or scheme")
    if context.threshold != threshold or sum(map(bool, announced.values())) < threshold:
        raise CeremonyFailed(
            WRONG_ROSTER,
            f"the key's threshold is {context.threshold}: the request must name that threshold, and at least"
            " that many holders must be in the room",
        )
    return certificate.statement


def find_dealer(room: JoinedRoom, *, dealing: bool) -> str:
    """Return the ID of the only party that announces a key to import.

    `dealing` is true if this party has the key. Raises CeremonyFailed.
    """
    announced = exchange_certificates(room, b"dealer" if dealing else b"")
    dealers = [party_id for party_id, body in announced.items() if body]
    if dealing:
        dealers.append(room.connection.party.name)
    if len(dealers) != 1:
        raise CeremonyFailed(
            WRONG_ROSTER, f"exactly one party must provide the private key to import, but {len(dealers)} did"
        )
    return dealers[0]
