"""The second copies of users' backup files, which wallet signers keep for a restore of this database.

A copy is one JSON document with a wallet's current files, encrypted under a key that follows from
`SECRET_KEY`. Nothing in this module deletes or changes a first copy.
"""

import json
from base64 import b64decode, b64encode
from collections.abc import Collection
from dataclasses import asdict, dataclass, field
from datetime import timedelta
from hashlib import sha256

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.utils import timezone
from django.utils.crypto import salted_hmac
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox

from foundation.runtime.encryption import secret_box
from quorate.waas.models import Backup, CopyStatus, ShareSet, ShareSetState, StoredShare, Wallet
from quorate.waas.selectors import STORED_HERE, list_backups, signed_state
from quorate.waas.services import states
from vaults.selectors import parse_id
from wire.wallets.wallet_report import MAX_COPY, CopyRequest, CopyResponse

_TAG = "quorate/wallet-backup-copy/v1"
# A copy that was damaged or deleted in the second store is written again after at most this time.
_RECHECK = timedelta(days=7)


@dataclass(frozen=True)
class _File:
    """A stored file. `share_set` is the hash of its share set, or "" for a file that a state names."""

    content: str
    share_set: str
    id: str = field(compare=False)
    password_encrypted: bool = field(compare=False)
    party_id: str = field(default="", compare=False)

    @property
    def hash(self) -> str:
        return sha256(self.content.encode()).hexdigest()


def due_for_check(wallets: QuerySet[Wallet]) -> QuerySet[Wallet]:
    """Return those of `wallets` whose copy the signer should show, with the longest wait first."""
    is_recent = Q(copy_checked_at__gt=timezone.now() - _RECHECK)
    due = wallets.filter(revision__gt=0).exclude(_is_checked() & is_recent)
    return due.order_by(F("copy_checked_at").asc(nulls_first=True))


def without_second_copy() -> QuerySet[Wallet]:
    """Return the wallets whose backup files this coordinator stores, and which lack a confirmed copy."""
    has_files = Exists(StoredShare.objects.filter(wallet=OuterRef("pk")))
    has_failed = Q(copy_status__in=(CopyStatus.UNREADABLE, CopyStatus.TOO_LARGE))
    return Wallet.objects.exclude(root_key="").filter(has_failed | (Q(has_files) & ~_is_checked()))


def current_status(wallet: Wallet) -> str:
    """Return the result of the last check, unless the wallet or the key has changed since then."""
    is_checked = (wallet.copy_revision, wallet.copy_key) == (wallet.revision, _key_id())
    return wallet.copy_status if is_checked else CopyStatus.PENDING


@transaction.atomic
def exchange(*, signer_id: str, request: CopyRequest) -> CopyResponse:
    """Restore the files that only the signer's copy has, and return a new copy if that one is outdated."""
    wallet_id, room_id = parse_id(request.wallet_id), parse_id(request.room_id)
    wallets = Wallet.objects.select_for_update(no_key=True, of=("self",))
    wallet = wallets.filter(user__environment__signer=signer_id, pk=wallet_id).first() if wallet_id else None
    if wallet is None:
        return CopyResponse(is_missing=bool(request.new_files or request.new_set))
    if request.new_set and not _find_live_set(wallet, request.new_set):
        # A restore has undone the activation since the signer heard of it, and may have lost the set's files.
        return CopyResponse(is_missing=True)
    new = _named_files(wallet, request.new_files)
    if request.new_files:
        # A device uploads its files after it has opened the room, so a restore can lose either of them.
        ceremony = wallet.ceremonies.filter(room_id=room_id).first() if room_id else None
        if ceremony is None or (ceremony.expects_files and len(new) < len({*request.new_files})):
            return CopyResponse(is_missing=True)
    stored, interim = _open(wallet, request.sealed), _open(wallet, request.interim)
    readable = [*(interim or []), *(stored or [])]
    held = None if stored is None or interim is None else readable
    _refill(wallet, readable)
    current = _current_files(wallet)
    # Only the signer retires a share set, so older files stay until both sides have the same record.
    is_settled = not request.new_files and _has_same_record(wallet, request)
    if held is None and not new:
        # The earlier SECRET_KEY may return, and this copy may then be the user's only backup.
        if not _has_first_copy(wallet):
            return _record_check(wallet, request, CopyStatus.UNREADABLE)
        if not (is_settled or request.new_set):
            return CopyResponse()
    wanted = _fit(wallet, [*new, *current, *([] if is_settled else readable)])
    if held is None or request.interim or {*wanted} != {*held}:
        return CopyResponse(sealed=_seal(wallet, wanted))
    status = CopyStatus.COPIED if {*current} <= {*held} else CopyStatus.TOO_LARGE
    return _record_check(wallet, request, status if current else CopyStatus.NOT_STORED)


