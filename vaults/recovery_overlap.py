"""The warning about a Recovery group that has almost the same holders as the Main group (R29).

Such a Recovery group would be lost or compromised together with the Main group.
"""

from collections.abc import Collection

from vaults.models import Group, GroupType
from vaults.selectors import groups_in_use
from wire.holders.manifest import Manifest


def overlap_warning(recovery: Manifest, main: Manifest) -> str:
    """Return a warning if at most one Recovery holder is outside the Main group, and otherwise ""."""
    return describe_overlap(recovery.node_ids, main.node_ids)


def describe_overlap(recovery: Collection[str], main: Collection[str]) -> str:
    """Return the warning of `overlap_warning` for the node ids of the two groups."""
    others = len(set(recovery) - set(main))
    if others > 1:
        return ""
    return (
        f"{len(recovery) - others} of the {len(recovery)} holders of the Recovery group "
        "are also in the Main group, so both groups could be lost or compromised together"
    )


def overlap_warning_for_group(group: Group) -> str:
    """Return the warning if `group` is a Recovery group that overlaps the active Main group, else ""."""
    active = groups_in_use().filter(vault=group.vault_id, type=GroupType.MAIN)
    main = active.first() if group.type == GroupType.RECOVERY else None
    return overlap_warning(_parse_manifest(group), _parse_manifest(main)) if main is not None else ""


def _parse_manifest(group: Group) -> Manifest:
    return Manifest.parse(group.manifest.encode())
