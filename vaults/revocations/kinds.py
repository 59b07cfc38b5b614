"""The functions that apply each kind of entry again. An entry may be forged, so none may grant access."""

from collections.abc import Callable
from hashlib import sha256
from typing import Any
from uuid import UUID

from django.contrib.auth.models import User
from django.db.models import Model, QuerySet
from django.utils import timezone

from foundation.runtime.models import VaultLimited
from vaults.models import ApiKey, EnrolmentCode, Member, Node, Organisation, ReadToken, Role, VaultLabel

NOTHING, GRANTED = "-", "granted"
# A function gets the subject and the value, and returns the row that has lost access, if any.
APPLY: dict[str, Callable[[str, str], Model | None]] = {}
# A function selects the current access of one kind, for the operator's review.
LIST: dict[str, Callable[[], QuerySet[Any, Any]]] = {}
# A function ends what nobody can review, such as sessions, when the gate closes.
END: list[Callable[[], object]] = []
# A function drops queued work that the lost part of the database may have done, after every restore.
DROP: list[Callable[[], object]] = []
# Each role may do everything that the roles before it may.
_ROLES: list[str] = [Role.AUDITOR, Role.APPROVER, Role.OPERATOR, Role.ADMIN]


def fingerprint(*texts: str) -> str:
    return sha256(repr(texts).encode()).hexdigest()[:32]


def fingerprint_limit(right: VaultLimited) -> str:
    return fingerprint(*right.vault_ids, *right.vault_labels)


def identify_user(user: User) -> str:
    """Return a user's subject. The id alone is not enough, because a restored database gives it out again."""
    return f"{user.pk}@{user.date_joined.timestamp():.6f}"


def register_key(kind: str, rows: QuerySet[Any], *shown: str) -> None:
    """Register a kind of key whose model has `revoked_at` and `expires_at`."""
    live = rows.filter(revoked_at=None).order_by("created_at")
    LIST[f"{kind}s"] = lambda: live.exclude(expires_at__lte=timezone.now()).values("id", "name", *shown)
    APPLY[kind] = lambda pk, _: _update(live.filter(pk=pk), revoked_at=timezone.now())


def register_for_user(kind: str, withdraw: Callable[[User, str], object]) -> None:
    """Register a function that gets the user and the value, and returns whether it has changed anything."""

    def apply(subject: str, value: str) -> User | None:
        user = User.objects.filter(pk=int(subject.partition("@")[0])).first()
        return user if user and identify_user(user) == subject and withdraw(user, value) else None

    APPLY[kind] = apply


def clear_email(user: User, allowed: str = NOTHING) -> object:
    """Remove the address unless it has this fingerprint. Single sign-on gives an account to its owner."""
    rows = User.objects.filter(pk=user.pk).exclude(email="")
    return allowed != fingerprint(user.email) and rows.update(email="")


def _update(rows: QuerySet[Any], **values: object) -> Model | None:
    row: Model | None = rows.first()
    return row if rows.update(**values) else None


def _lower_role(pk: str, role: str) -> Model | None:
    return _update(Member.objects.filter(pk=pk, role__in=_ROLES[_ROLES.index(role) + 1 :]), role=role)


def _limit_to_nothing(pk: str, allowed: str) -> Model | None:
    """Take all vaults from a member whose limit was narrowed. An entry is too short to hold the limit."""
    rows = Member.objects.filter(pk=pk)
    is_wider = any(fingerprint_limit(each) != allowed for each in rows)
    return _update(rows, vault_ids=[], vault_labels=[VaultLimited.NO_VAULT]) if is_wider else None


def _remove_label(subject: str, value: str) -> Model | None:
    vault_id, _, name = subject.partition(":")
    label = None if value == GRANTED else VaultLabel.objects.filter(vault=UUID(vault_id), name=name).first()
    return label.vault if label and label.delete() else None


def _expire_enrolment_code(hash_prefix: str, _: str) -> Model | None:
    rows = EnrolmentCode.objects.filter(code_hash__startswith=hash_prefix, used_at=None)
    return _update(rows.filter(expires_at__gt=timezone.now()), expires_at=timezone.now())


def _remove_owner(node_id: str, owner: str) -> Model | None:
    """Remove the owner, unless the entry names that member. The record cannot make anybody an owner."""
    rows = Node.objects.filter(pk=node_id, owner__isnull=False)
    return _update(rows if owner == NOTHING else rows.exclude(owner=UUID(owner)), owner=None)


def _retire_node(node_id: str, _: str) -> Model | None:
    return _update(Node.objects.filter(pk=node_id, retired_at=None), retired_at=timezone.now())


def _disable_service_signer(pk: str, value: str) -> Model | None:
    rows = Organisation.objects.filter(pk=pk, service_signer_enabled=True)
    return None if value == GRANTED else _update(rows, service_signer_enabled=False)


def _register_flag(kind: str, field: str) -> None:
    rows = User.objects.filter(**{field: True})
    register_for_user(
        kind, lambda user, value: value != GRANTED and rows.filter(pk=user.pk).update(**{field: False})
    )


APPLY |= {"member.role": _lower_role, "enrolment_code": _expire_enrolment_code}
APPLY |= {"member.limit": _limit_to_nothing, "vault.label": _remove_label}
APPLY |= {"node.owner": _remove_owner, "node.retired": _retire_node}
APPLY["organisation.service_signer"] = _disable_service_signer
register_key("api_key", ApiKey.objects.all(), "public_key", "organisation__name")
register_key("read_token", ReadToken.objects.all(), "member__user__username")
register_for_user("user.email", clear_email)
_register_flag("user.enabled", "is_active")
_register_flag("user.site_administrator", "is_superuser")
LIST["users"] = lambda: User.objects.filter(is_active=True).values("username", "email", "is_superuser")
LIST["members"] = lambda: Member.objects.filter(user__is_active=True).values(
    "user__username", "organisation__name", "role", "vault_ids", "vault_labels"
)
LIST["nodes"] = lambda: Node.objects.filter(retired_at=None).values("pk", "name", "owner__user__username")
LIST["enrolment_codes"] = lambda: EnrolmentCode.objects.filter(
    used_at=None, expires_at__gt=timezone.now()
).values("name", "expires_at")
