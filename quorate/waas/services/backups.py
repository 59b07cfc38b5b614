"""Backups of the client's key shares, and the activation of a new share set once it is backed up."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime import pubsub
from quorate.relay import services as relay
from quorate.waas.authentication import WalletCaller
from quorate.waas.errors import WalletError, not_active, not_found, upgraded
from quorate.waas.models import Backup, Ceremony, CeremonyState, ShareSet, ShareSetState, StoredShare, Wallet
from quorate.waas.selectors import STORED_HERE, active_backups, backed_up_sets, get_live_set, signed_state
from quorate.waas.services.outcomes import expire
from quorate.waas.services.start_ceremony import signer_key
from quorate.waas.services.states import announce_activation, find_files, record_set
from wire.wallets.wallet_state import WalletState
from wire.wallets.wallet_state import share_set_id as derive_set_id

# The limit for the backups of one share set, and for the ciphertexts to which no backup refers yet.
_MAX_STORED = 100


@dataclass(frozen=True)
class BackupLocation:
    """The place where a share is backed up.

    `external_id` is the share's id at that place. `party_id` is the party that owns the share, if the client
    states it.
    """

    name: str
    external_id: str
    party_id: str
    password_encrypted: bool


class CeremonyUnreportedError(WalletError):
    """All parties have joined the room, but the wallet signer has not reported the outcome yet."""

    def __init__(self, ceremony: Ceremony) -> None:
        message = "The wallet signer has not reported the ceremony's result yet. Retry the request."
        super().__init__(422, "wallet_service_connection_error", message)
        self.ceremony = ceremony


class ActivationUnseenError(WalletError):
    """Only this database knows of an activation, so the device must not erase its old share set yet."""

    def __init__(self, share_set: ShareSet) -> None:
        message = "The wallet signer has not confirmed the activation yet. Retry the request."
        super().__init__(422, "wallet_service_connection_error", message)
        self.share_set = share_set


def activation_key(certificate_hash: str) -> str:
    """Return the key on which the signer's confirmation is announced (`foundation.runtime.pubsub`)."""
    return f"wallet-activation:{certificate_hash}"


def store_shares(
    *, caller: WalletCaller, wallet: Wallet, contents: Sequence[str], password_encrypted: bool
) -> list[StoredShare]:
    """Store the client's encrypted shares, and prune the oldest unreferenced shares beyond the limit.

    A share is referenced if the wallet's state, or a backup of a pending or active set, names it. Raises
    `WalletError` 422 if the shares are not password-encrypted and the environment is not custodial (R32).
    """
    _check_encrypted(caller, password_encrypted)
    with transaction.atomic():
        _request_copy_check(wallet)
        stored = StoredShare.objects.bulk_create(
            StoredShare(wallet=wallet, content=content, password_encrypted=password_encrypted)
            for content in contents
        )
        live_states = (ShareSetState.PENDING, ShareSetState.ACTIVE)
        backups = Backup.objects.filter(share_set__wallet=wallet, share_set__state__in=live_states)
        referenced = set(backups.values_list("external_id", flat=True))
        if state := signed_state(wallet):
            referenced |= {each.external_id for each in active_backups(wallet)}
            referenced |= {str(ids[0]) for ids in find_files(wallet, state.backup_files).values()}
        newest = (
            StoredShare.objects.filter(wallet=wallet).order_by("-created_at").values_list("pk", flat=True)
        )
        unreferenced = [share_id for share_id in newest if str(share_id) not in referenced]
        StoredShare.objects.filter(pk__in=unreferenced[_MAX_STORED:]).delete()
    return stored


