"""The services that change organisations, members, API keys, nodes, vaults and groups.

Each service takes its actor as an argument, runs in one transaction with its audit event, and raises
ServiceError on failure.
"""

from vaults.services.api_keys import (
    GeneratedKey,
    generate_api_key,
    register_api_key,
    revoke_api_key,
    set_response_key,
)
from vaults.services.group_changes import (
    promote_group,
    replace_holder,
    retire_group,
    schedule_refresh,
    supersede_main,
)
from vaults.services.groups import HolderChoice, count_group, create_group, restore_group
from vaults.services.limits import limit_member, set_labels
from vaults.services.nodes import (
    assign_node_owner,
    create_enrolment_code,
    enrol_node,
    publish_card,
    restore_node,
)
from vaults.services.organisations import (
    Administrator,
    GeneratedPassword,
    add_member,
    change_role,
    create_admin,
    create_organisation,
    create_user,
    set_email,
    set_enabled,
    set_reminders,
    set_service_signer,
    set_site_administrator,
    set_time_zone,
)
from vaults.services.read_tokens import GeneratedToken, create_read_token, revoke_read_token
from vaults.services.vaults import (
    announce_policy,
    announce_vault,
    create_project,
    create_vault,
    lock_vault,
    lock_vault_shared,
    lock_vault_shared_sql,
    lock_vault_sql,
    mark_exported,
    set_first_policy,
    update_project,
    update_vault,
)

__all__ = [
    "Administrator",
    "GeneratedKey",
    "GeneratedPassword",
    "GeneratedToken",
    "HolderChoice",
    "add_member",
    "announce_policy",
    "announce_vault",
    "assign_node_owner",
    "change_role",
    "count_group",
    "create_admin",
    "create_enrolment_code",
    "create_group",
    "create_organisation",
    "create_project",
    "create_read_token",
    "create_user",
    "create_vault",
    "enrol_node",
    "generate_api_key",
    "limit_member",
    "lock_vault",
    "lock_vault_shared",
    "lock_vault_shared_sql",
    "lock_vault_sql",
    "mark_exported",
    "promote_group",
    "publish_card",
    "register_api_key",
    "replace_holder",
    "restore_group",
    "restore_node",
    "retire_group",
    "revoke_api_key",
    "revoke_read_token",
    "schedule_refresh",
    "set_email",
    "set_enabled",
    "set_first_policy",
    "set_labels",
    "set_reminders",
    "set_response_key",
    "set_service_signer",
    "set_site_administrator",
    "set_time_zone",
    "supersede_main",
    "update_project",
    "update_vault",
]
