"""The coordinator's copy of the wallet signer's records, which the signer also refills after a restore."""

from collections.abc import Collection
from hashlib import sha256
from uuid import UUID, uuid4

from django.db import transaction
from django.utils import timezone

from foundation.events import outbox
from mpc.certificate import Certificate
from mpc.xpub import ExtendedPublicKey
from quorate.waas.models import Environment, ShareSet, ShareSetState, ShareSetType, Wallet, WalletUser
from quorate.waas.selectors import signed_state
from quorate.waas.wallet_ids import earliest_time
from vaults.actors import Actor
from vaults.selectors import parse_id
from wire.codec.fields import WireError
from wire.wallets.wallet_report import ListedSet, Listing, WalletReport
from wire.wallets.wallet_state import DEVICE, LiveSet, WalletState

_LIVE = (ShareSetState.ACTIVE, ShareSetState.PENDING)


@transaction.atomic
def store_state(*, signer_id: str, text: str) -> None:
    """Store a signed state if it is newer than the stored one, and announce it. Raises `WireError`."""
    state = WalletState.verify(text, signer_id)
    wallet, user = _lock_wallet(signer_id, state)
    if state.counter <= wallet.counter:
        return
    previous, environment = signed_state(wallet), user.environment
    if not wallet.root_key:
        wallet.created_at = earliest_time(wallet.created_at, wallet.pk, *(x.created_at for x in state.sets))
    wallet.user, wallet.issuer, wallet.state, wallet.counter = user, state.issuer, text, state.counter
    _set_key(wallet, Listing(state.chain, state.address_type, imported=False), state.root_key)
    if state.exported and not wallet.exported_at:
        wallet.exported_at = timezone.now()
        announce(environment, "quorate.wallet.exported", wallet_id=state.wallet_id, recipient="")
    wallet.save()
    wallet.share_sets.filter(state__in=_LIVE).update(
        state=ShareSetState.SUPERSEDED, until=None, activation_token=""
    )
    retired = find_files(wallet, {*previous.backup_files} - {*state.backup_files}) if previous else {}
    wallet.stored_shares.filter(pk__in=[pk for ids in retired.values() for pk in ids]).delete()
    actor = Actor(f"wallet_user:{state.subject}", environment.organisation)
    for each in state.sets:
        if not previous or each not in previous.sets:
            announce_activation(actor, environment, wallet.pk, each.id, each.hash)


@transaction.atomic
def store_report(*, signer_id: str, report: WalletReport) -> Listing | None:
    """Store the signer's record of a wallet, and return the listing if the signer lacks it.

    Raises `WireError`, `MPCError` or `ChainError`.
    """
    if report.state:
        store_state(signer_id=signer_id, text=report.state)
    wallet, user = _lock_wallet(signer_id, report)
    if not wallet.state and report.revision > wallet.revision and report.listing and report.certificate:
        _refill(wallet, user, report, report.listing)
    wallet.revision = report.revision
    wallet.save()
    if wallet.state or report.listing or not wallet.root_key:
        return None
    live = wallet.share_sets.filter(state__in=_LIVE).exclude(certificate_hash="")
    sets = tuple(ListedSet(each.certificate_hash, str(each.pk)) for each in live)
    return Listing(wallet.chain, wallet.address_type, wallet.imported, sets)


def record_set(wallet: Wallet, live: LiveSet) -> ShareSet:
    """Return the row of a set under rules 2, to which its backups can refer."""
    kind = ShareSetType.ROOT_USER if live.kind == DEVICE else ShareSetType.OFFLINE_RECOVERY
    values = {"type": kind, "state": ShareSetState.LISTED, "certificate_hash": live.hash}
    layout = {"threshold": 2, "client_shares": 1, "server_shares": 1}
    return ShareSet.objects.get_or_create(pk=live.id, wallet=wallet, defaults=values | layout)[0]


def find_files(wallet: Wallet, hashes: Collection[str]) -> dict[str, list[UUID]]:
    """Return the ids of the wallet's stored files that have each of these hashes, oldest first."""
    found: dict[str, list[UUID]] = {}
    for file in wallet.stored_shares.order_by("created_at") if hashes else ():
        if (digest := sha256(file.content.encode()).hexdigest()) in hashes:
            found.setdefault(digest, []).append(file.pk)
    return found