def register_backups(
    *,
    caller: WalletCaller,
    wallet: Wallet,
    share_set_id: UUID | None,
    locations: Sequence[BackupLocation],
    skips_backup: bool = False,
) -> tuple[ShareSet, list[Backup]]:
    """Record where the shares of a set are backed up, and activate the set if it is pending.

    If `share_set_id` is None, the pending set is used, or else the active set. Repeating the request changes
    nothing. Raises `WalletError` 404 for an unknown set, and 422 for a set that is unfinished or was
    replaced. Under rules 2, the room has already activated the set, and the state must list it.

    Only with `skips_backup` does a set without a backup replace a set that has one.
    """
    for location in locations:
        _check_encrypted(caller, location.password_encrypted)
    expire(wallet=wallet)
    share_set = (_listed_set_to_back_up if wallet.state else _share_set_to_back_up)(wallet, share_set_id)
    with transaction.atomic():
        _request_copy_check(wallet)
        _require_stored_files(wallet, locations)
        if share_set.state == ShareSetState.PENDING:
            if not (skips_backup or _names_new_backup(share_set, locations)):
                _require_no_backup(wallet, share_set)
            _activate(caller, share_set)
        elif ShareSet.objects.filter(
            pk=share_set.pk, state=ShareSetState.ACTIVE, until__lte=timezone.now()
        ).update(**_awaiting_signer(caller)):
            pubsub.notify([signer_key(caller.environment.signer_id)])
        backups = [_upsert_backup(share_set, location) for location in locations]
        if share_set.backups.count() > _MAX_STORED:
            message = f"locations: a share set can have at most {_MAX_STORED} backups"
            raise WalletError(422, "too_many_backups", message)
    share_set.refresh_from_db()
    if (share_set.activation_token or share_set.until) and caller.environment.second_store:
        raise ActivationUnseenError(share_set)
    return share_set, backups


def _require_stored_files(wallet: Wallet, locations: Sequence[BackupLocation]) -> None:
    """Raise `WalletError` 422 if a location names a file that is missing, as after a restore."""
    stored = {*map(str, wallet.stored_shares.values_list("pk", flat=True))}
    for location in locations:
        if location.name == STORED_HERE and location.external_id not in stored:
            message = (
                f"locations: this wallet has no stored file {location.external_id}. "
                "Store the file again with keyShares/backup, and name its new id."
            )
            raise WalletError(422, "backup_missing", message)


def _names_new_backup(share_set: ShareSet, locations: Sequence[BackupLocation]) -> bool:
    """Return whether a location can have shares of the set. A file that is older than the set cannot."""
    files = StoredShare.objects.filter(wallet=share_set.wallet_id)
    old_contents = files.filter(created_at__lt=share_set.created_at).values("content")
    new = {*map(str, files.exclude(content__in=old_contents).values_list("pk", flat=True))}
    return any(each.name != STORED_HERE or each.external_id in new for each in locations)


def _require_no_backup(wallet: Wallet, successor: ShareSet) -> None:
    """Raise `WalletError` 422 if the active set may have a backup, which `successor` would make useless."""
    # A restore has lost a refilled set's rows, so its backups are unknown.
    active = wallet.share_sets.filter(type=successor.type, state=ShareSetState.ACTIVE).exclude(
        pk=successor.pk
    )
    if active.filter(Q(is_refilled=True) | Q(pk__in=backed_up_sets().filter(wallet=wallet))).exists():
        message = (
            "locations: the new share set makes the wallet's backup useless, so it needs a newer backup. "
            "To leave the wallet without a backup, send dangerouslySkipBackup: true."
        )
        raise WalletError(422, "backup_required", message)


def _request_copy_check(wallet: Wallet) -> None:
    """Have the signer's copy of the backup files checked again. The row's lock excludes a running check."""
    Wallet.objects.filter(pk=wallet.pk).update(copy_revision=0)


def _listed_set_to_back_up(wallet: Wallet, share_set_id: UUID | None) -> ShareSet:
    """Return the set under rules 2 that a backup refers to."""
    older = wallet.share_sets.exclude(state=ShareSetState.LISTED)
    if share_set_id is None or older.filter(pk=share_set_id).exists():
        raise upgraded()
    state = WalletState.from_stored(wallet.state)
    if not any(each.id == str(share_set_id) for each in state.sets):
        for ceremony in wallet.ceremonies.filter(state=CeremonyState.OPEN):
            if str(share_set_id) in map(derive_set_id, ceremony.new_server_ids):
                raise _unfinished_error(ceremony)
    return record_set(wallet, get_live_set(state, str(share_set_id)))


