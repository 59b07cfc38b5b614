"""Serializers that build `vaults.responses` from models, for API responses and webhook payloads."""

from collections.abc import Iterable
from datetime import datetime
from typing import cast

from django.db.models import prefetch_related_objects
from django.utils import timezone

from foundation.app_settings import app_settings
from mpc.xpub import ExtendedPublicKey
from product import PREVIOUS_VERSION
from vaults import policies, responses
from vaults.models import (
    ApiKey,
    Group,
    GroupStatus,
    GroupType,
    Holder,
    HolderStatus,
    Node,
    Project,
    Vault,
)
from vaults.selectors import signing_groups
from wire.address_list import AddressQuery, list_addresses
from wire.software_version import parse_version


def to_milliseconds(time: datetime) -> int:
    """Return the time in Unix milliseconds."""
    return int(time.timestamp() * 1000)


def project(row: Project) -> responses.Project:
    """Serialize a project."""
    return {
        "project_id": str(row.id),
        "org_id": str(row.organisation_id),
        "name": row.name,
        "participants": row.participants,
        "threshold": row.threshold,
        "created_timestamp": to_milliseconds(row.created_at),
    }


def vault(row: Vault) -> responses.Vault:
    """Serialize a vault. Prefetch `root_keys` for a list."""
    keys = sorted(row.root_keys.all(), key=lambda key: key.curve, reverse=True)
    return {
        "vault_id": str(row.id),
        "project_id": str(row.project_id) if row.project_id else None,
        "name": row.name,
        "type": row.type,
        "root_pubkeys": [{"root_pubkey": key.root_extended_public_key, "curve": key.curve} for key in keys],
        "created_timestamp": to_milliseconds(row.created_at),
        "exported_timestamp": to_milliseconds(exported) if (exported := exported_at(row)) else None,
    }


def vault_with_signing_group(row: Vault) -> responses.Vault:
    """Serialize a vault with its history, and with the only group that can sign.

    Prefetch `root_keys`, `freezes` and `groups__holders__node` for a list.
    """
    prefetch_related_objects([row], "groups" if row.history_tip else "groups__holders__node")
    usable = [each for each in row.groups.all() if _is_in_use(each)]
    ids = [str(each.id) for each in signing_groups(usable)]
    result: responses.Vault = {
        **vault(row),
        "frozen": any(each.lifted_at is None for each in row.freezes.all()),
        "history": {
            "proved": bool(row.history_tip),
            "conflict": row.history_conflict,
            "nodes_to_upgrade": [] if row.history_tip else list_nodes_to_upgrade(usable),
        },
    }
    return {**result, "signing_group_id": ids[0]} if len(ids) == 1 else result


def list_nodes_to_upgrade(groups: Iterable[Group]) -> list[responses.OutdatedNode]:
    """Return the outdated nodes, which cannot take part in the switch. Prefetch `holders` with their nodes.

    A Recovery group may be offline, so its nodes are upgraded when they are needed.
    """
    online = (each for each in groups if _is_in_use(each) and each.type != GroupType.RECOVERY)
    nodes: dict[str, responses.OutdatedNode] = {
        each.node_id: {"tss_node_id": each.node_id, "name": each.name, "software": each.node.software}
        for group in online
        for each in group.holders.all()
        if each.status == HolderStatus.VALID and is_outdated(each.node)
    }
    return sorted(nodes.values(), key=lambda each: (each["name"], each["tss_node_id"]))


def is_outdated(node: Node) -> bool:
    """Return whether the node has reported a version with which the coordinator does not work."""
    return bool(node.software) and parse_version(node.software) < parse_version(PREVIOUS_VERSION)


def _is_in_use(row: Group) -> bool:
    return row.status == GroupStatus.VALID and not row.retired_at


def addresses(row: Vault, query: AddressQuery) -> responses.AddressList:
    """Derive the vault's addresses. Like its root keys, they are only the coordinator's claim (R3).

    Raises WireError.
    """
    keys = row.root_keys.all()
    roots = [ExtendedPublicKey.parse(key.root_extended_public_key, key.curve.lower()) for key in keys]
    # Nodes print the same list, so `wire` builds it, and `wire` cannot import the response type.
    return cast(responses.AddressList, list_addresses(roots, query))


