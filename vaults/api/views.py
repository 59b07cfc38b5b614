"""API views for projects, vaults, groups, holders and the client's own API key."""

from vaults import representation, responses, row_counts, selectors, services
from vaults.api import schemas
from vaults.api.base import ApiRequest, ApiView
from vaults.api.declared import Body
from vaults.api.operations import UUID, ApiOperation, QueryParameter, choice
from vaults.api.pagination import CREATION_ORDER, paginate
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.errors import invalid, missing, not_found
from vaults.models import Group, GroupType, Organisation, Project, Vault, VaultType
from vaults.recovery_overlap import overlap_warning_for_group
from vaults.scopes import KEY_CHANGE_SCOPE, MANAGE_SCOPE

_MAX_GROUP_IDS = 50


class ProjectListView(ApiView):
    @ApiOperation("mpc_project.read", "List projects", "Projects", PAGE_PARAMETERS)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Page[responses.Project]:
        total = row_counts.get_total(selectors.projects_scope(request.organisation.id))
        rows = selectors.projects(organisation=request.organisation)
        return paginate(rows, request, total=total, shape=representation.project)

    @ApiOperation(
        "mpc_project.create", "Create a project", "Projects", body=schemas.NEW_PROJECT, unlimited=True
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Project:
        fields = Body(request.body(), schemas.NEW_PROJECT).read_all()
        project = services.create_project(actor=request.actor, organisation=request.organisation, **fields)
        return representation.project(project)


class ProjectDetailView(ApiView):
    @ApiOperation("mpc_project.read", "Get a project", "Projects")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Project:
        return representation.project(_get_project(request, ids["project_id"]))

    @ApiOperation(
        "mpc_project.update", "Rename a project", "Projects", body=schemas.PROJECT_NAME, unlimited=True
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.Project:
        project = _get_project(request, ids["project_id"])
        name = Body(request.body(), schemas.PROJECT_NAME)["name"]
        return representation.project(
            services.update_project(actor=request.actor, project=project, name=name)
        )


class VaultListView(ApiView):
    @ApiOperation(
        "mpc_vault.read",
        "List vaults",
        "Vaults",
        (
            QueryParameter("vault_type", choice(*VaultType.values), "Filter by type", required=True),
            QueryParameter("project_id", UUID, "Filter by project"),
            *PAGE_PARAMETERS,
        ),
        references_objects=True,
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Page[responses.Vault]:
        types = request.query_choices("vault_type", VaultType.values)
        if not types:
            raise missing("vault_type")
        project = _optional_project(request, request.query_value("project_id"))
        rows = selectors.vaults(organisation=request.organisation, types=types, project=project)
        rows = rows.filter(request.in_vaults("pk"))
        project_id = project.id if project else None
        scopes = [selectors.vaults_scope(request.organisation.id, type, project_id) for type in types]
        return paginate(
            rows.prefetch_related("groups__holders__node", "freezes"),
            request,
            total=sum(map(row_counts.get_total, scopes)) if request.vault_ids is None else rows.count(),
            shape=representation.vault_with_signing_group,
        )

    @ApiOperation(
        "mpc_vault.create",
        "Create a vault",
        "Vaults",
        body=schemas.NEW_VAULT,
        references_objects=True,
        unlimited=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.Vault:
        body = Body(request.body(), schemas.NEW_VAULT)
        user_controlled = body["vault_type"] == VaultType.USER_CONTROLLED
        vault = services.create_vault(
            actor=request.actor,
            organisation=request.organisation,
            name=body["name"],
            type=body["vault_type"],
            project=_optional_project(request, body["project_id"]) if user_controlled else None,
        )
        return representation.vault_with_signing_group(vault)


class VaultDetailView(ApiView):
    @ApiOperation("mpc_vault.read", "Get a vault", "Vaults")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Vault:
        return representation.vault_with_signing_group(require_vault(request, ids["vault_id"]))

    @ApiOperation("mpc_vault.update", "Rename a vault", "Vaults", body=schemas.VAULT_NAME)
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.Vault:
        vault = require_vault(request, ids["vault_id"])
        name = Body(request.body(), schemas.VAULT_NAME)["name"]
        renamed = services.update_vault(actor=request.actor, vault=vault, name=name)
        return representation.vault_with_signing_group(renamed)


class VaultLabelsView(ApiView):
    """The labels of a vault, which rights can name. Not part of Cobo's API."""

    @ApiOperation(
        MANAGE_SCOPE, "Replace a vault's labels", "Vaults", body=schemas.VAULT_LABELS, unlimited=True
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.VaultLabels:
        vault = require_vault(request, ids["vault_id"])
        labels = Body(request.body(), schemas.VAULT_LABELS)["labels"]
        return {"labels": services.set_labels(actor=request.actor, vault=vault, labels=labels)}


class ReminderScheduleView(ApiView):
    """The organisation's schedule for reminders of waiting requests. Not part of Cobo's API."""

    @ApiOperation(MANAGE_SCOPE, "Get the schedule of reminders", "Requests", unlimited=True)
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.ReminderSchedule:
        row = Organisation.objects.get(pk=request.organisation.pk)
        return {
            "remind_after_hours": row.remind_after_hours,
            "remind_every_hours": row.remind_every_hours,
            "escalate_after_hours": row.escalate_after_hours,
        }

    @ApiOperation(
        MANAGE_SCOPE, "Set the schedule of reminders", "Requests", body=schemas.REMINDERS, unlimited=True
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.ReminderSchedule:
        hours = Body(request.body(), schemas.REMINDERS).read_all()
        services.set_reminders(actor=request.actor, organisation=request.organisation, hours=hours)
        return self.handle_get(request)


class ServiceSignerListView(ApiView):
    """The service signers. As in Cobo's API, the response is a plain array."""

    @ApiOperation(None, "List the service signers", "Groups")
    def handle_get(self, request: ApiRequest, **ids: str) -> list[responses.KeyShareHolder]:
        nodes = selectors.service_nodes(organisation=request.organisation)
        return [representation.service_holder(node) for node in nodes]


class GroupListView(ApiView):
    @ApiOperation(
        "mpc_key_group.read",
        "List a vault's groups",
        "Groups",
        (
            QueryParameter("key_share_holder_group_type", choice(*GroupType.values), "Filter by type"),
            *PAGE_PARAMETERS,
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Page[responses.KeyShareHolderGroup]:
        vault = require_vault(request, ids["vault_id"])
        types = request.query_choices("key_share_holder_group_type", GroupType.values)
        total = sum(row_counts.get_total(selectors.groups_scope(vault.id, type)) for type in types or (None,))
        return paginate(
            selectors.groups(vault=vault, types=types), request, total=total, shape=representation.group
        )

    @ApiOperation(KEY_CHANGE_SCOPE, "Create a group", "Groups", body=schemas.NEW_GROUP)
    def handle_post(self, request: ApiRequest, **ids: str) -> responses.MadeKeyShareHolderGroup:
        vault = require_vault(request, ids["vault_id"])
        body = Body(request.body(), schemas.NEW_GROUP)
        group = services.create_group(
            actor=request.actor,
            vault=vault,
            type=body["key_share_holder_group_type"],
            participants=body["participants"],
            threshold=body["threshold"],
            holders=[services.HolderChoice(**each.read_all()) for each in body["key_share_holders"]],
        )
        warning = overlap_warning_for_group(group)
        created = representation.group(selectors.get_group(vault=vault, group_id=str(group.id)))
        return {**created, "warnings": [f"{warning[:1].upper()}{warning[1:]}."] if warning else []}


class RefreshScheduleView(ApiView):
    """The interval at which a Refresh of the group is requested. Not part of Cobo's API."""

    @ApiOperation(
        "mpc_key_group.update",
        "Schedule key share rotation (Refresh)",
        "Groups",
        body=schemas.REFRESH_SCHEDULE,
    )
    def handle_put(self, request: ApiRequest, **ids: str) -> responses.KeyShareHolderGroup:
        group = require_group(request, ids)
        every_days = Body(request.body(), schemas.REFRESH_SCHEDULE)["every_days"]
        return representation.group(
            services.schedule_refresh(actor=request.actor, group=group, every_days=every_days)
        )


class HolderListView(ApiView):
    @ApiOperation(
        "mpc_key_group.read",
        "List the holders of a vault's groups",
        "Groups",
        (
            QueryParameter(
                "key_share_holder_group_ids",
                {"type": "string"},
                f"Filter by group: at most {_MAX_GROUP_IDS} ids, separated by commas",
            ),
            *PAGE_PARAMETERS,
        ),
    )
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.Page[responses.KeyShareHolder]:
        vault = require_vault(request, ids["vault_id"])
        text = ",".join(request.query_values("key_share_holder_group_ids"))
        groups = _parse_groups(vault, text) if text else None
        rows = selectors.holders(vault=vault, groups=groups)
        total = selectors.count_holders(vault=vault, groups=groups)
        return paginate(rows, request, total=total, shape=representation.holder, order=CREATION_ORDER)


class HolderDetailView(ApiView):
    @ApiOperation("mpc_key_group.read", "Get a holder by node id", "Groups")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.KeyShareHolder:
        vault = require_vault(request, ids["vault_id"])
        return representation.holder(selectors.get_holder(vault=vault, tss_node_id=ids["tss_node_id"]))


class ApiKeyInfoView(ApiView):
    @ApiOperation("api_key.read", "Get the client's own API key", "API keys")
    def handle_get(self, request: ApiRequest, **ids: str) -> responses.ApiKey:
        return representation.api_key(request.credential.api_key)


def require_vault(request: ApiRequest, vault_id: str) -> Vault:
    """Return the vault if the client may see it. Raises ServiceError 2028."""
    vault = request.vault
    if vault is None or str(vault.pk) != vault_id:
        vault = selectors.get_vault(organisation=request.organisation, vault_id=vault_id)
    request.check_vault(vault.pk, "vault")
    return vault


def require_group(request: ApiRequest, ids: dict[str, str]) -> Group:
    """Return the group in the URL if it belongs to the client's organisation. Raises ServiceError 2028."""
    vault = require_vault(request, ids["vault_id"])
    return selectors.get_group(vault=vault, group_id=ids["key_share_holder_group_id"])


def _get_project(request: ApiRequest, project_id: str) -> Project:
    return selectors.get_project(organisation=request.organisation, project_id=project_id)


def _optional_project(request: ApiRequest, project_id: str) -> Project | None:
    if not project_id:
        return None
    if selectors.parse_id(project_id) is None:
        raise invalid("project_id", "must be a UUID")
    return _get_project(request, project_id)


def _parse_groups(vault: Vault, text: str) -> list[Group]:
    field = "key_share_holder_group_ids"
    parts = [part.strip() for part in text.split(",")]
    if len(parts) > _MAX_GROUP_IDS:
        raise invalid(field, f"must have at most {_MAX_GROUP_IDS} ids")
    ids = {key for part in parts if (key := selectors.parse_id(part)) is not None}
    if len(ids) != len(parts):
        raise invalid(field, "must be a comma-separated list of distinct UUIDs")
    groups = list(selectors.addressable_groups(vault).filter(pk__in=ids))
    if len(groups) != len(ids):
        raise not_found("key share holder group")
    return groups