def _unfinished_error(ceremony: Ceremony) -> WalletError:
    if relay.is_full(room_id=ceremony.room_id):
        return CeremonyUnreportedError(ceremony)
    return not_active("The ceremony has not started. The client's party must join the room first.")


def _share_set_to_back_up(wallet: Wallet, share_set_id: UUID | None) -> ShareSet:
    """Return the pending or active share set that a backup refers to. It must have its certificate."""
    sets = ShareSet.objects.filter(wallet=wallet)
    if share_set_id is not None:
        share_set = sets.filter(pk=share_set_id).first()
        if share_set is None:
            raise not_found("share set")
    else:
        usable = (ShareSetState.PENDING, ShareSetState.ACTIVE)
        # "pending" sorts after "active".
        share_set = sets.filter(state__in=usable).order_by("-state").first()
        if share_set is None:
            raise not_active("The wallet has no share set, because its ceremony was not finished in time.")
    if share_set.state in (ShareSetState.SUPERSEDED, ShareSetState.ABANDONED):
        raise not_active(f"Share set {share_set.pk} is {share_set.state} and can no longer be used.")
    if not share_set.certificate_hash:
        raise _unfinished_error(share_set.made_by)
    return share_set


def _activate(caller: WalletCaller, share_set: ShareSet) -> None:
    """Activate a pending set and supersede the active set. The caller's transaction makes this atomic."""
    now = timezone.now()
    sets = ShareSet.objects.filter(wallet=share_set.wallet_id)
    others = sets.filter(type=share_set.type, state=ShareSetState.ACTIVE).exclude(pk=share_set.pk)
    others.update(state=ShareSetState.SUPERSEDED, activation_token="")
    swapped = sets.filter(pk=share_set.pk, state=ShareSetState.PENDING).update(
        state=ShareSetState.ACTIVE, activated_at=now, **_awaiting_signer(caller)
    )
    if swapped != 1:
        if sets.filter(pk=share_set.pk, state=ShareSetState.ACTIVE).exists():
            return  # An identical concurrent request has activated the set.
        # The exception also rolls back the superseding of the old set.
        raise not_active("The share set was abandoned before it could be activated. Start the refresh again.")
    pubsub.notify([signer_key(caller.environment.signer_id)])
    announce_activation(
        caller.actor, caller.environment, share_set.wallet_id, share_set.pk, share_set.certificate_hash
    )


def _awaiting_signer(caller: WalletCaller) -> dict[str, Any]:
    """Return the fields of an activation that the wallet signer must see before the token expires."""
    expires = min(caller.token.expires, timezone.now().timestamp() + app_settings.WALLET_PENDING_S)
    return {"activation_token": caller.text, "until": datetime.fromtimestamp(expires, UTC)}


def _upsert_backup(share_set: ShareSet, location: BackupLocation) -> Backup:
    backup, _ = Backup.objects.update_or_create(
        share_set=share_set,
        location=location.name,
        external_id=location.external_id,
        defaults={"party_id": location.party_id, "password_encrypted": location.password_encrypted},
    )
    return backup


def _check_encrypted(caller: WalletCaller, password_encrypted: bool) -> None:
    # Dynamic's default password is the environment's id, which is public (R32).
    if not (password_encrypted or caller.environment.custodial):
        message = "passwordEncrypted: a backup must be encrypted with a password that only the user knows"
        raise WalletError(422, "backup_not_password_encrypted", message)


def set_delegation_denied(*, wallet: Wallet, denied: bool) -> Wallet:
    """Record whether the user has denied delegated access to the wallet."""
    Wallet.objects.filter(pk=wallet.pk).update(denies_delegated_access=denied)
    wallet.denies_delegated_access = denied
    return wallet
