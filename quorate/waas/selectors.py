"""Queries for wallets, share sets and ceremonies, always restricted to the user who owns them."""

import re
from collections.abc import Sequence
from uuid import UUID

from django.db.models import CharField, Exists, Min, Model, OuterRef, Q, QuerySet, Value
from django.db.models.functions import Cast, Coalesce, Replace

from mpc.xpub import ExtendedPublicKey
from quorate.waas.authentication import WalletCaller
from quorate.waas.errors import malformed, not_active, not_found, upgraded
from quorate.waas.models import Backup, Ceremony, ShareSet, ShareSetState, ShareSetType, StoredShare, Wallet
from wire.wallets.wallet_state import DEVICE, LiveSet, WalletState

# The location of a backup whose file this coordinator stores.
STORED_HERE = "dynamic"
# EVM and native SegWit addresses are case-insensitive. All other addresses are case-sensitive.
_CASE_INSENSITIVE_PREFIXES = ("0x", "bc1")
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def parse_uuid(text: str, field: str) -> UUID:
    """Parse a UUID, which must be in lower case with hyphens. Raises `WalletError` 400."""
    if not _UUID.fullmatch(text):
        raise malformed(field, "must be a UUID in lower case")
    return UUID(text)


def get_wallet(caller: WalletCaller, wallet_id: str) -> Wallet:
    """Return the caller's wallet with this id.

    Raises `WalletError` 400 for a malformed id, and 404 for a wallet that is not the caller's.
    """
    return _first_or_404(caller_wallets(caller).filter(pk=parse_uuid(wallet_id, "walletId")), "wallet")


def get_wallet_by_address(caller: WalletCaller, address: str) -> Wallet:
    """Return the caller's wallet with this address or payment URI. Raises `WalletError` 404."""
    # Accept URIs such as bitcoin:BC1Q...?amount=1 and ethereum:0x...@1. PostgreSQL rejects U+0000.
    text = re.split("[?@]", address.rpartition(":")[2])[0].strip().replace("\x00", " ")[:100]
    lookup = "iexact" if text.lower().startswith(_CASE_INSENSITIVE_PREFIXES) else "exact"
    return _first_or_404(caller_wallets(caller).filter(**{f"address__{lookup}": text}), "wallet")


def caller_wallets(caller: WalletCaller) -> QuerySet[Wallet]:
    """Return the caller's wallets, with their user preloaded."""
    wallets = Wallet.objects.filter(user__environment=caller.environment, user__subject=caller.token.subject)
    return wallets.filter(issuer__in=("", caller.token.issuer)).select_related("user")


def listed_wallets(caller: WalletCaller) -> list[Wallet]:
    """Return the caller's wallets that have an address, in the order in which they became usable.

    `openWallet` takes the first wallet of a chain, so a creation that finishes late must not come first.
    """
    since = Coalesce(Min("share_sets__activated_at"), "created_at")
    return list(caller_wallets(caller).exclude(address="").annotate(since=since).order_by("since", "pk"))


def signed_state(wallet: Wallet) -> WalletState | None:
    """Return the coordinator's copy of the wallet's signed state, or None under rules 1."""
    return WalletState.from_stored(wallet.state) if wallet.state else None


def _first_or_404[M: Model](rows: QuerySet[M], what: str) -> M:
    """Return the first row. Raises `WalletError` 404, which names `what`."""
    if (row := rows.first()) is None:
        raise not_found(what)
    return row


def load_live_sets(wallets: Sequence[Wallet]) -> list[ShareSet]:
    """Return the wallets' share sets that are active or that their signed states name, with their backups."""
    named = [each.id for state in filter(None, map(signed_state, wallets)) for each in state.sets]
    rows = ShareSet.objects.filter(Q(state=ShareSetState.ACTIVE) | Q(pk__in=named), wallet__in=wallets)
    return list(rows.prefetch_related("backups"))


def active_backups(wallet: Wallet, live_sets: Sequence[ShareSet] | None = None) -> list[Backup]:
    """Return the backups of the wallet's active share sets, oldest first. `live_sets` are its loaded sets.

    A set that the wallet signer has refilled has lost its rows, so every stored file is offered for it.
    """
    active = load_live_sets([wallet]) if live_sets is None else live_sets
    if state := signed_state(wallet):
        active = [each for each in active if str(each.pk) in {x.id for x in state.sets}]
    if found := [backup for each in active for backup in each.backups.all()]:
        return sorted(found, key=lambda each: (each.created_at, each.pk))
    return [
        Backup(
            share_set=refilled,
            id=file.pk,
            location=STORED_HERE,
            external_id=str(file.pk),
            password_encrypted=file.password_encrypted,
        )
        for refilled in active
        if refilled.is_refilled
        for file in wallet.stored_shares.order_by("created_at", "pk")
    ]


