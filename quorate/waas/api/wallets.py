"""Wallet API handlers for key share backups, wallet settings and lookups."""

from typing import Any

from quorate.waas.api.base import Call
from quorate.waas.errors import malformed
from quorate.waas.representation import key_share, settings_of, user_with
from quorate.waas.selectors import active_set, key_shares, own_wallets, parse_uuid, wallet_at
from quorate.waas.services import backups
from quorate.waas.services.backups import Location
from vaults.api.body import Body

LOCATIONS = ("googleDrive", "iCloud", "dynamic", "external", "delegated", "offlineRecovery")
_MAX_SHARES = 100
# The limit is above Dynamic's 4096 characters, so that the backup of a whole device fits.
_MAX_CONTENT = 64 * 1024


def back_up(request: Call) -> dict[str, Any]:
    """Record where the client's shares are backed up, which activates a pending share set."""
    set_id = request.body.optional_text("shareSetId")
    share_set, records = backups.back_up(
        caller=request.caller,
        wallet=request.wallet,
        share_set_id=parse_uuid(set_id, "shareSetId") if set_id else None,
        locations=[_location(item) for item in request.body.objects("locations", max_length=_MAX_SHARES)],
    )
    return {
        "locationsWithKeyShares": [
            {"externalKeyShareId": each.external_id, "keyShareId": str(each.pk), "location": each.location}
            for each in records
        ],
        "message": "the share set is in use",
        "walletId": str(request.wallet.pk),
        "shareSetId": str(share_set.pk),
        "shareSetType": share_set.type,
        "walletActive": True,
    }


def _location(item: Body) -> Location:
    name = item.text("location")
    if name not in LOCATIONS:
        raise malformed("locations.location", f"must be one of {', '.join(LOCATIONS)}")
    external_id = item.optional_text("externalKeyShareId")
    if name == "dynamic" and not external_id:
        raise malformed("locations.externalKeyShareId", "is required for this location")
    return Location(
        name, external_id[:200], item.optional_text("keygenId")[:100], item.boolean("passwordEncrypted")
    )


def store(request: Call) -> dict[str, Any]:
    """Store the user's encrypted key shares."""
    contents = request.body.strings("encryptedAccountCredentials", max_length=_MAX_SHARES) or []
    if not contents or any(not 0 < len(each) <= _MAX_CONTENT for each in contents):
        raise malformed("encryptedAccountCredentials", f"must be texts of at most {_MAX_CONTENT} characters")
    stored = backups.store_shares(
        caller=request.caller,
        wallet=request.wallet,
        contents=contents,
        password_encrypted=request.body.boolean("passwordEncrypted"),
    )
    return {"keyShareIds": [str(each.pk) for each in stored]}


def recover(request: Call) -> dict[str, Any]:
    """Return the user's encrypted key shares."""
    share_ids = request.body.strings("keyShareIds", max_length=_MAX_SHARES)
    return {
        "keyShares": [key_share(backup, stored) for backup, stored in key_shares(request.wallet, share_ids)]
    }


def backup_token(request: Call) -> dict[str, Any]:
    """Issue a short-lived token that is valid only for storing and recovering backups."""
    return {"token": request.caller.backup_token()}


def change_settings(request: Call) -> dict[str, Any]:
    """Update the wallet's settings, which record whether the user has denied delegated access."""
    if request.body.optional_text("shareSetId"):
        active_set(request.wallet, request.body.optional_text("shareSetId"))
    denied = request.body.boolean("hasDeniedDelegatedAccess")
    wallet = backups.deny_delegation(caller=request.caller, wallet=request.wallet, denied=denied)
    return {"walletId": str(wallet.pk), "settings": settings_of(wallet)}


def find(request: Call) -> dict[str, Any]:
    """Return the user together with the user's wallet that has the address in the URL."""
    wallet = wallet_at(request.caller, request.ids["wallet_address"])
    return user_with(str(wallet.user.pk), str(wallet.user.environment_id), [wallet])


def user(request: Call) -> dict[str, Any]:
    """Return the user together with all of the user's wallets that have an address."""
    wallets = list(own_wallets(request.caller).exclude(address="").order_by("created_at", "pk"))
    # A user without a wallet has no database row yet.
    user_id = str(wallets[0].user.pk) if wallets else request.caller.token.subject
    return user_with(user_id, str(request.caller.environment.pk), wallets)
