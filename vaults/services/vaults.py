"""Services for projects and vaults, and the vault lock."""

import uuid
from collections.abc import Mapping, Sequence

from django.db import IntegrityError, connection, transaction
from django.db.models import F
from django.utils import timezone

from foundation.db import RawSql, execute_batch
from foundation.events import outbox
from vaults import policies, representation, row_counts, selectors
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, duplicate, invalid, wrong_state
from vaults.models import Organisation, Project, RootKey, Vault, VaultType
from vaults.text_validation import validate_name
from wire.holders.manifest import MAX_PARTICIPANTS

_MAX_PROJECT_NAME = 100
_MAX_VAULT_NAME = 30


def create_project(
    *, actor: Actor, organisation: Organisation, name: str, participants: int, threshold: int
) -> Project:
    """Create a project of user-controlled wallets. Raises ServiceError 2003 or 2006."""
    name = validate_name(name, field="name", max_length=_MAX_PROJECT_NAME)
    check_threshold(participants, threshold)
    with transaction.atomic():
        project = Project.objects.create(
            organisation=organisation, name=name, participants=participants, threshold=threshold
        )
        row_counts.increment(selectors.projects_scope(organisation.id))
        actor.record_change("project.created", project, {"name": name})
    return project


def update_project(*, actor: Actor, project: Project, name: str) -> Project:
    """Rename a project. Raises ServiceError 2003 or 2006."""
    name = validate_name(name, field="name", max_length=_MAX_PROJECT_NAME)
    with transaction.atomic():
        Project.objects.filter(pk=project.pk).update(name=name)
        actor.record_change("project.updated", project, {"name": name})
    project.name = name
    return project


def create_vault(
    *,
    actor: Actor,
    organisation: Organisation,
    name: str,
    type: str,
    project: Project | None = None,
    id: uuid.UUID | None = None,
) -> Vault:
    """Create a vault with the default policy (R12).

    `project` is required for a User-Controlled vault and ignored otherwise. `id` is that of a vault which a
    restore has lost. Raises ServiceError 2003, 2006 or 2040.
    """
    name = validate_name(name, field="name", max_length=_MAX_VAULT_NAME)
    if type not in VaultType.values:
        raise invalid("vault_type", f"must be one of {', '.join(VaultType.values)}")
    if type == VaultType.ORG_CONTROLLED:
        project = None
    elif project is None:
        raise ServiceError(
            ErrorCode.MISSING, "project_id is required for a User-Controlled vault", "project_id"
        )
    vault_id = id or uuid.uuid4()
    policy = policies.initial_policy(str(vault_id))
    with transaction.atomic():
        try:
            vault = Vault.objects.create(
                id=vault_id,
                organisation=organisation,
                project=project,
                name=name,
                type=type,
                policy=policy.encode().decode(),
            )
        except IntegrityError:
            raise _duplicate_name(name) from None
        row_counts.increment(selectors.vaults_scope(organisation.id, type))
        if project is not None:
            row_counts.increment(selectors.vaults_scope(organisation.id, type, project.id))
        announce_vault(vault, "mpc_vaults.created")
        detail = {"name": name, "type": type, "policy_hash": policy.hash().hex()}
        actor.record_change("vault.created", vault, detail)
    return vault


def update_vault(*, actor: Actor, vault: Vault, name: str) -> Vault:
    """Rename a vault. Raises ServiceError 2003, 2006 or 2040."""
    name = validate_name(name, field="name", max_length=_MAX_VAULT_NAME)
    with transaction.atomic():
        try:
            Vault.objects.filter(pk=vault.pk).update(name=name)
        except IntegrityError:
            raise _duplicate_name(name) from None
        detail = {"from": vault.name, "to": name}
        vault.name = name
        announce_vault(vault, "mpc_vaults.updated")
        actor.record_change("vault.updated", vault, detail)
    return vault


def lock_vault(vault: Vault) -> None:
    """Lock the vault exclusively until the current transaction ends, and reload its policy.

    Call this first in any transaction that reads the vault's groups, policy or requests and then changes one
    of them based on the others. On Postgres the UPDATE locks the row. SQLite allows only one writer anyway.
    """
    Vault.objects.filter(pk=vault.pk).update(type=F("type"))
    vault.refresh_from_db(fields=["policy"])