def _record_check(wallet: Wallet, request: CopyRequest, status: CopyStatus) -> CopyResponse:
    if request.revision == wallet.revision and not request.new_files:
        wallet.copy_status, wallet.copy_checked_at = status, timezone.now()
        wallet.copy_revision, wallet.copy_key = wallet.revision, _key_id()
        wallet.save()
    return CopyResponse()


def _is_checked() -> Q:
    return Q(copy_revision=F("revision"), copy_key=_key_id())


def _has_same_record(wallet: Wallet, request: CopyRequest) -> bool:
    active = wallet.share_sets.filter(state=ShareSetState.ACTIVE, certificate_hash=request.share_set)
    return request.revision == wallet.revision and (bool(wallet.state) or active.exists())


def _has_first_copy(wallet: Wallet) -> bool:
    if state := signed_state(wallet):
        return len(states.find_files(wallet, state.backup_files)) == len({*state.backup_files})
    return Backup.objects.filter(share_set__wallet=wallet, share_set__state=ShareSetState.ACTIVE).exists()


def _named_files(wallet: Wallet, hashes: Collection[str]) -> list[_File]:
    shares = wallet.stored_shares.filter(pk__in=[x[0] for x in states.find_files(wallet, hashes).values()])
    return [_File(each.content, "", str(each.pk), each.password_encrypted) for each in shares.order_by("pk")]


def _current_files(wallet: Wallet) -> list[_File]:
    """Return the files that the state names, and then the registered backups of live sets, newest first."""
    state = signed_state(wallet)
    registered = [
        _File(
            share.content,
            backup.share_set.certificate_hash,
            str(share.pk),
            share.password_encrypted,
            backup.party_id,
        )
        for backup, share in reversed(list_backups(wallet, None))
        if share
    ]
    return [*_named_files(wallet, state.backup_files if state else ()), *registered]


def _refill(wallet: Wallet, files: list[_File]) -> None:
    """Store those of `files` that are current, and that this database lacks."""
    state = signed_state(wallet)
    named = {*state.backup_files} - {*states.find_files(wallet, state.backup_files)} if state else set()
    for file in files:
        share_set = _find_live_set(wallet, file.share_set) if file.share_set else None
        if share_set or (not file.share_set and file.hash in named):
            values = {"content": file.content, "password_encrypted": file.password_encrypted}
            StoredShare.objects.get_or_create(pk=file.id, wallet=wallet, defaults=values)
        if share_set:
            values = {"party_id": file.party_id, "password_encrypted": file.password_encrypted}
            share_set.backups.get_or_create(location=STORED_HERE, external_id=file.id, defaults=values)


def _find_live_set(wallet: Wallet, digest: str) -> ShareSet | None:
    if state := signed_state(wallet):
        return next((states.record_set(wallet, each) for each in state.sets if each.hash == digest), None)
    return wallet.share_sets.filter(state=ShareSetState.ACTIVE, certificate_hash=digest).first()


def _fit(wallet: Wallet, files: list[_File]) -> list[_File]:
    """Return as many of `files` as a copy can hold, preferring the first ones."""
    kept: list[_File] = []
    for file in dict.fromkeys(files):
        if len(_seal(wallet, [*kept, file])) <= MAX_COPY:
            kept.append(file)
    return kept


def _seal(wallet: Wallet, files: list[_File]) -> str:
    document = json.dumps({"v": 1, "files": [asdict(each) for each in files]})
    return b64encode(_box(wallet).encrypt(document.encode())).decode()


def _open(wallet: Wallet, sealed: str) -> list[_File] | None:
    """Return a copy's files, or None if the copy has another key or a later version."""
    if not sealed:
        return []
    try:
        document = json.loads(_box(wallet).decrypt(b64decode(sealed)))
    except CryptoError, ValueError:
        return None
    return [_File(**each) for each in document["files"]] if document["v"] == 1 else None


def _box(wallet: Wallet) -> SecretBox:
    return secret_box(_TAG, wallet.pk.bytes)


def _key_id() -> str:
    return salted_hmac(_TAG, "key id", algorithm="sha256").hexdigest()[:16]
