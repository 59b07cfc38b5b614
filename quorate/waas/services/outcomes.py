"""State changes of wallet ceremonies, caused by the wallet signer's reports, cancellation or expiry.

Nothing in this module activates a share set under rules 1.
"""

from datetime import timedelta
from typing import Any

from django.db import transaction
from django.db.models import Exists, OuterRef, Q
from django.utils import timezone

from foundation.app_settings import app_settings
from foundation.runtime import db_clock, pruning, pubsub
from mpc.certificate import Certificate, Statement
from mpc.errors import MPCError
from mpc.xpub import ExtendedPublicKey
from quorate.relay import services as relay
from quorate.relay.errors import RelayError
from quorate.waas.models import Ceremony, CeremonyState, ShareSet, ShareSetState, Wallet
from quorate.waas.services import states
from wire.codec.fields import WireError
from wire.wallets.room_session import is_bound_to_room
from wire.wallets.wallet_order import DOMAIN, EMPTY_ROOM_S, RoomInvitation, WalletOrder
from wire.wallets.wallet_state import Hello, Opening, Operation, WalletState

RUNNING_STATES = (CeremonyState.WAITING, CeremonyState.OPEN)
_WITHOUT_ABORT = ("cancelled", "expired", "given_up", "internal")


class InvalidReportError(Exception):
    """A wallet signer's report does not match its ceremony."""


def record_hello(*, ceremony: Ceremony, text: str, server_ids: list[str]) -> None:
    """Record the wallet signer's answer to an opening, and copy its state. Raises `WireError`.

    `server_ids` are the signer's parties in the acting sets. Only Dynamic's requests get them.
    """
    hello = Hello.verify(text, ceremony.signer_id)
    if hello.opening != ceremony.order:
        raise WireError("hello", "belongs to another ceremony")
    if hello.state and hello.state != ceremony.wallet.state:
        states.store_state(signer_id=ceremony.signer_id, text=hello.state)
    if ceremony.operation == Operation.STATUS:
        with transaction.atomic():
            _finish_ceremony(ceremony, state=CeremonyState.SUCCEEDED, hello=text)
    elif _lacks_acting_set(hello):
        detail = "The share set was revoked or replaced, or the wallet signer has lost its share."
        record_failure(ceremony=ceremony, code="wallet_not_active", detail=detail)
    else:
        ids = {"server_ids": server_ids or [hello.party], "new_server_ids": list(hello.new_parties)}
        _open(ceremony, text, hello.party, hello=text, **ids)


def _lacks_acting_set(hello: Hello) -> bool:
    """Return whether one of Dynamic's requests would be refused in the room. Other devices read the hello."""
    opening = Opening.from_text(hello.opening)
    if opening.nonce or not hello.state:
        return False
    return not any(
        opening.share_set_id in ("", each.id)
        and each.hash in hello.held
        and each.device_id not in hello.blocked
        for each in WalletState.from_stored(hello.state).devices
    )


def record_joined(*, ceremony: Ceremony, server_ids: list[str], new_server_ids: list[str]) -> None:
    """Record that the wallet signer's parties have joined the room. Repeating the report changes nothing."""
    invitation = RoomInvitation(parse_order(ceremony), (*server_ids, *new_server_ids))
    _open(ceremony, invitation.encode().decode(), server_ids=server_ids, new_server_ids=new_server_ids)


def _open(ceremony: Ceremony, purpose: str, party: str = "", **fields: Any) -> None:
    """Open a waiting ceremony, give its room its purpose, and notify the waiting client."""
    try:
        with transaction.atomic():
            waiting = Ceremony.objects.filter(pk=ceremony.pk, state=CeremonyState.WAITING)
            if not waiting.update(state=CeremonyState.OPEN, **fields):
                return
            relay.set_room_purpose(room_id=ceremony.room_id, size=ceremony.room_size, purpose=purpose)
            if party:
                # Under rules 2, the hello also joins the signer's party, which saves the signer a request.
                relay.join(room_id=ceremony.room_id, size=ceremony.room_size, name=party)
            pubsub.notify([ceremony_key(ceremony)])
    except RelayError as error:
        # The client supplied a room that does not fit this ceremony.
        record_failure(ceremony=ceremony, code=error.code, detail=error.message)


def record_success(*, ceremony: Ceremony, certificate: bytes) -> None:
    """Record that a ceremony has succeeded. `certificate` is that of the new share set, if there is one.

    Raises `InvalidReportError` if the certificate belongs to another ceremony or another key.
    """
    statement = _verify_certificate(ceremony, certificate) if ceremony.new_set else None
    with transaction.atomic():
        if not _finish_ceremony(ceremony, state=CeremonyState.SUCCEEDED):
            return
        if statement:
            _store_certificate(ceremony, statement, certificate)


def record_failure(*, ceremony: Ceremony, code: str, detail: str, party: str = "") -> None:
    """Record that a ceremony has failed or was refused, close its room and abandon its pending share set.

    The active share set continues to work.
    """
    with transaction.atomic():
        ended = _finish_ceremony(
            ceremony, state=CeremonyState.FAILED, code=code, detail=detail, failed_party=party
        )
        if ended:
            # Under rules 2, the device must still be able to read the signer's reason in the room.
            if not ceremony.hello or code in _WITHOUT_ABORT:
                relay.close_room(room_id=ceremony.room_id)
            if ceremony.new_set_id:
                _abandon_pending_sets(pk=ceremony.new_set_id)


