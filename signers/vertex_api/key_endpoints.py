"""The endpoints that generate, refresh, reshare, import, export, back up and delete a user's keys."""

import logging
from base64 import b64decode, b64encode
from typing import Annotated

from signers.backups.second_store import StoreDown
from signers.rooms.key_store import READY, RoomKey
from signers.vertex_api.endpoint import ResponseBody, VertexEndpoint, VertexRequest, endpoint_factory
from signers.vertex_api.errors import VertexError, bad_params
from signers.vertex_api.params import (
    DerivationPath,
    KeyIdParams,
    NoParams,
    OptionalText,
    OptionalTweak,
    RoomId,
    Text,
    VertexParams,
    integer,
    party_ids,
    text,
)
from signers.vertex_api.schemes import BIP340, ECDSA, VertexScheme, parse_private_key, taproot_tweaks
from signers.vertex_api.settings import ENCRYPTED, EXPORT, IMPORT, OFF, PLAINTEXT, REFRESH, RESHARE
from signers.vertex_api.share_backups import create_share_backup, restore_share_backup

log = logging.getLogger("quorate.api")

_COUNT = integer(1, 2**16 - 1)
_Threshold = Annotated[int, _COUNT]
_Base64Text = Annotated[str, text(4 << 20)]


class RoomCeremonyParams(KeyIdParams):
    room_uuid: RoomId
    relay_address: OptionalText = None


class LocalKeygenParams(RoomCeremonyParams):
    others_keygen_ids: Annotated[tuple[str, ...], party_ids("keygen_ids")]
    num_parties: Annotated[int | None, _COUNT] = None
    threshold: _Threshold


class PartyListParams(RoomCeremonyParams):
    keygen_ids: Annotated[tuple[str, ...], party_ids("others_keygen_ids")]
    num_parties: Annotated[int | None, _COUNT] = None


class ReshareExistingPartyParams(PartyListParams):
    new_threshold: _Threshold


class ReshareNewPartyParams(PartyListParams):
    old_threshold: _Threshold
    new_threshold: _Threshold


class ImportRecipientParams(PartyListParams):
    threshold: _Threshold


class ImportPrivateKeyParams(ImportRecipientParams):
    private_key: Annotated[str, text(1 << 12)]


class ExportPrivateKeyParams(RoomCeremonyParams):
    export_to: Annotated[str, text(aliases=("to_export_id",))]


class DerivePublicKeyParams(KeyIdParams):
    derivation_path: DerivationPath = ()
    tweak: OptionalTweak = None


class AdoptCertificateParams(KeyIdParams):
    certificate: _Base64Text


class ImportShareBackupParams(VertexParams):
    key_share: _Base64Text
    export_type: Text


def create_key(request: VertexRequest, params: NoParams) -> ResponseBody:
    """Create a key without a share, and return its id and the id by which others list this party."""
    key = request.service.ceremonies.create(request.scheme.name, request.caller.user_id)
    return {"key_id": key.key_id, "keygen_id": key.party_id}


def keygen(request: VertexRequest, params: LocalKeygenParams) -> ResponseBody:
    """Generate a new key together with the other parties. Each party gets one share."""
    key = request.get_key(params.key_id)
    parties = _validate_parties(request, key, params.others_keygen_ids, params.num_parties, params.threshold)
    room = request.service.room(params.relay_address, params.room_uuid)
    _require_second_store(request, parties, params.threshold)
    request.service.ceremonies.key_gen(key, room, parties, params.threshold, (request.scheme.curve,))
    return {}


def refresh(request: VertexRequest, params: RoomCeremonyParams) -> ResponseBody:
    """Give all parties new shares of the same key. The old key_id works until it is deleted."""
    key = request.get_key(params.key_id)
    request.service.authorize(request.caller, REFRESH, key)
    room = request.service.room(params.relay_address, params.room_uuid)
    return {"key_id": request.service.ceremonies.refresh(key, room).key_id}


def reshare_existing_party(request: VertexRequest, params: ReshareExistingPartyParams) -> ResponseBody:
    """Reshare a key to the listed parties with a new threshold, as a party that has a share."""
    key = request.get_key(params.key_id)
    parties = _validate_parties(request, key, params.keygen_ids, params.num_parties, params.new_threshold)
    request.caller.require_right(RESHARE)
    current = request.service.keys.load_share(key).statement.context
    added = set(parties) - {member.node_id for member in current.participants}
    # A policy binds the key only while every quorum includes a quorum of the current parties.
    if params.new_threshold - len(added) < current.threshold:
        request.service.authorize(request.caller, EXPORT, key)
    request.service.authorize(request.caller, RESHARE, key)
    room = request.service.room(params.relay_address, params.room_uuid)
    _require_second_store(request, parties, params.new_threshold)
    return {"key_id": request.service.ceremonies.reshare(key, room, parties, params.new_threshold).key_id}


