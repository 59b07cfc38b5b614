"""The console's permissions: a superuser sees everything, and a member sees their own organisations."""

import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from django.contrib.auth.models import User
from django.db.models import FilteredRelation, Model, Q, QuerySet
from django.http import HttpRequest

from vaults import limits
from vaults.models import Member, Node, Organisation, Role, Vault
from vaults.scopes import COMMENT_SCOPE, KEY_CHANGE_SCOPE, role_allows

_CACHE_ATTRIBUTE = "quorate_viewer"


@dataclass(frozen=True)
class Viewer:
    """The logged-in user with their permissions.

    * `is_superuser` is true for the coordinator's administrator, who sees all organisations.
    * `organisations` are the organisations of which the user is a member.
    * `administers` are those that the user administers without a limit. The user's inbox also shows their
      requests that wait for other members.
    * `works_in` are those in which the user may create and cancel requests without a limit.
    * `comments_in` are those in which the user may comment without a limit.
    * `limited` has the vaults that the user sees in each organisation where they have a limit.
    * `managed` has the user's role in each vault that such a limit covers.
    * `member_ids` are the ids of the user's memberships, by which vault policies list approvers.
    * `time_zones` are those of the organisations that the user sees.
    """

    user: User
    is_superuser: bool
    organisations: frozenset[uuid.UUID]
    administers: frozenset[uuid.UUID]
    works_in: frozenset[uuid.UUID]
    time_zones: frozenset[str] = frozenset()
    limited: Mapping[uuid.UUID, limits.VaultIds] = field(default_factory=dict)
    managed: Mapping[uuid.UUID, str] = field(default_factory=dict)
    comments_in: frozenset[uuid.UUID] = frozenset()
    member_ids: frozenset[str] = frozenset()

    def may_work_on(self, row: Any) -> bool:
        """Return whether the viewer may create and cancel requests in a vault, or in that of a row."""
        role = self.managed.get(_get_vault_id(row))
        return row.organisation_id in self.works_in or bool(role and role_allows(role, KEY_CHANGE_SCOPE))

    def may_comment_on(self, row: Any) -> bool:
        role = self.managed.get(_get_vault_id(row))
        return row.organisation_id in self.comments_in or bool(role and role_allows(role, COMMENT_SCOPE))

    def may_administer(self, row: Any) -> bool:
        """Return whether the viewer administers a vault, or that of a row."""
        return row.organisation_id in self.administers or self.managed.get(_get_vault_id(row)) == Role.ADMIN

    def owns(self, node: Node) -> bool:
        """Return whether the viewer owns the node. Load `owner` with the node."""
        return node.owner is not None and node.owner.user_id == self.user.pk

    def filter_visible[M: Model](self, rows: QuerySet[M], organisation_path: str) -> QuerySet[M]:
        """Filter a queryset to the rows that the viewer may see.

        `organisation_path` is the ORM lookup from the model to its organisation.
        """
        return rows.filter(self.match_visible(rows.model, organisation_path))

    def match_visible(self, model: type[Model], organisation_path: str) -> Q:
        """Return the condition of `filter_visible`. A limit hides the rows that belong to no vault."""
        if self.is_superuser:
            return Q()
        whole = Q(**{f"{organisation_path}__in": self.organisations.difference(self.limited)})
        if self.limited and (vault_path := _find_vault_path(model, organisation_path)):
            return whole | Q(
                *(limits.in_vaults(x, vault_path) for x in self.limited.values()), _connector=Q.OR
            )
        return whole


def _get_vault_id(row: Any) -> uuid.UUID:
    key: uuid.UUID = row.pk if isinstance(row, Vault) else row.vault_id
    return key


def _find_vault_path(model: Any, organisation_path: str) -> str:
    """Return the lookup of the vault that stands beside the organisation at the end of the path, or ""."""
    *steps, _ = organisation_path.split("__")
    for step in steps:
        model = model._meta.get_field(step).related_model
    last = "pk" if model is Vault else "vault" if hasattr(model, "vault_id") else ""
    return last and "__".join((*steps, last))


def get_viewer(request: HttpRequest) -> Viewer | None:
    """Return the viewer of an HTTP request (cached on the request), or None if the user has no access."""
    if not hasattr(request, _CACHE_ATTRIBUTE):
        setattr(request, _CACHE_ATTRIBUTE, _load_viewer(request))
    viewer: Viewer | None = getattr(request, _CACHE_ATTRIBUTE)
    return viewer


def _load_viewer(request: HttpRequest) -> Viewer | None:
    user = request.user
    if not isinstance(user, User) or not user.is_active:
        return None
    visible = Organisation.objects.alias(own=FilteredRelation("members", condition=Q(members__user=user)))
    if not user.is_superuser:
        visible = visible.filter(own__isnull=False)
    rows = visible.values_list(
        "pk", "own__role", "own__vault_ids", "own__vault_labels", "own__pk", "time_zone"
    )
    roles, zones = {key: role for key, role, *_ in rows if role}, {zone for *_, zone in rows}
    if not (roles or user.is_superuser or user.is_staff):
        return None
    with_limit = [key for key, _, vault_ids, labels, *_ in rows if vault_ids or labels]
    members = Member.objects.filter(user=user, organisation__in=with_limit)
    unlimited = {key: role for key, role in roles.items() if key not in with_limit}
    return Viewer(
        user,
        user.is_superuser,
        frozenset(roles),
        frozenset(key for key, role in unlimited.items() if role == Role.ADMIN),
        frozenset(key for key, role in unlimited.items() if role_allows(role, KEY_CHANGE_SCOPE)),
        frozenset(zones),
        {each.organisation_id: limits.find_visible(each) for each in members},
        {key: each.role for each in members for key in limits.find_managed(each) or ()},
        frozenset(key for key, role in unlimited.items() if role_allows(role, COMMENT_SCOPE)),
        frozenset(str(member) for *_, member, _ in rows if member),
    )
