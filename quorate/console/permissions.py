"""The console's permissions: a superuser sees everything, and a member sees their own organisations."""

import uuid
from dataclasses import dataclass

from django.contrib.auth.models import User
from django.db.models import FilteredRelation, Model, Q, QuerySet
from django.http import HttpRequest

from vaults.models import Node, Organisation, Role
from vaults.scopes import role_allows

_CACHE_ATTRIBUTE = "quorate_viewer"


@dataclass(frozen=True)
class Viewer:
    """The logged-in user with their permissions.

    * `is_superuser` is true for the coordinator's administrator, who sees all organisations.
    * `organisations` are the organisations of which the user is a member.
    * `administers` are those that the user administers. The user's inbox also shows their requests that wait
      for other members.
    * `works_in` are those in which the user may create and cancel requests.
    * `time_zones` are those of the organisations that the user sees.
    """

    user: User
    is_superuser: bool
    organisations: frozenset[uuid.UUID]
    administers: frozenset[uuid.UUID]
    works_in: frozenset[uuid.UUID]
    time_zones: frozenset[str] = frozenset()

    def owns(self, node: Node) -> bool:
        """Return whether the viewer owns the node. Load `owner` with the node."""
        return node.owner is not None and node.owner.user_id == self.user.pk

    def filter_visible[M: Model](self, rows: QuerySet[M], organisation_path: str) -> QuerySet[M]:
        """Filter a queryset to the rows that the viewer may see.

        `organisation_path` is the ORM lookup from the model to its organisation.
        """
        if self.is_superuser:
            return rows
        return rows.filter(**{f"{organisation_path}__in": self.organisations})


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
    rows = visible.values_list("pk", "own__role", "time_zone")
    roles, zones = {key: role for key, role, _ in rows if role}, {zone for _, _, zone in rows}
    if not (roles or user.is_superuser or user.is_staff):
        return None
    return Viewer(
        user,
        user.is_superuser,
        frozenset(roles),
        frozenset(key for key, role in roles.items() if role == Role.ADMIN),
        frozenset(key for key, role in roles.items() if role_allows(role, "mpc_key_group.create")),
        frozenset(zones),
    )
