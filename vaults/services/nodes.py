"""Services for signer nodes: enrolment with a single-use code, holder cards and ownership."""

import secrets
from datetime import timedelta
from hashlib import sha256

from django.db import IntegrityError, transaction
from django.utils import timezone

from foundation.events import outbox
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, as_api_errors, invalid, wrong_state
from vaults.models import EnrolmentCode, Member, Node, NodeKind, Organisation
from vaults.revocations import changes, kinds
from vaults.text_validation import validate_name
from wire.codec.canonical_json import Json
from wire.holders.holder_card import HolderCard

_CODE_LIFETIME_S = 7 * 24 * 3600
# A node that `restore_node` recreated has a name with this prefix until it enrols again.
_RESTORED_NAME_PREFIX = "Restored"
_MAX_CODE = 100
_MAX_SOFTWARE = 32
_CARD_KIND = {NodeKind.API: "api", NodeKind.SERVICE: "service"}


def create_enrolment_code(
    *,
    actor: Actor,
    organisation: Organisation | None,
    name: str,
    service: bool = False,
    owner: Member | None = None,
    lifetime_s: int = _CODE_LIFETIME_S,
    replace_unused: bool = False,
    code: str = "",
) -> str:
    """Create and return a single-use code with which one node can enrol. Only its hash is stored.

    `name` becomes the node's display name. With `service`, the code is for a service signer, which belongs to
    no organisation. With `replace_unused`, the unused codes of `owner` expire. `code` is random
    unless the caller has generated it.
    """
    name = validate_name(name, field="name", max_length=100)
    if service == (organisation is not None):
        raise invalid(
            "organisation", "must be omitted for a service signer, and is required for any other node"
        )
    if owner is not None and owner.organisation_id != (organisation.pk if organisation else None):
        raise invalid("owner", "is not a member of the organisation")
    if code and changes.find_value("enrolment_code", hash_code(code)[:12]):
        raise wrong_state("This code has been used or withdrawn. Generate a new one.", "code")
    code = code or secrets.token_hex(20)
    with transaction.atomic():
        if replace_unused and owner is not None:
            expire_enrolment_codes(owner)
        row = EnrolmentCode.objects.create(
            organisation=organisation,
            owner=owner,
            kind=NodeKind.SERVICE if service else NodeKind.API,
            name=name,
            code_hash=hash_code(code),
            expires_at=timezone.now() + timedelta(seconds=lifetime_s),
        )
        actor.record_change("enrolment_code.created", row, {"name": name})
    return code


def expire_enrolment_codes(*owners: Member) -> None:
    """Invalidate the members' unused enrolment codes. The caller records the reason in the audit log."""
    codes = EnrolmentCode.objects.filter(owner__in=owners, used_at=None)
    for code in codes.filter(expires_at__gt=timezone.now()):
        _note_spent(code)
    codes.update(expires_at=timezone.now())


def _note_spent(code: EnrolmentCode) -> None:
    # A restored database gives the id out again, and this part of the hash is too short to test a guess.
    changes.note("enrolment_code", code.code_hash[:12])


def enrol_node(*, code: Json, holder_card: Json, software: Json) -> Node:
    """Enrol the node that `holder_card` describes, using `code`. The same node may repeat the request.

    The caller must have verified that the card's own key signed the request (proof of possession). Raises
    ServiceError 2006 for an invalid card. Raises 2025 if the code is unknown, used or expired, or if the node
    has enrolled with another code.
    """
    if not isinstance(code, str) or not 0 < len(code) <= _MAX_CODE:
        raise invalid("code", "must be the enrolment code as a string")
    if not isinstance(software, str) or len(software) > _MAX_SOFTWARE or not software.isprintable():
        raise invalid("software", f"must be at most {_MAX_SOFTWARE} printable characters")
    with as_api_errors():
        card = HolderCard.from_json(holder_card)
    row = (
        EnrolmentCode.objects.filter(code_hash=hash_code(code)).select_related("organisation", "node").first()
    )
    if row is None:
        raise _code_rejected("is unknown")
    if row.used_at is not None:
        return _resolve_repeated_enrolment(row, card)
    if row.expires_at <= timezone.now():
        raise _code_rejected("has expired")
    kind = _CARD_KIND[NodeKind(row.kind)]
    if card.kind != kind:
        raise invalid("holder_card.card.kind", f"the code is for a node of kind {kind}")
    with transaction.atomic():
        node = _create_node(row, card, software)
        if node is None:
            # Either the node sent two requests concurrently, or it has enrolled with another code.
            row.refresh_from_db()
            return _resolve_repeated_enrolment(row, card)
        unused = EnrolmentCode.objects.filter(pk=row.pk, used_at=None)
        if unused.update(used_at=node.enrolled_at, node=node) != 1:
            raise _code_rejected("was used by another node")
        _note_spent(row)
        if row.organisation is not None:
            outbox.emit(
                organisation_id=str(row.organisation.pk),
                type="quorate.node.enrolled",
                data={"data_type": "Node", "tss_node_id": node.tss_node_id, "name": node.name},
            )
        detail = {"name": node.name, "code": row.pk}
        Actor.of_node(node).record_change("node.enrolled", node, detail)
    return node


