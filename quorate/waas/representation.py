"""Serialization of wallets, share sets and ceremonies in the JSON formats that Dynamic's clients expect."""

import json
from base64 import b64encode
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from chains.wallet_chains import TAPROOT
from quorate.waas.models import Backup, Ceremony, ShareSet, ShareSetState, ShareSetType, StoredShare, Wallet
from quorate.waas.selectors import (
    active_backups,
    find_wallets_with_same_key,
    get_live_set,
    load_live_sets,
    signed_state,
)
from quorate.waas.share_layouts import layout_name, layout_of
from wire.wallets.wallet_order import WalletOperation
from wire.wallets.wallet_state import BACKUP, DEVICE, Operation, WalletState, share_set_id

Json = dict[str, Any]
# The chain names in Dynamic's credentials, which are CAIP-2 namespaces where these exist.
_CHAINS = {"EVM": "eip155", "TEMPO": "tempo", "SVM": "solana", "BTC": "bip122"}
_SET_TYPES = {DEVICE: ShareSetType.ROOT_USER, BACKUP: ShareSetType.OFFLINE_RECOVERY}


def serialize_room(ceremony: Ceremony) -> Json:
    """Serialize a ceremony whose room the wallet signer has joined.

    `shareSetId` is the share set that the ceremony creates, or null if it creates none.
    """
    wallet, new_set = ceremony.wallet, ceremony.new_set
    return {
        "roomId": str(ceremony.room_id),
        "serverKeygenIds": ceremony.server_ids,
        "newServerKeygenIds": ceremony.new_server_ids,
        "walletId": str(wallet.pk),
        "shareSetId": str(new_set.pk) if new_set else None,
        **({"shareSetType": new_set.type} if new_set else {}),
        **({"accountAddress": wallet.address} if wallet.address else {}),
        **({"hello": ceremony.hello, **_serialize_new_set(ceremony)} if ceremony.hello else {}),
    }


def _serialize_new_set(ceremony: Ceremony) -> Json:
    """Serialize the first share set that a ceremony under rules 2 deals, if any."""
    if not ceremony.new_server_ids:
        return {}
    kind = Operation(ceremony.operation).deals[0]
    return {"shareSetId": share_set_id(ceremony.new_server_ids[0]), "shareSetType": _SET_TYPES[kind]}


def serialize_completion(ceremony: Ceremony) -> Json:
    """Serialize the data of the event that is sent when a ceremony has succeeded."""
    share_set = ceremony.new_set or ceremony.share_set
    return {
        "accountAddress": ceremony.wallet.address,
        "walletId": str(ceremony.wallet_id),
        "shareSetId": str(share_set.pk) if share_set else None,
        "shareSetType": share_set.type if share_set else None,
        **(_serialize_new_set(ceremony) if ceremony.hello else {}),
        **_serialize_same_key(ceremony),
    }


def _serialize_same_key(ceremony: Ceremony) -> Json:
    """Serialize the user's other wallets that already have an imported key, if there are any."""
    is_import = ceremony.operation == WalletOperation.IMPORT
    wallets = find_wallets_with_same_key(ceremony.wallet) if is_import else []
    return {"sameKeyAs": [str(wallet.pk) for wallet in wallets]} if wallets else {}


def serialize_ceremony(ceremony: Ceremony) -> Json:
    """Serialize a ceremony with its status. Dynamic's API has no such resource."""
    return {
        **serialize_room(ceremony),
        "operation": ceremony.operation,
        "state": ceremony.state,
        "expiresAt": _format_time(ceremony.expires_at),
        "endedAt": _format_time(ceremony.ended_at) if ceremony.ended_at else None,
        "code": ceremony.code,
        "error": ceremony.detail,
        "failedParty": ceremony.failed_party or None,
        "certificateHash": ceremony.new_set.certificate_hash if ceremony.new_set else "",
        "certificate": b64encode(ceremony.new_set.certificate).decode() if ceremony.new_set else "",
        **_serialize_same_key(ceremony),
    }


def serialize_settings(wallet: Wallet) -> Json:
    return {
        "hasDeniedDelegatedAccess": wallet.denies_delegated_access,
        "shouldRefreshOnNextSignOn": False,
        "revokeOnNextSignOn": False,
        "variant": "ed25519Standard",
    }


