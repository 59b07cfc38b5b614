"""Services that start wallet ceremonies, each in a room for the wallet signer and the user's parties."""

from dataclasses import replace
from datetime import timedelta
from hashlib import sha256
from typing import Any
from uuid import UUID, uuid4, uuid7

from django.db import IntegrityError, transaction
from django.utils import timezone

from chains.wallet_chains import ChainError, get_wallet_chain
from foundation.app_settings import app_settings
from foundation.runtime import db_clock, pubsub
from mpc.encoding import tagged_hash
from mpc.xpub import ExtendedPublicKey
from quorate.relay import services as relay
from quorate.waas.authentication import WalletCaller, authenticate
from quorate.waas.errors import WalletError, malformed
from quorate.waas.models import Ceremony, CeremonyState, ShareSet, ShareSetState, Wallet, WalletUser
from quorate.waas.selectors import caller_wallets, get_active_share_set, get_wallet
from quorate.waas.services.outcomes import RUNNING_STATES, expire, has_empty_room, parse_order
from quorate.waas.services.states import announce
from quorate.waas.share_layouts import ShareLayout, layout_of, validate_layout
from vaults.errors import RateLimitError
from wire.wallets.wallet_order import WalletOperation, WalletOrder
from wire.wallets.wallet_state import Hello, Opening, Operation

_RETRY_S = 10


def create_wallet(
    *,
    caller: WalletCaller,
    chain: str,
    address_type: str,
    layout: ShareLayout,
    client_ids: list[str],
    imported: bool = False,
    idempotency_key: str = "",
) -> Ceremony:
    """Create a wallet, and start the ceremony that generates its key or shares an `imported` key.

    Repeating a request with the same `idempotency_key` returns the same ceremony. Raises `WalletError` 422.
    """
    operation = WalletOperation.IMPORT if imported else WalletOperation.CREATE
    validate_layout(layout, client_ids)
    _check_chain(chain, address_type)
    try:
        with transaction.atomic():
            user, _ = WalletUser.objects.get_or_create(
                environment=caller.environment, subject=caller.token.subject
            )
            wallet = Wallet.objects.create(
                id=uuid7(),
                user=user,
                issuer=caller.token.issuer,
                chain=chain,
                address_type=address_type,
                imported=imported,
            )
            return _create_ceremony(
                caller, wallet, operation, layout, client_ids=client_ids, idempotency_key=idempotency_key
            )
    except IntegrityError:
        existing = _find_by_idempotency_key(caller, idempotency_key)
        if existing is None:
            raise
        if (existing.wallet.chain, existing.wallet.address_type) != (chain, address_type):
            raise _idempotency_mismatch_error() from None
        return _require_same_order(existing, operation, layout, client_ids)


def refresh(*, caller: WalletCaller, wallet: Wallet, share_set: ShareSet) -> Ceremony:
    """Start a key share refresh for the same parties, or return the pending refresh of this set."""
    return _start_share_change(
        caller, wallet, WalletOperation.REFRESH, share_set, layout_of(share_set), share_set.client_ids
    )


def reshare(
    *, caller: WalletCaller, wallet: Wallet, share_set: ShareSet, layout: ShareLayout, client_ids: list[str]
) -> Ceremony:
    """Start a reshare to another threshold or other client parties. Raises `WalletError` 422.

    `client_ids` lists all client parties of the new set.
    """
    validate_layout(layout, client_ids)
    staying = len({*client_ids} & {*share_set.client_ids}) + min(layout.server, share_set.server_shares)
    if staying < share_set.threshold:
        message = (
            f"At least {share_set.threshold} holders of the old share set must also be in the new share set."
        )
        raise WalletError(422, "invalid_key_shares_length", message)
    return _start_share_change(caller, wallet, WalletOperation.RESHARE, share_set, layout, client_ids)


