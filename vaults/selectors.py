"""Read-only queries for projects, vaults, groups and holders.

Lookups are scoped to an organisation. An object of another tenant is treated as missing, and looking it up
costs the same query as looking up an id that does not exist.
"""

import uuid
from collections.abc import Collection

from django.db.models import Exists, Model, OuterRef, Prefetch, Q, QuerySet, Sum

from foundation.db import Batched, CompiledQuery, run_batched
from vaults import row_counts
from vaults.errors import not_found
from vaults.models import Group, GroupStatus, GroupType, Holder, Node, NodeKind, Organisation, Project, Vault

_VAULT = CompiledQuery(lambda organisation, vault: Vault.objects.filter(organisation=organisation, pk=vault))


def parse_id(text: str) -> uuid.UUID | None:
    """Parse a UUID in its canonical form with dashes. Return None for any other text."""
    try:
        value = uuid.UUID(text)
    except ValueError:
        return None
    return value if str(value) == text.lower() else None


def find_by_uuid[M: Model](rows: QuerySet[M], text: str) -> M | None:
    """Return the row whose primary key is the UUID in `text`, or None."""
    key = parse_id(text)
    return None if key is None else rows.filter(pk=key).first()


def get_by_uuid[M: Model](rows: QuerySet[M], text: str, what: str) -> M:
    """Return the row that `find_by_uuid` finds. Raises ServiceError 2028, which names `what`."""
    if (row := find_by_uuid(rows, text)) is None:
        raise not_found(what)
    return row


def projects(*, organisation: Organisation) -> QuerySet[Project]:
    """Return the organisation's projects."""
    return Project.objects.filter(organisation=organisation)


def get_project(*, organisation: Organisation, project_id: str) -> Project:
    """Return the organisation's project with this id. Raises ServiceError 2028 if there is none."""
    return get_by_uuid(projects(organisation=organisation), project_id, "project")


def vaults(
    *, organisation: Organisation, types: Collection[str] = (), project: Project | None = None
) -> QuerySet[Vault]:
    """Return the organisation's vaults, optionally filtered by `types` and `project`."""
    rows = Vault.objects.filter(organisation=organisation).prefetch_related("root_keys")
    if types:
        rows = rows.filter(type__in=types)
    return rows if project is None else rows.filter(project=project)


def read_vault(organisation: Organisation, vault_id: str) -> Batched[Vault | None]:
    """Read the organisation's vault with this id, or None."""
    if (key := parse_id(vault_id)) is None:
        return None
    [found] = yield [_VAULT.bind(organisation=organisation.pk, vault=key)]
    for vault in found:
        vault.organisation = organisation
    return found[0] if found else None


def get_vault(*, organisation: Organisation, vault_id: str) -> Vault:
    """Return the organisation's vault with this id. Raises ServiceError 2028 if there is none."""
    vault = run_batched(read_vault(organisation, vault_id))
    if vault is None:
        raise not_found("vault")
    return vault


def groups(*, vault: Vault, types: Collection[str] = ()) -> QuerySet[Group]:
    """Return the vault's groups that are neither deleted nor superseded, optionally filtered by `types`."""
    rows = _groups_with_holders(vault).filter(retired_at=None)
    return rows.filter(type__in=types) if types else rows


def groups_in_use() -> QuerySet[Group]:
    """Return the groups of all organisations that have shares and are not retired. Callers check access."""
    return Group.objects.filter(status=GroupStatus.VALID, retired_at=None)


def deleted_groups() -> QuerySet[Group]:
    """Return the groups of all organisations that can be put back. Callers check access.

    An Erase, a Recovery and a RoleChange deactivate the share set of the group that they end.
    """
    return Group.objects.filter(status=GroupStatus.VALID, retired_at__isnull=False, share_sets__active=True)


def signing_type(types: Collection[str]) -> str:
    """Return the type of the groups that sign, given the types of a vault's groups in use."""
    return GroupType.SIGNING if GroupType.SIGNING in types else GroupType.MAIN


def signing_groups(in_use: Collection[Group]) -> list[Group]:
    """Return those of a vault's groups in use that sign. Signing groups sign instead of the Main group."""
    type = signing_type({group.type for group in in_use})
    return [group for group in in_use if group.type == type]


def get_group(*, vault: Vault, group_id: str) -> Group:
    """Return the vault's group with this id. Raises ServiceError 2028 if it is missing or deleted.

    A superseded Main group is still returned, with the status Unavailable.
    """
    return get_by_uuid(addressable_groups(vault), group_id, "key share holder group")