def restore_node(*, organisation: Organisation, card: HolderCard) -> Node:
    """Recreate a holder's node that is missing from a restored database, in the caller's transaction.

    `card` comes from the roster of a share set that the node is certified to hold. The node gets its name and
    owner when it next enrols. Until then a service signer is an ordinary node of this organisation, because
    only an enrolment code may offer it to the others.
    """
    node, _ = Node.objects.get_or_create(
        tss_node_id=card.node_id,
        defaults={
            "organisation": organisation,
            "kind": NodeKind.API,
            "name": f"{_RESTORED_NAME_PREFIX} {card.node_id[:10]}",
            "signing_key": card.signing_key.hex(),
            "holder_card": card.to_json(),
            "card_version": card.version,
        },
    )
    return node


def publish_card(*, node: Node, card: HolderCard) -> None:
    """Store the node's new holder card, which all future rosters will contain (R7).

    The caller must have verified the card's signature. Publishing the same card again changes nothing. Raises
    ServiceError 2006 if the card has another node id or kind, or 2029 if it is not newer than the stored
    card.
    """
    if card.node_id != node.tss_node_id:
        raise invalid("card.node_id", "belongs to another node")
    if card.kind != _CARD_KIND[NodeKind(node.kind)]:
        raise invalid("card.kind", "cannot change after enrolment")
    if node.holder_card == card.to_json():
        return
    older = Node.objects.filter(pk=node.pk, card_version__lt=card.version)
    with transaction.atomic():
        if older.update(holder_card=card.to_json(), card_version=card.version) != 1:
            raise wrong_state(
                "The coordinator already has a newer card of this node, "
                "or a different card with this version."
            )
        detail = {"version": card.version, "method": card.method, "passkeys": len(card.credentials)}
        Actor.of_node(node).record_change("node.card_changed", node, detail)


def assign_node_owner(*, actor: Actor, node: Node, owner: Member | None) -> Node:
    """Make `owner` the one member who owns the node, or remove the owner if it is None."""
    if owner is not None and owner.organisation_id != node.organisation_id:
        raise invalid("owner", "is not a member of the node's organisation")
    with transaction.atomic():
        if Node.objects.filter(pk=node.pk, owner=node.owner_id).update(owner=owner) != 1:
            raise wrong_state(
                "The node's owner was just changed by someone else. Reload and try again.", "owner"
            )
        if node.organisation_id is not None:
            outbox.emit(
                organisation_id=str(node.organisation_id),
                type="quorate.node.owner_assigned",
                data={
                    "data_type": "Node",
                    "tss_node_id": node.tss_node_id,
                    "owner_member_id": str(owner.pk) if owner else None,
                },
            )
        changes.note("node.owner", node.pk, str(owner.pk) if owner else kinds.NOTHING)
        detail = {"owner": str(owner.pk) if owner else ""}
        actor.record_change("node.owner_assigned", node, detail)
    node.owner = owner
    return node


def _create_node(row: EnrolmentCode, card: HolderCard, software: str) -> Node | None:
    """Create the node for the enrolment code `row`. Return None if the node has already enrolled."""
    try:
        with transaction.atomic():
            return Node.objects.create(
                tss_node_id=card.node_id,
                organisation=row.organisation,
                owner=row.owner,
                kind=row.kind,
                name=row.name,
                signing_key=card.signing_key.hex(),
                holder_card=card.to_json(),
                card_version=card.version,
                software=software,
            )
    except IntegrityError:
        return _adopt_restored_node(row, card)


def _adopt_restored_node(row: EnrolmentCode, card: HolderCard) -> Node | None:
    """Give the code's name and owner to a node that `restore_node` created and that has not enrolled since.

    Returns the node, or None if there is no such node.
    """
    existing = Node.objects.filter(pk=card.node_id)
    restored = existing.filter(name__startswith=_RESTORED_NAME_PREFIX, holder_card__card__kind=card.kind)
    if row.organisation is not None:
        restored = restored.filter(organisation=row.organisation)
    never_enrolled = restored.exclude(pk__in=EnrolmentCode.objects.exclude(node=None).values("node"))
    if not never_enrolled.update(
        name=row.name, owner=row.owner, organisation=row.organisation, kind=row.kind
    ):
        return None
    return existing.get()


def _resolve_repeated_enrolment(row: EnrolmentCode, card: HolderCard) -> Node:
    """Return the node if it has already enrolled with this code. Raises ServiceError 2025 otherwise."""
    if row.node is not None and row.node.tss_node_id == card.node_id:
        return row.node
    if row.used_at is not None:
        raise _code_rejected("was used by another node")
    raise ServiceError(
        ErrorCode.FORBIDDEN, "The node has already enrolled with another code.", "holder_card.card.node_id"
    )


def _code_rejected(reason: str) -> ServiceError:
    return ServiceError(
        ErrorCode.FORBIDDEN, f"The enrolment code {reason}. Ask an administrator for a new code.", "code"
    )


def hash_code(code: str) -> str:
    # A code has 160 random bits, so an unsalted hash cannot be brute-forced.
    return sha256("".join(code.split()).lower().encode()).hexdigest()