def sign(
    *,
    caller: WalletCaller,
    wallet: Wallet,
    share_set: ShareSet,
    message: str,
    formatted: bool,
    address_type: str,
    room_id: UUID | None,
    idempotency_key: str = "",
) -> Ceremony:
    """Start a ceremony in which t parties sign `message`. Raises `WalletError`.

    `room_id` is a room that was created in advance, or None to create a new room.
    """
    try:
        chain = wallet.on_chain(address_type)
        chain.signing_item(
            message, formatted=formatted, root=ExtendedPublicKey.parse(wallet.root_key, chain.curve)
        )
    except ChainError as error:
        raise malformed("message", str(error)) from None
    message_hash = sha256(message.encode()).hexdigest()
    address_type = address_type or wallet.address_type
    try:
        with transaction.atomic():
            return _create_ceremony(
                caller,
                wallet,
                WalletOperation.SIGN,
                share_set=share_set,
                room_id=room_id,
                idempotency_key=idempotency_key,
                message=message,
                message_hash=message_hash,
                formatted=formatted,
                address_type=address_type,
            )
    except IntegrityError:
        existing = _find_by_idempotency_key(caller, idempotency_key)
        if existing is None:
            raise WalletError(422, "room_unusable", "roomId: the room has already been used") from None
        order = parse_order(existing)
        requested = (wallet.pk, message_hash, formatted, address_type)
        if requested != (existing.wallet_id, order.message_hash, order.formatted, order.address_type):
            raise _idempotency_mismatch_error() from None
        return existing


def export(*, caller: WalletCaller, wallet: Wallet, share_set: ShareSet, recipient: str) -> Ceremony:
    """Start a ceremony that reveals the whole key to the user's party `recipient`.

    The wallet counts as exported from this moment on (R19).
    """
    with transaction.atomic():
        Wallet.objects.filter(pk=wallet.pk, exported_at=None).update(exported_at=timezone.now())
        ceremony = _create_ceremony(
            caller, wallet, WalletOperation.EXPORT, share_set=share_set, recipient=recipient
        )
        announce(caller.environment, "quorate.wallet.exported", wallet_id=str(wallet.pk), recipient=recipient)
    return ceremony


def open_room(
    *,
    caller: WalletCaller,
    opening: Opening,
    idempotency_key: str,
    message: str = "",
    expects_files: bool = False,
    joins_open_room: bool = False,
) -> Ceremony:
    """Start a ceremony under rules 2, in a new room unless the opening names one. Raises `WalletError`.

    Only the wallet signer judges the request, because this database may be older than the wallet. With
    `joins_open_room`, a refresh gets the room that Dynamic's call has opened for its set, if there is one.
    """
    _check_chain(opening.chain, opening.address_type)
    wallet = caller_wallets(caller).filter(pk=opening.wallet_id).first() or _reserve_wallet(caller, opening)
    try:
        with transaction.atomic():
            if joins_open_room and (found := _find_open_refresh(caller, opening, idempotency_key)):
                return found
            _check_open_ceremony_limits(caller)
            is_status = opening.operation is Operation.STATUS
            room_id = opening.room_id or str(uuid4() if is_status else relay.create_room(size=2).pk)
            fields = {"message": message, "expects_files": expects_files}
            return _offer(caller, wallet, replace(opening, room_id=room_id), idempotency_key, **fields)
    except IntegrityError:
        existing = _find_by_idempotency_key(caller, idempotency_key, is_opening=True)
        if existing is None:
            raise WalletError(422, "room_unusable", "roomId: the room has already been used") from None
        order = replace(opening, room_id=str(existing.room_id)).encode().decode()
        if order != existing.order or (existing.state in RUNNING_STATES and message != existing.message):
            raise _idempotency_mismatch_error() from None
        return existing


def _find_open_refresh(caller: WalletCaller, opening: Opening, idempotency_key: str) -> Ceremony | None:
    """Return a refresh that Dynamic's call has opened, and that the opening's set can still finish."""
    # The lock gives concurrent calls one room.
    wallet = Wallet.objects.select_for_update(no_key=True).get(pk=opening.wallet_id)
    if _find_by_idempotency_key(caller, idempotency_key, is_opening=True):
        return None
    running = wallet.ceremonies.filter(state__in=RUNNING_STATES, expires_at__gt=db_clock.now_for_write())
    # A device can also use a room that names no set.
    set_ids = {opening.share_set_id, ""} if opening.nonce else {opening.share_set_id}
    for ceremony in running.filter(operation=Operation.REFRESH, new_set=None).order_by("-created_at"):
        other = Opening.from_text(ceremony.order)
        if not other.nonce and other.share_set_id in set_ids and _is_usable(ceremony, wallet):
            return ceremony
    return None


def _is_usable(ceremony: Ceremony, wallet: Wallet) -> bool:
    """Return whether the wallet signer would still accept the room's token and state."""
    try:
        authenticate(ceremony.token)
    except WalletError:
        return False
    return not ceremony.hello or Hello.from_stored(ceremony.hello).state == wallet.state


