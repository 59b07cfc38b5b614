"""Backups of a single key share, which a user can export from the node and import again.

One share alone cannot sign. A backup never contains the pairwise ECDSA setup with the other parties (R30), so
a restored share signs with ECDSA only after a refresh.
"""

from mpc.certificate import MAX_CERTIFICATE_BYTES, Certificate
from mpc.encoding import Reader, Writer, parse_record, tagged_hash
from mpc.errors import EncodingError, MPCError
from mpc.keyshare import MAX_KEY_SHARE_BYTES, KeyShare
from signers.errors import NodeError
from signers.rooms.key_store import READY, RoomKey
from signers.rooms.party import SECRET_SIZE, RoomParty
from signers.store.engine.encryption import AssociatedData, DataKey
from signers.vertex_api.access_copy import DOMAIN
from signers.vertex_api.errors import bad_params
from signers.vertex_api.schemes import VertexScheme
from signers.vertex_api.service import VertexService

_MAX_BACKUP_BYTES = MAX_KEY_SHARE_BYTES + MAX_CERTIFICATE_BYTES + SECRET_SIZE + 64


def create_share_backup(service: VertexService, key: RoomKey, *, encrypted: bool) -> bytes:
    """Serialize a key share. The result is a secret. Raises NodeError no_share.

    Only its owner can restore an encrypted backup, and only on this node.
    """
    share = service.keys.load_share(key)
    writer = (
        Writer().u8(1, "version").u8(key.exported).fixed(service.keys.load_party(key).secret, SECRET_SIZE)
    )
    writer.variable(share.encode(), MAX_KEY_SHARE_BYTES)
    backup = writer.variable(key.certificate, MAX_CERTIFICATE_BYTES).done()
    return _backup_key(service).seal(_associated_data(service, key.owner), backup) if encrypted else backup


def restore_share_backup(
    service: VertexService, owner: str, scheme: VertexScheme, backup: bytes, *, encrypted: bool
) -> RoomKey:
    """Store the share in a backup as a new key.

    Raises VertexError bad_request_params unless the backup holds a valid share for this scheme.
    """

    def parse(reader: Reader) -> tuple[int, RoomParty, KeyShare, Certificate]:
        if reader.u8("version") != 1:
            raise EncodingError("version", "is not supported")
        exported, party = reader.u8("exported"), RoomParty(reader.fixed(SECRET_SIZE, "party"))
        share = KeyShare.parse(reader.variable(MAX_KEY_SHARE_BYTES, "share"))
        encoded = reader.variable(MAX_CERTIFICATE_BYTES, "certificate")
        return exported, party, share, Certificate.parse(encoded)

    try:
        plaintext = _decrypt(service, owner, backup) if encrypted else backup
        exported, party, share, certificate = parse_record(plaintext, _MAX_BACKUP_BYTES, parse)
        certificate.verify()
    except MPCError, NodeError:
        raise bad_params("key_share", "is not a share backup that this node can read") from None
    context = certificate.statement.context
    if (
        certificate.statement != share.statement
        or (context.domain, context.role) != (DOMAIN, scheme.name)
        or context.participants[share.index - 1].node_id != party.name
    ):
        raise bad_params("key_share", f"is not a share of a key for {scheme.name}")
    keys = service.keys
    key = keys.create(scheme.name, owner, service.store.now(), party=party)
    sealed = keys.seal(key, "share", share.encode())
    try:
        return keys.update(
            key, state=READY, exported=exported, share=sealed, certificate=certificate.encode()
        )
    except NodeError:
        keys.delete(key)
        raise


def _backup_key(service: VertexService) -> DataKey:
    # A restored node has the same identity, but a new data key.
    return DataKey(tagged_hash("quorate/share-backup/v1", service.identity.secret()))


def _decrypt(service: VertexService, owner: str, backup: bytes) -> bytes:
    try:
        return _backup_key(service).open(_associated_data(service, owner), backup)
    except NodeError:
        # Releases before 0.8.0 used the data key.
        return service.data_key.open(_associated_data(service, owner), backup)


def _associated_data(service: VertexService, owner: str) -> AssociatedData:
    # The encryption is bound to the owner, so that other users of this node cannot restore the backup.
    return AssociatedData("share-backup", service.node_id, domain=DOMAIN, group_id=owner)