def announce(environment: Environment, type: str, **fields: str) -> None:
    """Emit a webhook event about a wallet. Call this in the transaction that changes the wallet."""
    data = {"data_type": "Wallet", "environment_id": str(environment.pk), **fields}
    outbox.emit(organisation_id=str(environment.organisation_id), type=type, data=data)


def announce_activation(
    actor: Actor, environment: Environment, wallet_id: UUID, set_id: UUID | str, certificate_hash: str
) -> None:
    """Emit the webhook event and the audit event for a share set that has come into use."""
    ids = {"wallet_id": str(wallet_id), "share_set_id": str(set_id)}
    announce(environment, "quorate.wallet.share_set_activated", **ids)
    detail = {"share_set": str(set_id), "certificate_hash": certificate_hash}
    actor.record_audit_event(
        "wallet.share_set_activated", f"wallet:{wallet_id}", detail, environment.organisation_id
    )


def _lock_wallet(signer_id: str, record: WalletState | WalletReport) -> tuple[Wallet, WalletUser]:
    """Return the wallet's locked row and the user whom the signer names, and create what is missing."""
    environment_id, wallet_id = parse_id(record.environment_id), parse_id(record.wallet_id)
    environment = environment_id and Environment.objects.filter(signer=signer_id, pk=environment_id).first()
    if not environment or not wallet_id:
        raise WireError(record.wallet_id, f"the environment {record.environment_id} is not this signer's")
    user, _ = WalletUser.objects.get_or_create(environment=environment, subject=record.subject)
    wallet, _ = Wallet.objects.select_for_update(no_key=True).get_or_create(
        pk=wallet_id, defaults={"user": user, "issuer": record.issuer}
    )
    # A row that is only reserved must not keep a wallet from its owner after a restore.
    if wallet.user.environment_id != environment.pk and (wallet.root_key or wallet.share_sets.exists()):
        raise WireError(record.wallet_id, "belongs to another environment")
    return wallet, user


def _set_key(wallet: Wallet, listing: Listing, root_key: str) -> None:
    wallet.chain, wallet.address_type, wallet.imported = listing.chain, listing.address_type, listing.imported
    chain = wallet.on_chain()
    wallet.root_key, wallet.address = (
        root_key,
        chain.derive_address(ExtendedPublicKey.parse(root_key, chain.curve)),
    )


def _refill(wallet: Wallet, user: WalletUser, report: WalletReport, listing: Listing) -> None:
    """Activate the signer's active set under rules 1, unless this database knows a later one."""
    certificate = Certificate.parse(report.certificate)
    context, digest = certificate.statement.context, certificate.hash().hex()
    root_key = certificate.statement.root_extended_public_keys()[context.curves[0]]
    if wallet.root_key not in ("", root_key):
        return
    if report.exported:
        wallet.exported_at = wallet.exported_at or timezone.now()
    sets = ShareSet.objects.filter(wallet=wallet)
    active = sets.filter(state=ShareSetState.ACTIVE).first()
    if active and (
        active.certificate_hash == digest
        or Certificate.parse(bytes(active.certificate)).statement.context.epoch > context.epoch
    ):
        return
    certificate.verify()
    wallet.user, wallet.issuer = user, report.issuer
    wallet.created_at = earliest_time(wallet.created_at, wallet.pk)
    _set_key(wallet, listing, root_key)
    sets.filter(state=ShareSetState.ACTIVE).update(state=ShareSetState.SUPERSEDED, activation_token="")
    sets.filter(state=ShareSetState.PENDING).update(state=ShareSetState.ABANDONED, until=None)
    set_id = next((parse_id(each.id) for each in listing.sets if each.hash == digest), None) or uuid4()
    holders = [party.node_id for party in context.participants[: context.receivers]]
    client_ids = [party_id for party_id in holders if party_id not in report.server_ids]
    fields = {
        "state": ShareSetState.ACTIVE,
        "threshold": context.threshold,
        "client_shares": len(client_ids),
        "server_shares": len(report.server_ids),
        "client_ids": client_ids,
        "server_ids": list(report.server_ids),
        "certificate": report.certificate,
        "certificate_hash": digest,
        "is_refilled": True,
    }
    ShareSet.objects.update_or_create(pk=set_id, wallet=wallet, defaults=fields)