def reshare_new_party(request: VertexRequest, params: ReshareNewPartyParams) -> ResponseBody:
    """Take part in a reshare as a party that has no share yet."""
    key = request.get_key(params.key_id)
    parties = _validate_parties(request, key, params.keygen_ids, params.num_parties, params.new_threshold)
    room = request.service.room(params.relay_address, params.room_uuid)
    _require_second_store(request, parties, params.new_threshold)
    request.service.ceremonies.join_key(key, room, parties, params.old_threshold, params.new_threshold)
    return {}


def import_private_key(request: VertexRequest, params: ImportPrivateKeyParams) -> ResponseBody:
    """Split the caller's private key into shares for all parties."""
    return _run_import(request, params, (parse_private_key(request.scheme, params.private_key),))


def receive_imported_share(request: VertexRequest, params: ImportRecipientParams) -> ResponseBody:
    """Receive a share of a private key that another party imports."""
    return _run_import(request, params, ())


def get_export_id(request: VertexRequest, params: KeyIdParams) -> ResponseBody:
    """Return the id that identifies this party in reshares and exports."""
    return {"export_id": _get_key_with_share(request, params.key_id).party_id}


def export_private_key(request: VertexRequest, params: ExportPrivateKeyParams) -> ResponseBody:
    """Reconstruct the private key for the party in export_to. The other parties get nothing."""
    key = _get_key_with_share(request, params.key_id)
    request.service.authorize(request.caller, EXPORT, key)
    request.service.log_event("export", f"key {key.key_id}, for {params.export_to}")
    room = request.service.room(params.relay_address, params.room_uuid)
    exported = request.service.ceremonies.export(key, room, params.export_to)
    return {"private_key": exported[0].secret.hex()} if exported else {}


def derive_public_key(request: VertexRequest, params: DerivePublicKeyParams) -> ResponseBody:
    """Derive the public key at a path from this node's own share set."""
    statement = request.service.keys.load_share(request.get_key(params.key_id)).statement
    key = request.scheme.derive_public_key(statement, params.derivation_path, taproot_tweaks(params.tweak))
    return request.scheme.serialize_public_key(key)


def list_keys(request: VertexRequest, params: NoParams) -> ResponseBody:
    """List the caller's keys of this scheme, with the state of each key's ceremony."""
    keys = [
        key
        for key in request.service.keys.owned_by(request.caller.user_id)
        if key.role == request.scheme.name
    ]
    # A successor is listed only once it is usable, because a client that sees it deletes the old key.
    successors = {key.source: key.key_id for key in keys if key.state == READY}
    return {
        "keys": [
            {
                "key_id": key.key_id,
                "keygen_id": key.party_id,
                "state": key.state,
                "superseded_by": successors.get(key.key_id),
                "exported": bool(key.exported),
                "created_at": key.created_at,
                "message": key.message,
            }
            for key in keys
        ]
    }


def delete_key_share(request: VertexRequest, params: KeyIdParams) -> ResponseBody:
    """Permanently erase this party's share."""
    key = request.get_key(params.key_id)
    # An API key that may only sign must not be able to destroy the share that it signs with.
    request.service.authorize(request.caller, REFRESH, key)
    request.service.keys.delete(key)
    request.service.log_event("delete", f"key {key.key_id}")
    return {}


def get_certificate(request: VertexRequest, params: KeyIdParams) -> ResponseBody:
    """Return the share set's certificate, which a party that missed the ceremony's end can adopt."""
    return {"certificate": b64encode(_get_key_with_share(request, params.key_id).certificate).decode()}


def adopt_certificate(request: VertexRequest, params: AdoptCertificateParams) -> ResponseBody:
    """Activate a pending share with the certificate of a ceremony whose end this party missed."""
    key = request.get_key(params.key_id)
    request.service.ceremonies.adopt_certificate(key, _decode_base64(params.certificate, "certificate"))
    return {}


def export_share_backup(request: VertexRequest, params: KeyIdParams) -> ResponseBody:
    """Return a backup of this party's share. It contains one share, not the private key."""
    export_type = _require_backups_enabled(request)
    key = request.get_key(params.key_id)
    if export_type == PLAINTEXT:
        # This counts as an export, because anybody who collects the shares of t nodes has the private key.
        request.service.authorize(request.caller, EXPORT, key)
    request.service.log_event("backup", f"key {key.key_id}, {export_type}")
    backup = create_share_backup(request.service, key, encrypted=export_type == ENCRYPTED)
    return {"key_share": b64encode(backup).decode(), "export_type": export_type}


def import_share_backup(request: VertexRequest, params: ImportShareBackupParams) -> ResponseBody:
    """Restore a share from a backup, under a new key_id."""
    _require_backups_enabled(request)
    if params.export_type not in (PLAINTEXT, ENCRYPTED):
        raise bad_params("export_type", "must be plaintext or encrypted")
    if params.export_type == PLAINTEXT:
        request.caller.require_right(IMPORT)
    backup = _decode_base64(params.key_share, "key_share")
    owner, encrypted = request.caller.user_id, params.export_type == ENCRYPTED
    key = restore_share_backup(request.service, owner, request.scheme, backup, encrypted=encrypted)
    request.service.log_event("restore", f"key {key.key_id}")
    return {"key_id": key.key_id}


