"""API views for members, API keys, tokens, enrolment codes and the audit log."""

from functools import partial
from typing import Any

from django.db.models import QuerySet

from foundation.audit.sequencer import current_rows
from quorate.accounts.services import invitations, login_methods
from quorate.provisioning import credentials, grants, members, responses
from vaults import limits, services
from vaults.api.base import ApiRequest, ApiView
from vaults.api.declared import Body, Component
from vaults.api.operations import (
    BOOLEAN,
    TEXT,
    TIME,
    UUID,
    ApiOperation,
    QueryParameter,
    array,
    choice,
    strict_object,
)
from vaults.api.pagination import CREATION_ORDER, paginate_without_total
from vaults.api.schemas import LIMIT_FIELDS, PAGE_PARAMETERS
from vaults.api.timestamps import parse_timestamp
from vaults.models import EnrolmentCode, Member, Organisation, ReadToken, Role
from vaults.responses import PageWithoutTotal as Page
from vaults.scopes import AUDIT_SCOPE, KNOWN_SCOPES, MANAGE_SCOPE
from vaults.selectors import get_by_uuid
from vaults.services.read_tokens import DEFAULT_DAYS, MAX_DAYS

_operation = partial(ApiOperation, MANAGE_SCOPE, tag="Provisioning", unlimited=True)
_REPEATABLE = "A repeated call changes nothing."
_MAX_SEQUENCE = 10**15 - 1


def _secret(pattern: str) -> dict[str, str]:
    return {
        "type": "string",
        "pattern": f"^{pattern}$",
        "description": "A secret that you generate at random",
    }


_MEMBER = Component(
    "WantedMember",
    strict_object(
        {"username": TEXT, "name": TEXT, "role": choice(*Role.values)},
        {
            "email": TEXT,
            "enabled": BOOLEAN,
            "may_add_node": BOOLEAN,
            "invitation_code": _secret(members.CODE_PATTERN),
            **LIMIT_FIELDS,
        },
    ),
)
_API_KEY = Component(
    "WantedApiKey",
    strict_object(
        {
            "public_key": TEXT,
            "name": TEXT,
            "scopes": array(choice(*KNOWN_SCOPES), maxItems=len(KNOWN_SCOPES)),
        },
        {
            "member_id": UUID,
            "valid_ips": array(TEXT, maxItems=100),
            "expires_timestamp": TIME,
            **LIMIT_FIELDS,
        },
    ),
)
_TOKEN = Component(
    "WantedToken",
    strict_object(
        {"token": _secret(credentials.TOKEN_PATTERN), "name": TEXT, "member_id": UUID},
        {"days": {"type": "integer", "minimum": 1, "maximum": MAX_DAYS}, **LIMIT_FIELDS},
    ),
)
_CODE = Component(
    "WantedEnrolmentCode",
    strict_object({"code": _secret(credentials.ENROLMENT_PATTERN), "name": TEXT}, {"member_id": UUID}),
)


