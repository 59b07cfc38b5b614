"""API views for bulk changes and off-boarding. They are not part of Cobo's API."""

from typing import Any
from uuid import uuid4

from quorate.bulk import changes, offboarding, planning, progress
from quorate.bulk.api import representation, responses
from quorate.bulk.api.schemas import NEW_BULK_CHANGE, NEW_OFFBOARDING
from tss.services.proposed_tokens import check_proposed_tokens
from vaults import policies
from vaults.api.base import ApiRequest, ApiView, PreparingApiView
from vaults.api.declared import Body
from vaults.api.operations import ApiOperation
from vaults.api.pagination import paginate_without_total
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.errors import not_found
from vaults.models import Member, Vault
from vaults.scopes import CANCEL_SCOPE, KEY_CHANGE_SCOPE, MANAGE_SCOPE
from vaults.selectors import get_by_uuid, parse_id

_READ_SCOPE, _TAG = "mpc_key_group.read", "Bulk changes"


class BulkChangeListView(PreparingApiView[list[str]]):
    @ApiOperation(_READ_SCOPE, "List bulk changes", _TAG, PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.BulkChangePage:
        rows = progress.select_changes(request.organisation.pk, request.vault_ids)
        return paginate_without_total(rows, request, shape=representation.summary)

    def prepare(self, request: ApiRequest, **ids: str) -> list[str]:
        # A vault without an address book makes the check cover every token.
        empty = Vault(policy=policies.initial_policy(str(uuid4())).encode().decode())
        return check_proposed_tokens(empty, Body(request.body(), NEW_BULK_CHANGE)["policy"], "policy.")

    @ApiOperation(
        KEY_CHANGE_SCOPE,
        "Create many vaults, or request the same change in many vaults",
        _TAG,
        body=NEW_BULK_CHANGE,
        description="A repeated `external_id` returns the bulk change that it has created.",
        uses_provider=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.NewBulkChangeResult:
        warnings, fields = self.prepared(), _read(Body(request.body(), NEW_BULK_CHANGE))
        named = {name: fields.pop(name, "") for name in ("type", "external_id", "description")}
        change = planning.start_change(
            actor=request.actor, organisation=request.organisation, parameters=fields, **named
        )
        return {**_describe(request, str(change.pk)), "warnings": warnings}


class BulkChangeView(ApiView):
    @ApiOperation(_READ_SCOPE, "Get a bulk change with its requests", _TAG)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.BulkChange:
        return _describe(request, ids["bulk_change_id"])


class BulkCancelView(ApiView):
    @ApiOperation(CANCEL_SCOPE, "Cancel the requests of a bulk change that have not started", _TAG)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.BulkChange:
        changes.cancel(actor=request.actor, change=_get_change(request, ids["bulk_change_id"]))
        return _describe(request, ids["bulk_change_id"])


class BulkRetryView(ApiView):
    @ApiOperation(KEY_CHANGE_SCOPE, "Repeat the failed requests of a bulk change", _TAG)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.BulkChange:
        changes.retry(actor=request.actor, change=_get_change(request, ids["bulk_change_id"]))
        return _describe(request, ids["bulk_change_id"])


class OffboardingView(ApiView):
    @ApiOperation(
        MANAGE_SCOPE, "List what a member has, and what their off-boarding lacks", _TAG, unlimited=True
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Offboarding:
        return representation.inventory(offboarding.load_inventory(_get_member(request, ids["member_id"])))

    @ApiOperation(
        MANAGE_SCOPE,
        "Withdraw a member's access, and request the replacement of their nodes",
        _TAG,
        body=NEW_OFFBOARDING,
        description=f"It also needs `{KEY_CHANGE_SCOPE}` and the scopes of the member's role. A repeated"
        " call does only what is left.",
        unlimited=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Offboarding:
        member = _get_member(request, ids["member_id"])
        offboarding.offboard(
            actor=request.actor, member=member, **_read(Body(request.body(), NEW_OFFBOARDING))
        )
        return representation.inventory(offboarding.load_inventory(member))


def _read(value: Any) -> Any:
    """Return a parsed body as JSON, without the fields that are absent."""
    if isinstance(value, Body):
        return {name: _read(each) for name, each in value.read_all().items() if value.reader.has(name)}
    return list(map(_read, value)) if isinstance(value, list) else value


def _get_change(request: ApiRequest, change_id: str) -> Any:
    rows = progress.select_changes(request.organisation.pk, request.vault_ids)
    if (change := rows.filter(pk=parse_id(change_id)).order_by("pk").first()) is None:
        raise not_found("bulk change")
    return change


def _describe(request: ApiRequest, change_id: str) -> responses.BulkChange:
    change = _get_change(request, change_id)
    items = progress.list_items(change.pk, request.vault_ids)
    return {**representation.summary(change), "items": list(map(representation.item, items))}


def _get_member(request: ApiRequest, member_id: str) -> Member:
    return get_by_uuid(request.organisation.members.select_related("user"), member_id, "member")