def endpoints(scheme: VertexScheme) -> tuple[VertexEndpoint, ...]:
    """Return all endpoints of a signature scheme except those that sign."""
    route = endpoint_factory(scheme)
    backup = {"key_share": "", "export_type": ""}
    public_key = {"compressed": "", "uncompressed": ""} if scheme is ECDSA else {"pubkey": ""}
    # In Sodot's API only BIP340 has tweaks, and it has a second path for the same operation.
    derive_paths = ["derive-pubkey", "derive-tweak-pubkey"] if scheme is BIP340 else ["derive-pubkey"]
    return (
        route("GET POST", "create", create_key, {"key_id": "", "keygen_id": ""}),
        route("POST", "keygen", keygen),
        route("POST", "refresh", refresh, {"key_id": ""}),
        route("POST", "reshare/existing-party", reshare_existing_party, {"key_id": ""}),
        route("POST", "reshare/new-party", reshare_new_party),
        route("POST", "import/key-importer", import_private_key),
        route("POST", "import/import-key-share-recipient", receive_imported_share),
        route("GET", "export/exportId/{key_id}", get_export_id, {"export_id": ""}),
        route("GET", "export-id/{key_id}", get_export_id, {"export_id": ""}),
        route("POST", "export/full", export_private_key, {"private_key": ""}),
        *(route("POST", path, derive_public_key, public_key) for path in derive_paths),
        route("GET", "keys", list_keys, {"keys": [{}]}),
        route("GET", "certificate/{key_id}", get_certificate, {"certificate": ""}),
        route("POST", "adopt-certificate", adopt_certificate),
        route("GET", "backup/export-key-share/{key_id}", export_share_backup, backup),
        route("POST", "backup/export-key-share", export_share_backup, backup),
        route("POST", "backup/import-key-share", import_share_backup, {"key_id": ""}),
        route("DELETE", "delete-key-share/{key_id}", delete_key_share),
    )


def _get_key_with_share(request: VertexRequest, key_id: str) -> RoomKey:
    """Return a key of the caller that has a usable share. Raises NodeError unknown_key or no_share."""
    key = request.get_key(key_id)
    request.service.keys.load_share(key)
    return key


def _validate_parties(
    request: VertexRequest, key: RoomKey, ids: tuple[str, ...], num_parties: int | None, threshold: int
) -> tuple[str, ...]:
    """Return the ids of all parties, including this party. Raises VertexError bad_n_and_t_params."""
    parties = tuple({*ids, key.party_id})
    size, lowest = len(parties), 1 if request.service.settings.single_holder else 2
    if num_parties not in (None, size):
        raise VertexError(
            "bad_n_and_t_params",
            f"num_parties must be {size}, the number of listed parties including this party.",
        )
    if not lowest <= threshold <= size:
        raise VertexError(
            "bad_n_and_t_params",
            f"The threshold must be between {lowest} and the number of parties, which is {size}.",
        )
    return parties


def _require_second_store(request: VertexRequest, parties: tuple[str, ...], threshold: int) -> None:
    """Raise VertexError executor_result if the loss of this node's disk would lose the new key."""
    if threshold < len(parties):
        return
    try:
        request.service.second.require_independent()
    except StoreDown as error:
        log.error("event=second_store status=refused detail=%s", error.cause)
        raise VertexError(
            "executor_result",
            f"{error.code}: A key that needs all its parties requires a second store on another disk"
            " (second_store in api.toml). The node's log has the cause.",
        ) from None


def _run_import(
    request: VertexRequest, params: ImportRecipientParams, secrets: tuple[bytes, ...]
) -> ResponseBody:
    """Run the import ceremony. `secrets` holds the private key at the importer, and is empty elsewhere."""
    service, key = request.service, request.get_key(params.key_id)
    parties = _validate_parties(request, key, params.keygen_ids, params.num_parties, params.threshold)
    service.authorize(request.caller, IMPORT, key)
    service.log_event("import", f"key {key.key_id}")
    curves, room = (request.scheme.curve,), service.room(params.relay_address, params.room_uuid)
    _require_second_store(request, parties, params.threshold)
    imported = service.ceremonies.import_key(key, room, parties, params.threshold, curves, secrets)
    root_key = service.keys.load_share(imported).statement.curves[0].root_key
    # Only the caller's own keys are reported, so that nobody learns about the keys of other users.
    duplicates = [
        other.key_id
        for other in service.keys.with_root_key(root_key)
        if other.owner == request.caller.user_id and other.key_id != imported.key_id
    ]
    return {"same_key_as": duplicates} if duplicates else {}


def _require_backups_enabled(request: VertexRequest) -> str:
    """Return the setting `share_backup`. Raises VertexError if it is "off"."""
    export_type = request.service.settings.share_backup
    if export_type == OFF:
        message = "Share backups are disabled on this node (share_backup in api.toml)."
        raise VertexError("server_share_backup_setting_disabled", message)
    return export_type


def _decode_base64(value: str, param_name: str) -> bytes:
    try:
        return b64decode(value, validate=True)
    except ValueError:
        raise bad_params(param_name, "is not valid base64") from None