def _reserve_wallet(caller: WalletCaller, opening: Opening) -> Wallet:
    """Create a wallet's row without an address. Raises `WalletError` 404 if it is another user's."""
    user, _ = WalletUser.objects.get_or_create(environment=caller.environment, subject=caller.token.subject)
    owner = {"user": user, "issuer": caller.token.issuer}
    Wallet.objects.get_or_create(
        pk=opening.wallet_id, defaults={**owner, "chain": opening.chain, "address_type": opening.address_type}
    )
    return get_wallet(caller, opening.wallet_id)


def create_rooms(*, size: int, count: int) -> list[UUID]:
    """Create rooms for later signatures. The first ceremony that names a room uses it up."""
    return [relay.create_room(size=size).pk for _ in range(count)]


def _start_share_change(
    caller: WalletCaller,
    wallet: Wallet,
    operation: WalletOperation,
    source: ShareSet,
    layout: ShareLayout,
    client_ids: list[str],
) -> Ceremony:
    """Start a refresh or a reshare of `source`, or return the identical pending ceremony."""
    expire(wallet=wallet)
    if pending := _find_pending_change(wallet, operation, source, layout, client_ids):
        # Replace the stored token, which is useless to the wallet signer if it expires before the signer
        # joins.
        Ceremony.objects.filter(pk=pending.pk, state=CeremonyState.WAITING).update(token=caller.text)
        return pending
    try:
        with transaction.atomic():
            ceremony = _create_ceremony(
                caller, wallet, operation, layout, client_ids=client_ids, share_set=source
            )
            # Until the new set became the only pending one, another set could supersede the source.
            get_active_share_set(wallet, str(source.pk))
            return ceremony
    except IntegrityError:
        # A concurrent request created the pending set first, which the unique constraint detected.
        pending = _find_pending_change(wallet, operation, source, layout, client_ids)
        if pending is None:
            raise
        return pending


def _find_pending_change(
    wallet: Wallet, operation: WalletOperation, source: ShareSet, layout: ShareLayout, client_ids: list[str]
) -> Ceremony | None:
    """Return the wallet's pending ceremony if it makes the same change, or None if none is pending.

    Raises `WalletError` 422 if a different change is pending (R24).
    """
    pending = Ceremony.objects.filter(new_set__wallet=wallet, new_set__state=ShareSetState.PENDING)
    ceremony = pending.select_related("new_set", "wallet").first()
    if ceremony is None:
        return None
    if ceremony.share_set_id != source.pk:
        raise _pending_error(ceremony)
    return _require_same_order(ceremony, operation, layout, client_ids)


def _require_same_order(
    ceremony: Ceremony, operation: WalletOperation, layout: ShareLayout, client_ids: list[str]
) -> Ceremony:
    """Return `ceremony` if its operation, layout and parties match. Raises `WalletError` 422 if not."""
    order = parse_order(ceremony)
    requested = (operation, layout.threshold, layout.server, sorted(client_ids))
    if requested != (order.operation, order.threshold, order.server_shares, sorted(order.client_ids)):
        raise _pending_error(ceremony)
    return ceremony


def _create_ceremony(
    caller: WalletCaller,
    wallet: Wallet,
    operation: WalletOperation,
    layout: ShareLayout | None = None,
    *,
    client_ids: list[str] | None = None,
    share_set: ShareSet | None = None,
    room_id: UUID | None = None,
    idempotency_key: str = "",
    message: str = "",
    **details: Any,
) -> Ceremony:
    """Create a ceremony with its room and its order in the caller's transaction, and notify the signer.

    `layout` describes the share set to create, if any. `details` are additional fields of the order.
    """
    _check_open_ceremony_limits(caller)
    new_set = None
    if layout is not None:
        new_set = ShareSet.objects.create(
            wallet=wallet,
            threshold=layout.threshold,
            client_shares=layout.client,
            server_shares=layout.server,
            until=db_clock.now() + timedelta(seconds=app_settings.WALLET_PENDING_S),
        )
    size = layout.size if layout else share_set.threshold if share_set else 0
    room_id = room_id or relay.create_room(size=size).pk
    order = WalletOrder(
        operation=operation,
        environment_id=str(caller.environment.pk),
        wallet_id=str(wallet.pk),
        room_id=str(room_id),
        chain=wallet.chain,
        imported=wallet.imported,
        share_set=share_set.certificate_hash if share_set else "",
        threshold=layout.threshold if layout else 0,
        old_threshold=share_set.threshold if share_set and operation is WalletOperation.RESHARE else 0,
        client_ids=tuple(client_ids or ()),
        server_shares=layout.server if layout else 0,
        **{"address_type": wallet.address_type, **details},
    )
    return _offer(
        caller, wallet, order, idempotency_key, share_set=share_set, new_set=new_set, message=message
    )