def exported_at(row: Vault) -> datetime | None:
    """Return when the vault's private keys were first exported. Reads `root_keys`."""
    return min((key.exported_at for key in row.root_keys.all() if key.exported_at), default=None)


def group(row: Group) -> responses.KeyShareHolderGroup:
    """Serialize a group. Prefetch `holders` with their nodes, and `key_share_groups`, for a list."""
    result: responses.KeyShareHolderGroup = {
        "key_share_holder_group_id": str(row.id),
        "type": row.type,
        "key_share_holders": [holder(member) for member in sorted(row.holders.all(), key=lambda h: h.index)],
        "participants": row.participants,
        "threshold": row.threshold,
        "status": row.status,
        "created_timestamp": to_milliseconds(row.created_at),
        "vault_id": str(row.vault_id),
        "manifest_hash": row.manifest_hash,
        "epoch": row.epoch,
        "retired": row.retired_at is not None,
        "refresh_every_days": row.refresh_every.days if row.refresh_every else None,
        "next_refresh_timestamp": to_milliseconds(row.next_refresh_at) if row.next_refresh_at else None,
    }
    if row.status != GroupStatus.NEW:
        result["tss_key_share_groups"] = [
            {
                "tss_key_share_group_id": shares.id,
                "curve": shares.curve,
                "root_pubkey": shares.root_extended_public_key,
            }
            for shares in sorted(row.key_share_groups.all(), key=lambda s: s.curve, reverse=True)
        ]
    return result


def holder(row: Holder) -> responses.KeyShareHolder:
    """Serialize a holder. Reads its node."""
    return {
        "name": row.name,
        "tss_node_id": row.node_id,
        "type": row.node.kind,
        "online": is_online(row.node),
        "signer": row.signer,
        "status": row.status,
        "replacement_tss_node_id": row.replacement_id,
    }


def membership(row: Holder) -> responses.GroupMembership:
    """Serialize a replaced node's membership in another group (R28). Reads the group and its vault."""
    if row.group.retired_at is not None:
        advice = "the group is retired, but that erased no shares, so the node may still hold its share"
    elif row.replacement_id is None:
        advice = "the node still holds a share of this group, so replace it in this group too"
    else:
        advice = "a replacement has been chosen, but the node's share stays usable until the change succeeds"
    return {
        "vault_id": str(row.group.vault_id),
        "vault_name": row.group.vault.name,
        "key_share_holder_group_id": str(row.group_id),
        "type": row.group.type,
        "participants": row.group.participants,
        "threshold": row.group.threshold,
        "retired": row.group.retired_at is not None,
        "status": row.status,
        "advice": advice,
    }


def policy(row: Vault) -> responses.Policy:
    """Serialize the vault's current policy (R12)."""
    document = policies.current_policy(row)
    return {
        "vault_id": str(row.id),
        "policy": document.to_full_json(),
        "policy_hash": document.hash().hex(),
        "canonical": row.policy,
    }


def service_holder(node: Node) -> responses.KeyShareHolder:
    """Serialize a service signer, which any group may use as a holder."""
    return {
        "name": node.name,
        "tss_node_id": node.tss_node_id,
        "type": node.kind,
        "online": is_online(node),
        "signer": True,
        "status": HolderStatus.VALID,
        "replacement_tss_node_id": None,
    }


def is_online(node: Node) -> bool:
    """Return whether the node has contacted the coordinator in the last NODE_ONLINE_S seconds."""
    seen = node.last_seen_at
    return seen is not None and (timezone.now() - seen).total_seconds() <= app_settings.NODE_ONLINE_S


def api_key(row: ApiKey) -> responses.ApiKey:
    """Serialize an API key."""
    return {
        "name": row.name,
        "curve_type": row.curve,
        "key": row.public_key,
        "callback_url": "",
        "valid_ips": list(row.valid_ips),
        "created_timestamp": to_milliseconds(row.created_at),
        "updated_timestamp": to_milliseconds(row.updated_at),
        "expired_timestamp": to_milliseconds(row.expires_at) if row.expires_at else None,
        "role_scopes": [],
        "scopes": list(row.scopes),
        "vault_ids": row.vault_ids,
        "vault_labels": row.vault_labels,
    }