def serialize_user(user_id: str, environment_id: str, wallets: Sequence[Wallet]) -> Json:
    """Serialize a user, with the given wallets as verified credentials."""
    sets = load_live_sets(wallets)
    return {
        "id": user_id,
        "projectEnvironmentId": environment_id,
        "verifiedCredentials": [
            _serialize_credential(wallet, [each for each in sets if each.wallet_id == wallet.pk])
            for wallet in wallets
        ],
    }


def _serialize_credential(wallet: Wallet, live_sets: Sequence[ShareSet]) -> Json:
    # Dynamic's generated API client reads the snake_case names, and its wallet SDK reads the camelCase names.
    aliased = {
        # Dynamic's clients recognize embedded wallets by this name.
        ("wallet_name", "walletName"): "dynamicwaas",
        ("wallet_provider", "walletProvider"): "embeddedWallet",
        ("wallet_properties", "walletProperties"): _serialize_properties(wallet, live_sets),
    }
    return {
        "id": str(wallet.pk),
        "format": "blockchain",
        "address": wallet.address,
        "chain": _CHAINS[wallet.chain],
        "signInEnabled": False,
        **{name: value for names, value in aliased.items() for name in names},
    }


def _serialize_properties(wallet: Wallet, live_sets: Sequence[ShareSet]) -> Json:
    active = [x for x in live_sets if x.state == ShareSetState.ACTIVE and x.type != ShareSetType.SERVER]
    primary = next((share_set for share_set in active if share_set.type == ShareSetType.ROOT_USER), None)
    path, state = wallet.on_chain().path, signed_state(wallet)
    primary_id = get_live_set(state).id if state else primary and str(primary.pk)
    return {
        # The path is a JSON object in a string, whose values clients read. It is empty for the root key
        # itself.
        "derivationPath": json.dumps({str(index): step for index, step in enumerate(path)}) if path else "",
        **({"addressType": wallet.address_type or TAPROOT} if wallet.chain == "BTC" else {}),
        "version": "V3",
        "settings": serialize_settings(wallet),
        **(_serialize_share_set(primary) if primary else {}),
        "keyShares": [
            serialize_key_share(each)
            for each in active_backups(wallet, live_sets)
            if str(each.share_set_id) == primary_id
        ],
        "otherShareSets": [
            {**_serialize_share_set(share_set), "createdAt": _format_time(share_set.created_at)}
            for share_set in active
            if share_set != primary
        ],
        **(_serialize_state(state) if state else {}),
    }


def _serialize_state(state: WalletState) -> Json:
    layout = {"threshold": 2, "participants": 2, "thresholdSignatureScheme": "TWO_OF_TWO"}
    sets = {
        each: {"shareSetId": each.id, "shareSetType": _SET_TYPES[each.kind], **layout} for each in state.sets
    }
    primary = sets.pop(get_live_set(state))
    others = [
        {**fields, "createdAt": _format_time(datetime.fromtimestamp(each.created_at / 1000, UTC))}
        for each, fields in sets.items()
    ]
    return {**primary, "otherShareSets": others}


def _serialize_share_set(share_set: ShareSet) -> Json:
    """Serialize a share set. `thresholdSignatureScheme` is included only if Dynamic has a name for it."""
    layout = layout_of(share_set)
    name = layout_name(layout)
    return {
        "shareSetId": str(share_set.pk),
        "shareSetType": share_set.type,
        "threshold": layout.threshold,
        "participants": layout.size,
        **({"thresholdSignatureScheme": name} if name else {}),
    }


def serialize_key_share(backup: Backup, stored: StoredShare | None = None) -> Json:
    """Serialize a backup record, with the client's encrypted share if `stored` is given."""
    return {
        "id": str(backup.pk),
        "backupLocation": backup.location,
        "passwordEncrypted": backup.password_encrypted,
        "externalKeyShareId": backup.external_id,
        **({"keygenId": backup.party_id} if backup.party_id else {}),
        **({"encryptedAccountCredential": stored.content} if stored else {}),
    }


def _format_time(moment: datetime) -> str:
    return moment.isoformat().replace("+00:00", "Z")