def lock_vaults(vaults: Sequence[Vault]) -> None:
    """Do what `lock_vault` does for several vaults, in the order of their ids to avoid a deadlock."""
    rows = Vault.objects.filter(pk__in=[each.pk for each in vaults]).select_for_update(no_key=True)
    stored = dict(rows.order_by("pk").values_list("pk", "policy"))
    for vault in vaults:
        vault.policy = stored[vault.pk]


def lock_vault_sql(vault_id: uuid.UUID) -> tuple[RawSql, ...]:
    """Return the SQL that takes the lock of `lock_vault`. SQLite has one writer and needs none."""
    if connection.vendor != "postgresql":
        return ()
    return (RawSql("SELECT 1 FROM vaults_vault WHERE id = %s FOR NO KEY UPDATE", [vault_id]),)


def lock_vault_shared(vault: Vault) -> None:
    """Take a shared lock on the vault until the current transaction ends, and reload its policy.

    Shared locks do not block each other. They conflict only with `lock_vault`.
    """
    if not (lock_sql := lock_vault_shared_sql(vault.pk)):
        vault.refresh_from_db(fields=["policy"])
        return
    [[(vault.policy,)]] = execute_batch(*lock_sql)


def lock_vault_shared_sql(vault_id: uuid.UUID) -> tuple[RawSql, ...]:
    """Return the SQL that takes the lock of `lock_vault_shared`. SQLite has one writer and needs none."""
    if connection.vendor != "postgresql":
        return ()
    return (RawSql("SELECT policy FROM vaults_vault WHERE id = %s FOR SHARE", [vault_id]),)


def set_first_policy(*, actor: Actor, vault: Vault, changes: Mapping[str, object]) -> Vault:
    """Change the policy of a vault that has no key yet. Its KeyGen intent will refer to the result (R12).

    The caller must have locked the vault and checked that no request refers to the current policy. Raises
    ServiceError 2006 with the invalid field, or 2029 if the vault has a key.
    """
    # `vault.root_keys` is not used, because it may have been prefetched before the vault was locked.
    if RootKey.objects.filter(vault=vault).exists():
        raise wrong_state(
            "The vault already has a key. "
            "To change its policy, create a PolicyChange request for the Main group to approve."
        )
    policy = policies.apply_changes(policies.current_policy(vault), changes, predecessor=b"", path="")
    with transaction.atomic():
        vault.policy = policy.encode().decode()
        vault.save(update_fields=["policy"])
        policies.store_new_attachments(vault, policy)
        announce_policy(vault)
        detail = {"policy_hash": policy.hash().hex(), "policy": policy.to_json()}
        actor.record_change("vault.policy_changed", vault, detail)
    return vault


def mark_exported(vault: Vault) -> None:
    """Permanently mark the vault's private keys as exported, in the caller's transaction (R19).

    Call this before the keys are released.
    """
    if RootKey.objects.filter(vault=vault, exported_at=None).update(exported_at=timezone.now()):
        announce_vault(Vault.objects.get(pk=vault.pk), "mpc_vaults.updated")


def check_threshold(participants: int, threshold: int) -> None:
    """Raise ServiceError 2006 unless 2 <= threshold <= participants <= 100."""
    if not 2 <= participants <= MAX_PARTICIPANTS:
        raise invalid("participants", f"must be between 2 and {MAX_PARTICIPANTS}")
    if not 2 <= threshold <= participants:
        raise invalid("threshold", f"must be between 2 and participants ({participants})")


def _duplicate_name(name: str) -> ServiceError:
    return duplicate("name", f"the organisation already has a vault named {name}")


def announce_vault(vault: Vault, type: str) -> None:
    """Emit the webhook event `type` for the vault. Call this in the transaction that changes the vault."""
    data = {"data_type": "MPCVault", **representation.vault(vault)}
    outbox.emit(organisation_id=str(vault.organisation_id), type=type, data=data)


def announce_policy(vault: Vault) -> None:
    """Emit the webhook event for a policy change. Call this in the transaction that changes the policy."""
    outbox.emit(
        organisation_id=str(vault.organisation_id),
        type="quorate.vault.policy_changed",
        data={
            "data_type": "Policy",
            "vault_id": str(vault.id),
            "policy_hash": policies.current_policy(vault).hash().hex(),
        },
    )