class MemberListView(ApiView):
    @_operation("List the members", query=PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[responses.Member]:
        return paginate_without_total(_select_members(request), request, shape=responses.serialize_member)

    @_operation(
        "Create and invite a member, or update the member with this username",
        body=_MEMBER,
        description=f"{_REPEATABLE} Only the role, `enabled` and the limit of an existing member can change.",
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.Member:
        body = Body(request.body(), _MEMBER)
        fields = {name: body.get(name) for name in _MEMBER.schema["properties"]}
        fields |= {name: body[name] for name in _MEMBER.schema["required"]}
        _lock(request)
        return responses.serialize_member(members.ensure_member(request.credential.api_key, **fields))


class InvitationView(ApiView):
    @_operation("E-mail a new invitation, unless one can still be used")
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Member:
        _lock(request)
        members.invite_again(request.credential.api_key, _get_member(request, ids["member_id"]))
        return responses.serialize_member(_get_member(request, ids["member_id"]))


class InvitationRevocationView(ApiView):
    @_operation("Revoke a member's unused invitation", description=_REPEATABLE)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Member:
        member = _get_member(request, ids["member_id"])
        grants.check_role(request.credential.api_key, member.role)
        invitations.revoke(actor=request.actor, member=member)
        return responses.serialize_member(_get_member(request, ids["member_id"]))


class ApiKeyListView(ApiView):
    @_operation("List the API keys", query=PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[responses.ListedApiKey]:
        rows = request.organisation.api_keys.all()
        return paginate_without_total(rows, request, shape=responses.serialize_api_key)

    @_operation(
        "Register a public key as an API key", body=_API_KEY, description=_REPEATABLE, references_objects=True
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.ListedApiKey:
        body = Body(request.body(), _API_KEY)
        expiry = body["expires_timestamp"]
        _lock(request)
        key = credentials.ensure_api_key(
            request.credential.api_key,
            public_key=body["public_key"],
            name=body["name"],
            scopes=body["scopes"],
            member=_find_owner(request, body),
            valid_ips=body["valid_ips"] or (),
            expires_at=None if expiry is None else parse_timestamp("expires_timestamp", expiry),
            **_read_limit(request, body),
        )
        return responses.serialize_api_key(key)


class ApiKeyRevocationView(ApiView):
    @_operation("Revoke an API key", description=_REPEATABLE)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.ListedApiKey:
        _lock(request)
        key = get_by_uuid(request.organisation.api_keys.all(), ids["api_key_id"], "API key")
        if key.revoked_at is None:
            services.revoke_api_key(actor=request.actor, api_key=key)
        return responses.serialize_api_key(key)


class TokenListView(ApiView):
    @_operation("List the read-only tokens", query=PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[responses.Token]:
        return paginate_without_total(_select_tokens(request), request, shape=responses.serialize_token)

    @_operation("Create a read-only token", body=_TOKEN, description=_REPEATABLE, references_objects=True)
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.Token:
        body = Body(request.body(), _TOKEN)
        _lock(request)
        token = credentials.ensure_token(
            request.credential.api_key,
            token=body["token"],
            name=body["name"],
            member=_get_member(request, body["member_id"]),
            days=DEFAULT_DAYS if body["days"] is None else body["days"],
            **_read_limit(request, body),
        )
        return responses.serialize_token(token)


class TokenRevocationView(ApiView):
    @_operation("Revoke a read-only token", description=_REPEATABLE)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Token:
        _lock(request)
        token = get_by_uuid(_select_tokens(request), ids["token_id"], "token")
        if token.revoked_at is None:
            services.revoke_read_token(actor=request.actor, token=token)
            token.refresh_from_db()
        return responses.serialize_token(token)


class EnrolmentCodeListView(ApiView):
    @_operation("List the enrolment codes, without their secrets", query=PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[responses.EnrolmentCode]:
        rows, shape = (
            EnrolmentCode.objects.filter(organisation=request.organisation),
            responses.serialize_enrolment_code,
        )
        return paginate_without_total(rows, request, shape=shape, order=CREATION_ORDER)

    @_operation(
        "Create a code with which one node enrols",
        body=_CODE,
        description=_REPEATABLE,
        references_objects=True,
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.EnrolmentCode:
        body = Body(request.body(), _CODE)
        _lock(request)
        row = credentials.ensure_enrolment_code(
            request.credential.api_key, code=body["code"], name=body["name"], owner=_find_owner(request, body)
        )
        return responses.serialize_enrolment_code(row)


class AuditEventListView(ApiView):
    @ApiOperation(
        AUDIT_SCOPE,
        "List the audit events, oldest first",
        "Provisioning",
        (
            QueryParameter(
                "min_sequence",
                {"type": "integer", "minimum": 0, "maximum": _MAX_SEQUENCE},
                "The lowest sequence number to list. To follow the log, add 1 to the last one",
            ),
            *PAGE_PARAMETERS,
        ),
        unlimited=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> Page[responses.AuditEvent]:
        first = request.query_int("min_sequence", high=_MAX_SEQUENCE, default=0)
        rows = current_rows().filter(organisation_id=str(request.organisation.pk), sequence__gte=first)
        return paginate_without_total(
            rows, request, shape=responses.serialize_audit_event, order=CREATION_ORDER
        )


def _lock(request: ApiRequest) -> None:
    """Let one call at a time provision the organisation, so that a concurrent repetition finds the row."""
    Organisation.objects.select_for_update(no_key=True).get(pk=request.organisation.pk)


def _select_members(request: ApiRequest) -> QuerySet[Member]:
    rows = request.organisation.members.select_related("user", "invitation__code")
    return rows.prefetch_related(*(f"user__{each}" for each in login_methods.RELATIONS))


def _select_tokens(request: ApiRequest) -> QuerySet[ReadToken]:
    return ReadToken.objects.filter(member__organisation=request.organisation)


def _get_member(request: ApiRequest, member_id: str) -> Member:
    return get_by_uuid(_select_members(request), member_id, "member")


def _find_owner(request: ApiRequest, body: Body) -> Member | None:
    # An empty id is refused, because a script's unset variable would otherwise create a service account.
    return None if body.get("member_id") is None else _get_member(request, body["member_id"])


def _read_limit(request: ApiRequest, body: Body) -> dict[str, Any]:
    limits.check_all_vaults(request.actor, *map(body.get, LIMIT_FIELDS))
    return {name: body[name] or () for name in ("vault_ids", "vault_labels")}