def _offer(
    caller: WalletCaller, wallet: Wallet, order: WalletOrder | Opening, idempotency_key: str, **fields: Any
) -> Ceremony:
    """Store a ceremony in the caller's transaction, and notify the wallet signer."""
    ceremony = Ceremony.objects.create(
        wallet=wallet,
        signer=caller.environment.signer,
        operation=order.operation,
        room_id=UUID(order.room_id),
        order=order.encode().decode(),
        token=caller.text,
        once=_hash_idempotency_key(caller, idempotency_key) if idempotency_key else None,
        expires_at=db_clock.now() + timedelta(seconds=app_settings.CEREMONY_DEADLINE_S),
        **fields,
    )
    pubsub.notify([signer_key(ceremony.signer_id)])
    if order.operation is not Operation.STATUS:
        detail = {"operation": order.operation.value, "room_id": order.room_id}
        caller.actor.record_audit_event(
            "wallet.ceremony_opened", f"wallet:{wallet.pk}", detail, caller.environment.organisation_id
        )
    return ceremony


def _check_chain(chain: str, address_type: str) -> None:
    try:
        get_wallet_chain(chain, address_type)
    except ChainError as error:
        raise WalletError(422, error.code, str(error)) from None


def _check_open_ceremony_limits(caller: WalletCaller) -> None:
    """Raise `RateLimitError` if the user or the environment has too many open ceremonies.

    Each open ceremony occupies parties of the wallet signer, which other applications may share. The signer
    waits in only a few empty rooms, so such a room counts only against its own user.
    """
    signer = caller.environment.signer_id
    running = Ceremony.objects.filter(
        signer=signer, state__in=RUNNING_STATES, expires_at__gt=db_clock.now_for_write()
    )
    if running.count() < min(app_settings.WALLET_CEREMONIES, app_settings.ENVIRONMENT_CEREMONIES):
        return
    for scope, ceremonies, limit in (
        ("user", running.filter(wallet__in=caller_wallets(caller)), app_settings.WALLET_CEREMONIES),
        (
            "application",
            running.filter(~has_empty_room(), wallet__user__environment=caller.environment),
            app_settings.ENVIRONMENT_CEREMONIES,
        ),
    ):
        if (count := ceremonies.count()) >= limit:
            raise RateLimitError(
                f"This {scope} already has {count} open ceremonies. Finish or cancel a ceremony first.",
                _RETRY_S,
            )


def signer_key(node_id: str) -> str:
    """Return the key on which new work for a wallet signer is announced (`foundation.runtime.pubsub`)."""
    return f"wallet-signer:{node_id}"


def _find_by_idempotency_key(
    caller: WalletCaller, idempotency_key: str, *, is_opening: bool = False
) -> Ceremony | None:
    """Return the ceremony that the caller started earlier with this idempotency key, or None."""
    if not idempotency_key:
        return None
    ceremony = Ceremony.objects.filter(once=_hash_idempotency_key(caller, idempotency_key)).first()
    if ceremony and is_opening == bool(ceremony.share_set_id or ceremony.new_set_id):
        raise _idempotency_mismatch_error()
    # The stored hashes do not include the issuer.
    if ceremony and not caller_wallets(caller).filter(pk=ceremony.wallet_id).exists():
        raise _idempotency_mismatch_error()
    return ceremony


def _hash_idempotency_key(caller: WalletCaller, idempotency_key: str) -> str:
    parts = (str(caller.environment.pk), caller.token.subject, idempotency_key)
    return tagged_hash("quorate/wallet-call/v1", *(part.encode() for part in parts)).hex()


def _pending_error(ceremony: Ceremony) -> WalletError:
    message = (
        f"Another {ceremony.operation} ceremony is pending in room {ceremony.room_id}. "
        "Finish or cancel it first."
    )
    return WalletError(422, "ceremony_pending", message)


def _idempotency_mismatch_error() -> WalletError:
    return WalletError(
        422, "idempotency_mismatch", "x-idempotency-key: was already used for a different request"
    )