def backed_up_sets() -> QuerySet[ShareSet]:
    """Return the share sets that have a backup in a stored file, or at any other location."""
    # SQLite casts a UUID to text without hyphens.
    files = StoredShare.objects.annotate(name=Replace(Cast("pk", CharField()), Value("-")))
    file = files.filter(
        wallet=OuterRef("share_set__wallet"), name=Replace(OuterRef("external_id"), Value("-"))
    )
    backups = Backup.objects.filter(~Q(location=STORED_HERE) | Exists(file), share_set=OuterRef("pk"))
    return ShareSet.objects.filter(Exists(backups))


def wallets_without_backup() -> QuerySet[Wallet]:
    """Return the wallets under rules 1 whose active set has no known backup. Rules 2 always make one."""
    bare = ShareSet.objects.filter(state=ShareSetState.ACTIVE).exclude(
        Exists(backed_up_sets().filter(pk=OuterRef("pk")))
    )
    return Wallet.objects.filter(Exists(bare.filter(wallet=OuterRef("pk"))))


def list_backups(wallet: Wallet, ids: list[str] | None) -> list[tuple[Backup, StoredShare | None]]:
    """Return the backups of the wallet's active share sets, each with its stored ciphertext, if any.

    `ids` restricts the result to backups with these ids or external ids. None selects all backups.
    """
    stored = {str(share.pk): share for share in StoredShare.objects.filter(wallet=wallet)}
    return [
        (backup, stored.get(backup.external_id))
        for backup in active_backups(wallet)
        if ids is None or {str(backup.pk), backup.external_id} & set(ids)
    ]


def get_active_share_set(wallet: Wallet, share_set_id: str = "") -> ShareSet:
    """Return the active share set with this id, or the user's own active set if no id is given.

    Raises `WalletError` 400 for a malformed id, 404 for a set of another wallet, and 422 wallet_not_active or
    wallet_upgraded.
    """
    if wallet.state:
        raise upgraded()
    sets = ShareSet.objects.filter(wallet=wallet)
    if not share_set_id:
        default_set = sets.filter(type=ShareSetType.ROOT_USER, state=ShareSetState.ACTIVE).first()
        if default_set is None:
            raise not_active(
                "The wallet has no active share set yet. Finish its ceremony, then register its backup."
            )
        return default_set
    share_set = _first_or_404(sets.filter(pk=parse_uuid(share_set_id, "shareSetId")), "share set")
    if share_set.state != ShareSetState.ACTIVE:
        raise not_active(f"Share set {share_set.pk} is {share_set.state}. Use the active share set.")
    return share_set


def get_live_set(state: WalletState, share_set_id: str = "") -> LiveSet:
    """Return the state's set with this id, or else its first device's set, or else its backup's set.

    Raises `WalletError` 400 or 422.
    """
    wanted = share_set_id and str(parse_uuid(share_set_id, "shareSetId"))
    for each in (*state.devices, state.backup):
        if wanted in ("", each.id):
            return each
    raise not_active(f"Share set {wanted} is not one of the wallet's live share sets.")


def get_acting_set_id(state: WalletState, share_set_id: str) -> str:
    """Return the id of the device's set for one of Dynamic's requests. Raises `WalletError` 400 or 422.

    The result is "" if the request names none of several devices, so that the caller's own set acts.
    """
    live = get_live_set(state, share_set_id)
    if live.kind != DEVICE:
        raise not_active(f"Share set {live.id} is the backup's set, which can only add a device.")
    return live.id if share_set_id or len(state.devices) == 1 else ""


def get_ceremony(caller: WalletCaller, room_id: str) -> Ceremony:
    """Return the caller's ceremony in this room. Raises `WalletError` 400 or 404."""
    ceremonies = Ceremony.objects.filter(wallet__in=caller_wallets(caller)).select_related(
        "wallet", "new_set", "share_set"
    )
    return _first_or_404(ceremonies.filter(room_id=parse_uuid(room_id, "roomId")), "ceremony")


def find_wallets_with_same_key(wallet: Wallet) -> list[Wallet]:
    """Return the same user's earlier wallets that sign with the key of this imported wallet, oldest first.

    Other users' wallets are never returned, because that would tell one user about another.
    """
    if not (wallet.imported and wallet.root_key):
        return []
    earlier = Wallet.objects.filter(
        user=wallet.user_id,
        issuer__in=("", wallet.issuer),
        created_at__lt=wallet.created_at,
    ).filter(Q(counter__gt=0) | Q(share_sets__state__in=(ShareSetState.ACTIVE, ShareSetState.PENDING)))
    key, candidates = _signing_key(wallet), earlier.exclude(root_key="").distinct().order_by("created_at")
    return [other for other in candidates if _signing_key(other) == key]


def _signing_key(wallet: Wallet) -> bytes:
    # Root keys cannot be compared as text, because each import gets its own chain code.
    chain = wallet.on_chain()
    return ExtendedPublicKey.parse(wallet.root_key, chain.curve).derive(chain.path).key
