"""Wallet API handlers for key share backups, wallet settings and lookups."""

from typing import Any

from quorate.waas.api.base import WalletApiRequest
from quorate.waas.errors import malformed
from quorate.waas.representation import serialize_key_share, serialize_settings, serialize_user
from quorate.waas.selectors import (
    STORED_HERE,
    get_active_share_set,
    get_live_set,
    get_wallet_by_address,
    list_backups,
    listed_wallets,
    parse_uuid,
    signed_state,
)
from quorate.waas.services import backups
from quorate.waas.services.backups import BackupLocation
from vaults.api.body import RequestBody
from wire.wallets.room import MAX_PARTY_ID

LOCATIONS = ("googleDrive", "iCloud", "dynamic", "external", "delegated", "offlineRecovery")
_MAX_SHARES = 100
# The limit is above Dynamic's 4096 characters, so that the backup of a whole device fits.
_MAX_CONTENT = 64 * 1024


def register_backup_locations(request: WalletApiRequest) -> dict[str, Any]:
    """Record where the client's shares are backed up, which activates a pending share set."""
    set_id = request.body.optional_text("shareSetId")
    share_set, records = backups.register_backups(
        caller=request.caller,
        wallet=request.wallet,
        share_set_id=parse_uuid(set_id, "shareSetId") if set_id else None,
        locations=[
            _parse_location(item) for item in request.body.objects("locations", max_length=_MAX_SHARES)
        ],
        skips_backup=request.body.boolean("dangerouslySkipBackup"),
    )
    return {
        "locationsWithKeyShares": [
            {
                "externalKeyShareId": backup.external_id,
                "keyShareId": str(backup.pk),
                "location": backup.location,
            }
            for backup in records
        ],
        "message": "The share set is active.",
        "walletId": str(request.wallet.pk),
        "shareSetId": str(share_set.pk),
        "shareSetType": share_set.type,
        "walletActive": True,
    }


def _parse_location(item: RequestBody) -> BackupLocation:
    name = item.text("location")
    if name not in LOCATIONS:
        raise malformed("locations.location", f"must be one of {', '.join(LOCATIONS)}")
    external_id = item.optional_text("externalKeyShareId")
    if name == STORED_HERE and not external_id:
        raise malformed("locations.externalKeyShareId", "is required for this location")
    party_id = item.optional_text("keygenId")
    for field, text, limit in (
        ("externalKeyShareId", external_id, 200),
        ("keygenId", party_id, MAX_PARTY_ID),
    ):
        if len(text) > limit:
            raise malformed(f"locations.{field}", f"must have at most {limit} characters")
    return BackupLocation(name, external_id, party_id, item.boolean("passwordEncrypted"))


def store_key_shares(request: WalletApiRequest) -> dict[str, Any]:
    """Store the user's encrypted key shares."""
    contents = request.body.strings("encryptedAccountCredentials", max_length=_MAX_SHARES) or []
    if not contents or any(not 0 < len(share) <= _MAX_CONTENT for share in contents):
        raise malformed(
            "encryptedAccountCredentials",
            f"must be a non-empty list of strings with 1 to {_MAX_CONTENT} characters each",
        )
    stored = backups.store_shares(
        caller=request.caller,
        wallet=request.wallet,
        contents=contents,
        password_encrypted=request.body.boolean("passwordEncrypted"),
    )
    return {"keyShareIds": [str(share.pk) for share in stored]}


def recover_key_shares(request: WalletApiRequest) -> dict[str, Any]:
    """Return the user's encrypted key shares."""
    share_ids = request.body.strings("keyShareIds", max_length=_MAX_SHARES)
    return {
        "keyShares": [
            serialize_key_share(backup, stored) for backup, stored in list_backups(request.wallet, share_ids)
        ]
    }


def show_state(request: WalletApiRequest) -> dict[str, Any]:
    """Return the coordinator's copy of the wallet's signed state, and all stored backup files."""
    files = request.wallet.stored_shares.order_by("created_at", "pk").values_list("content", flat=True)
    return {"state": request.wallet.state, "files": list(files)}


def issue_backup_token(request: WalletApiRequest) -> dict[str, Any]:
    """Issue a short-lived token that is valid only for storing and recovering backups."""
    return {"token": request.caller.backup_token()}


def change_settings(request: WalletApiRequest) -> dict[str, Any]:
    """Update the wallet's settings, which record whether the user has denied delegated access."""
    if state := signed_state(request.wallet):
        get_live_set(state, request.body.optional_text("shareSetId"))
    elif request.body.optional_text("shareSetId"):
        get_active_share_set(request.wallet, request.body.optional_text("shareSetId"))
    denied = request.body.boolean("hasDeniedDelegatedAccess")
    wallet = backups.set_delegation_denied(wallet=request.wallet, denied=denied)
    return {"walletId": str(wallet.pk), "settings": serialize_settings(wallet)}


def find_by_address(request: WalletApiRequest) -> dict[str, Any]:
    """Return the user together with the user's wallet that has the address in the URL."""
    wallet = get_wallet_by_address(request.caller, request.ids["wallet_address"])
    return serialize_user(str(wallet.user.pk), str(wallet.user.environment_id), [wallet])


def show_user(request: WalletApiRequest) -> dict[str, Any]:
    """Return the user together with all of the user's wallets that have an address."""
    wallets = listed_wallets(request.caller)
    # A user without a wallet has no database row yet.
    user_id = str(wallets[0].user.pk) if wallets else request.caller.token.subject
    return serialize_user(user_id, str(request.caller.environment.pk), wallets)
