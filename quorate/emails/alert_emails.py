"""E-mails that ask for no vote: about freezes, deleted groups, objections, and chances to object.

They quote no reason, because a thief may have written it, and a mail program would turn it into a link.
"""

import hashlib
from collections.abc import Iterator
from typing import Any
from uuid import UUID

from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.urls import reverse

from foundation.app_settings import app_settings
from quorate.dashboard.models import DeletionLetter, FreezeLetter, Letter, LetterKind
from quorate.emails.offline_emails import plain_name
from quorate.status.node_setup import node_page_url
from tss.abilities import Ability, find_holder_ability
from tss.models import OPEN_STATES, Freeze, Objection, State, Voter
from tss.reports.labels import label_for, request_title
from tss.representation import request_url
from vaults import limits
from vaults.models import GroupStatus, GroupType, Holder, Member, Role
from vaults.selectors import deleted_groups
from wire.intents.intent import NOTIFYING_TYPES

_CAUTION = "Decide by what your own node shows, because this e-mail could be forged.\n"


def list_due(kind: LetterKind) -> set[tuple[str, UUID]]:
    """Return the request id and the member id of the e-mails of kind `NOTICE` or `OBJECTED` to queue."""
    sent = Letter.objects.filter(request=OuterRef("request"), member=OuterRef("node__owner"), kind=kind)
    rows = Voter.objects.filter(
        ~Exists(sent),
        request__state__in=OPEN_STATES,
        node__owner__user__is_active=True,
        node__owner__user__email__gt="",
    )
    if kind == LetterKind.OBJECTED:
        rows, ability = rows.filter(request__in=Objection.objects.values("request")), Ability.VOTE
    else:
        # The only PolicyChange that tells holders without a vote is a Recovery group's switch.
        notifies = Q(request__type__in=NOTIFYING_TYPES) | Q(request__source_group__type=GroupType.RECOVERY)
        rows = rows.filter(notifies, source=False, request__state=State.AWAITING_APPROVAL)
        ability = Ability.OBJECT
    return {
        (each.request_id, each.node.owner_id)
        for each in rows.select_related("request", "node")
        if each.node.owner_id and find_holder_ability(each) == ability
    }


def compose(email: Letter) -> tuple[str, str]:
    """Return the subject and the body. Both kinds still matter after the request has ended."""
    request = email.request
    if email.kind == LetterKind.OBJECTED:
        subject = "a holder objects"
        text = "A holder without a vote objects, which does not stop the request. Read the reason"
    elif request.state not in OPEN_STATES:
        subject = "a request about your group has ended"
        text = "You had no vote on it. If you did not expect it, call the other holders, and read it"
    else:
        subject = "you can object"
        text = "The request changes your group, and you have no vote. While it is open, you can object"
    return f"{request_title(request)}: {subject}", (
        f"This is about request {request.id}:\n{request_url(request)}\n\n"
        f"{text} on the computer that runs your node:\n"
        f"{node_page_url(f'/request/{request.digest}')}\n\n{_CAUTION}"
    )


def list_due_for_freezes() -> Iterator[FreezeLetter]:
    """Yield an unsaved e-mail for each administrator, operator and holder who has no notice of a freeze."""
    for freeze in Freeze.objects.filter(lifted_at=None).select_related("vault"):
        policy = hashlib.sha256(freeze.vault.policy.encode()).hexdigest()
        holders = Holder.objects.filter(group__vault=freeze.vault, group__retired_at=None)
        notified = FreezeLetter.objects.filter(vault=freeze.vault, node=freeze.node_id, policy=policy)
        members = Member.objects.filter(
            Q(role__in=(Role.ADMIN, Role.OPERATOR)) | Q(pk__in=holders.values("node__owner")),
            organisation=freeze.vault.organisation_id,
            user__is_active=True,
            user__email__gt="",
        )
        for member in members.exclude(pk__in=notified.values("member")):
            if limits.sees(member, freeze.vault_id):
                yield FreezeLetter(vault=freeze.vault, node_id=freeze.node_id, policy=policy, member=member)


def compose_for_freeze(email: FreezeLetter) -> tuple[str, str] | None:
    """Return the subject and the body, or None if the freeze has been lifted."""
    freeze = Freeze.objects.filter(vault=email.vault, node=email.node, lifted_at=None).first()
    if freeze is None:
        return None
    vault, holder = (
        plain_name(email.vault.name) or email.vault_id,
        plain_name(email.node.name) or email.node_id,
    )
    return f"Vault {vault} is frozen", (
        f"The holder {holder} froze the vault {vault} at {freeze.time:%Y-%m-%d %H:%M} UTC.\n"
        "Nothing can be signed until the Main group lifts the freeze. Call that holder.\n\n"
        "The vault's page shows the reason:\n"
        f"{app_settings.SITE_URL}{reverse('admin:vault', args=[email.vault_id])}\n\n{_CAUTION}"
    )


def select_due_for_deletions() -> QuerySet[Any]:
    """Select each deleted group with each unlimited administrator and Main holder who has no notice."""
    members = "vault__organisation__members"
    main_holders = Holder.objects.filter(
        group__vault=OuterRef("vault"),
        group__type=GroupType.MAIN,
        group__status=GroupStatus.VALID,
        node__owner=OuterRef("member"),
    )
    notified = DeletionLetter.objects.filter(
        group=OuterRef("pk"), deleted_at=OuterRef("retired_at"), member=OuterRef("member")
    )
    administers = Member.objects.filter(limits.UNLIMITED, pk=OuterRef("member"), role=Role.ADMIN)
    rows = deleted_groups().annotate(
        member=F(members),
        is_active=F(f"{members}__user__is_active"),
        email=F(f"{members}__user__email"),
    )
    is_due = ~Exists(notified) & (Exists(administers) | Exists(main_holders))
    return rows.filter(is_due, is_active=True, email__gt="")


def list_due_for_deletions() -> Iterator[DeletionLetter]:
    for group, time, member in select_due_for_deletions().values_list("pk", "retired_at", "member"):
        yield DeletionLetter(group_id=group, deleted_at=time, member_id=member)


def compose_for_deletion(email: DeletionLetter) -> tuple[str, str]:
    """Return the subject and the body. A deletion still matters after the group has been put back."""
    group = email.group
    vault, kind = plain_name(group.vault.name) or group.vault_id, label_for(group.type)
    return f"A {kind} of vault {vault} was deleted", (
        f"A {kind} of the vault {vault} was deleted at {email.deleted_at:%Y-%m-%d %H:%M} UTC, which needs no "
        "vote.\nThe vault cannot use a deleted group, but its nodes keep their shares. The audit log says "
        "who deleted it.\n\nIf this is wrong, an administrator can put the group back on its page:\n"
        f"{app_settings.SITE_URL}{reverse('admin:group', args=[group.vault_id, group.pk])}\n"
    )
