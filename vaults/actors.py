"""The actor: the user, API key, node or process that calls a service and is recorded in the audit log."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol
from uuid import UUID

from django.contrib.auth.models import User

from foundation.audit import services as audit
from foundation.audit.display_names import resolve_labels
from vaults.models import ApiKey, Member, Node, Organisation, ReadToken


class OwnedRow(Protocol):
    pk: Any

    @property
    def organisation_id(self) -> Any: ...


@dataclass(frozen=True)
class Actor:
    """The identity on whose behalf a service runs.

    `label` names it in the audit log, such as "api_key:<id>", "member:<id>", "node:<id>" or "system:<name>".
    """

    label: str
    organisation: Organisation | None = None
    member: Member | None = None
    api_key: ApiKey | None = None

    @classmethod
    def of_api_key(cls, api_key: ApiKey) -> Actor:
        return cls(f"api_key:{api_key.id}", api_key.organisation, api_key.member, api_key)

    @classmethod
    def of_read_token(cls, token: ReadToken) -> Actor:
        return cls(f"read_token:{token.id}", token.member.organisation, token.member)

    @classmethod
    def of_member(cls, member: Member) -> Actor:
        return cls(f"member:{member.id}", member.organisation, member)

    @classmethod
    def of_node(cls, node: Node) -> Actor:
        return cls(f"node:{node.tss_node_id}", node.organisation)

    @classmethod
    def system(cls, name: str) -> Actor:
        return cls(f"system:{name}")

    def find_name(self) -> str:
        """Return the name of the member or of the key, or "" for the coordinator itself."""
        known = self.member or self.api_key
        return known.name if known else resolve_labels([self.label]).get(self.label, "")

    def record_audit_event(
        self, act: str, subject: str, detail: Mapping[str, object], organisation_id: UUID | str | None = None
    ) -> None:
        """Record an action of this actor in the audit log, in the action's transaction."""
        audit.record(
            actor=self.label,
            act=act,
            subject=subject,
            detail=detail,
            organisation_id=str(organisation_id or ""),
        )

    def record_change(self, act: str, row: Organisation | OwnedRow, detail: Mapping[str, object]) -> None:
        """Record an action on a row, whose kind is the first part of `act`, as in `vault.renamed`."""
        organisation_id = row.pk if isinstance(row, Organisation) else row.organisation_id
        self.record_audit_event(act, f"{act.partition('.')[0]}:{row.pk}", detail, organisation_id)

    def record_user_event(self, act: str, user: User, detail: Mapping[str, object]) -> None:
        """Record an action on a user's account in the audit log of each of the user's organisations."""
        organisations = Member.objects.filter(user=user).order_by("pk").values_list("organisation", flat=True)
        for organisation_id in [str(each) for each in organisations] or [""]:
            self.record_audit_event(act, f"user:{user.pk}", detail, organisation_id)