def addressable_groups(vault: Vault) -> QuerySet[Group]:
    """Return the vault's groups that can be fetched by id, which includes superseded Main groups."""
    return _groups_with_holders(vault).filter(Q(retired_at=None) | Q(status=GroupStatus.UNAVAILABLE))


def _groups_with_holders(vault: Vault) -> QuerySet[Group]:
    return Group.objects.filter(vault=vault).prefetch_related(
        Prefetch("holders", Holder.objects.select_related("node")), "key_share_groups"
    )


def get_group_holder(*, group: Group, tss_node_id: str) -> Holder:
    """Return the node's holder row in `group`. Raises ServiceError 2028 if there is none."""
    holder = Holder.objects.filter(group=group, node=tss_node_id).first()
    if holder is None:
        raise not_found("key share holder")
    return holder


def holders(*, vault: Vault, groups: list[Group] | None = None) -> QuerySet[Holder]:
    """Return the holders of the vault's groups that are not retired, optionally only those of `groups`."""
    rows = Holder.objects.filter(group__vault=vault, group__retired_at=None).select_related("node")
    return rows if groups is None else rows.filter(group__in=groups)


def memberships_elsewhere(*, organisation: Organisation, tss_node_id: str, group: Group) -> list[Holder]:
    """Return the node's holder rows in the organisation's other groups that have shares (R28).

    Deleted groups are included, because deleting a group erases no share.
    """
    rows = Holder.objects.filter(node=tss_node_id, group__vault__organisation=organisation)
    elsewhere = rows.exclude(group=group).exclude(group__status=GroupStatus.NEW)
    return list(elsewhere.select_related("group__vault").order_by("id"))


def get_holder(*, vault: Vault, tss_node_id: str) -> Holder:
    """Return the node's holder row in the vault: one that is marked for replacement, or else the newest.

    Raises ServiceError 2028 if there is none.
    """
    rows = holders(vault=vault).filter(node=tss_node_id)
    holder = rows.order_by("status", "-id").first()  # "Changed" sorts before "Valid"
    if holder is None:
        raise not_found("key share holder")
    return holder


def service_nodes(*, organisation: Organisation) -> QuerySet[Node]:
    """Return the service signers that the organisation may add to a group, oldest first."""
    rows = Node.objects.filter(kind=NodeKind.SERVICE).order_by("enrolled_at", "tss_node_id")
    return rows if organisation.service_signer_enabled else rows.none()


def retired_nodes() -> QuerySet[Node]:
    """Return the retired nodes of all organisations.

    A stalled ceremony or a restore can still make such a node a holder, and it is then an ordinary node.
    """
    holders = Holder.objects.filter(node=OuterRef("pk"), group__retired_at=None)
    return Node.objects.filter(~Exists(holders), retired_at__isnull=False)


def wallet_signers() -> QuerySet[Node]:
    """Return the nodes that hold the server shares of embedded wallets (`quorate.waas`)."""
    return Node.objects.filter(environments__isnull=False)


def usable_nodes(*, organisation: Organisation) -> QuerySet[Node]:
    """Return the organisation's nodes and the service signers, if it may add them to a group."""
    return Node.objects.filter(
        Q(organisation=organisation) | Q(pk__in=service_nodes(organisation=organisation))
    ).exclude(pk__in=retired_nodes())


def peers(*, node: Node) -> QuerySet[Node]:
    """Return the other nodes that may be in a group with `node`, newest first."""
    others = Node.objects.exclude(pk=node.pk).order_by("-enrolled_at", "tss_node_id")
    if node.organisation is None:
        return others
    return others & usable_nodes(organisation=node.organisation)


# These functions return the counter keys for `vaults.row_counts`. Each list that shows a total has one.


def projects_scope(organisation_id: uuid.UUID) -> str:
    return f"projects:{organisation_id}"


def vaults_scope(organisation_id: uuid.UUID, type: str, project_id: uuid.UUID | None = None) -> str:
    return f"vaults:{organisation_id}:{type}" + (f":{project_id}" if project_id else "")


def groups_scope(vault_id: uuid.UUID, type: str | None = None) -> str:
    return f"groups:{vault_id}" + (f":{type}" if type else "")


def holders_scope(vault_id: uuid.UUID) -> str:
    return f"holders:{vault_id}"


def count_holders(*, vault: Vault, groups: list[Group] | None = None) -> int:
    """Return the number of rows that `holders` returns for the same arguments.

    A filter lists only a few groups, so their sizes are added up instead of using a counter.
    """
    if groups is None:
        return row_counts.get_total(holders_scope(vault.id))
    ids = [group.id for group in groups]
    listed = Group.objects.filter(pk__in=ids, retired_at=None)
    return listed.aggregate(total=Sum("participants"))["total"] or 0