def cancel(*, ceremony: Ceremony) -> None:
    """Cancel a ceremony for its user, and abandon its pending share set even if the ceremony has ended."""
    record_failure(ceremony=ceremony, code="cancelled", detail="the user cancelled the ceremony")
    if ceremony.new_set_id:
        _abandon_pending_sets(pk=ceremony.new_set_id)


def expire(**filters: Any) -> None:
    """Fail overdue ceremonies, and abandon pending share sets that were not activated in time.

    `filters` are lookups on `Ceremony` that restrict which ceremonies are examined.
    """
    now = db_clock.now()
    for ceremony in Ceremony.objects.filter(state__in=RUNNING_STATES, expires_at__lte=now, **filters):
        detail = "not all parties joined and finished the ceremony in time"
        record_failure(ceremony=ceremony, code="expired", detail=detail)
    late = Ceremony.objects.filter(
        new_set__state=ShareSetState.PENDING, new_set__until__lte=now, **filters
    ).values_list("new_set_id", flat=True)
    for set_id in late:
        _abandon_pending_sets(pk=set_id)


def has_empty_room() -> Q:
    """Return the condition for ceremonies whose user has had time to join the room, but has not joined."""
    is_joinable = Exists(relay.joinable_rooms().filter(pk=OuterRef("room_id")))
    return Q(is_joinable, created_at__lt=timezone.now() - timedelta(seconds=EMPTY_ROOM_S))


def parse_order(ceremony: Ceremony) -> WalletOrder:
    """Return the wallet order, the stored document that says what the ceremony must do."""
    return WalletOrder.parse(ceremony.order.encode())


def delete_old_ceremonies() -> None:
    """Delete ceremonies that ended long ago, except those that created a share set."""
    cutoff = timezone.now() - timedelta(seconds=app_settings.MAILBOX_RETENTION_S)
    expired = Ceremony.objects.filter(ended_at__lt=cutoff, new_set=None)
    pruning.run_in_turns({"ceremonies": pruning.delete_in_batches(expired, order_by="ended_at")})


def ceremony_key(ceremony: Ceremony) -> str:
    """Return the key on which a ceremony's state changes are announced (`foundation.runtime.pubsub`)."""
    return f"wallet-ceremony:{ceremony.pk}"


def _finish_ceremony(ceremony: Ceremony, **fields: Any) -> bool:
    """End a running ceremony with these field values. Return False if it has already ended."""
    running = Ceremony.objects.filter(pk=ceremony.pk, state__in=RUNNING_STATES)
    # The token and the signed message are no longer needed, so they are erased.
    if running.update(**fields, ended_at=timezone.now(), token="", message="") != 1:
        return False
    pubsub.notify([ceremony_key(ceremony)])
    return True


def _abandon_pending_sets(**filters: Any) -> None:
    ShareSet.objects.filter(state=ShareSetState.PENDING, **filters).update(
        state=ShareSetState.ABANDONED, until=None
    )


def _verify_certificate(ceremony: Ceremony, data: bytes) -> Statement:
    """Verify that a certificate matches the ceremony, its parties and its key, and return its statement."""
    try:
        certificate = Certificate.parse(data)
        certificate.verify()
    except MPCError as error:
        raise InvalidReportError(f"certificate: {error}") from None
    statement, order = certificate.statement, parse_order(ceremony)
    context = statement.context
    binding = ceremony.order.encode()
    if context.domain != DOMAIN or not is_bound_to_room(context, room_id=order.room_id, binding=binding):
        raise InvalidReportError("the certificate belongs to another ceremony")
    members = {participant.node_id for participant in context.participants[: context.receivers]}
    layout = (context.threshold, context.receivers)
    if layout != (order.threshold, order.participants) or not set(order.client_ids) < members:
        raise InvalidReportError("the certificate has different parties or a different threshold")
    wallet = ceremony.wallet
    if wallet.root_key and _root_key(wallet, statement) != wallet.root_key:
        raise InvalidReportError("the certificate is for another key")
    return statement


def _store_certificate(ceremony: Ceremony, statement: Statement, certificate: bytes) -> None:
    """Store a verified certificate in the pending set, and give a new wallet its root key and address."""
    client_ids = parse_order(ceremony).client_ids
    members = [party.node_id for party in statement.context.participants[: statement.context.receivers]]
    ShareSet.objects.filter(made_by=ceremony).update(
        certificate=certificate,
        certificate_hash=statement.certificate_hash().hex(),
        client_ids=[party_id for party_id in members if party_id in client_ids],
        server_ids=[party_id for party_id in members if party_id not in client_ids],
    )
    wallet = ceremony.wallet
    root_key = _root_key(wallet, statement)
    chain = wallet.on_chain()
    address = chain.derive_address(ExtendedPublicKey.parse(root_key, chain.curve))
    Wallet.objects.filter(pk=wallet.pk, root_key="").update(root_key=root_key, address=address)


def _root_key(wallet: Wallet, statement: Statement) -> str:
    """Return the extended root public key that the certificate states for the wallet's curve."""
    result = statement.result(wallet.on_chain().curve)
    return ExtendedPublicKey(result.curve, result.root_key, result.chain_code).encode()
