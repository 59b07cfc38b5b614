import json
from collections import defaultdict
from typing import Any

from django.db import migrations


def mark_replaced_holders(apps: Any, schema_editor: Any) -> None:
    """Apply the rule of `tss.requests.replaced_nodes` to the replacements that earlier releases have made."""
    holders = apps.get_model("vaults", "Holder").objects.filter(group__retired_at=None)
    sets = apps.get_model("tss", "ShareSet").objects.filter(
        ceremony__request__type__in=("Reshare", "Recovery")
    )
    replaced = defaultdict(set)
    for vault, node in holders.filter(status="Changed").values_list("group__vault", "node"):
        replaced[vault].add(node)
    for vault, intent in sets.values_list("group__vault", "ceremony__request__intent"):
        replaced[vault].update(each["old"] for each in json.loads(intent).get("replaces", ()))
    for vault, nodes in replaced.items():
        for holder in holders.filter(group__vault=vault, group__status="Valid", node__in=nodes):
            group = holder.group
            needed = max(group.threshold, json.loads(group.vault.policy)["required_approvals"])
            if group.type == "SigningGroup" or group.holders.exclude(node__in=nodes).count() >= needed:
                holders.filter(pk=holder.pk).update(replaced_elsewhere=True)


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0032_excluded_nodes"),
        ("vaults", "0009_holder_abilities"),
    ]

    operations = [
        migrations.RunPython(mark_replaced_holders, migrations.RunPython.noop),
    ]
