from collections import defaultdict
from typing import Any

from django.db import migrations
from django.db.models import Q


def exclude_replaced_voters(apps: Any, schema_editor: Any) -> None:
    """Stop counting replaced holders in the source votes of the requests that have not started."""
    holders = apps.get_model("vaults", "Holder").objects.filter(group__retired_at=None)
    replaced = defaultdict(list)
    for holder in holders.filter(Q(status="Changed") | Q(replaced_elsewhere=True)):
        replaced[holder.group_id].append(holder)
    waiting = apps.get_model("tss", "TssRequest").objects.filter(
        source_group__in=list(replaced), state__in=("AwaitingApproval", "Approved")
    )
    for pk, type, group, named in waiting.values_list("pk", "type", "source_group", "source_node_ids"):
        is_named = type in ("Reshare", "Recovery") and named
        excluded = sorted(x.node_id for x in replaced[group] if x.status == "Changed" or not is_named)
        if excluded:
            waiting.filter(pk=pk).update(excluded_nodes=" ".join(excluded))


class Migration(migrations.Migration):
    dependencies = [("tss", "0034_request_by_external_id")]

    operations = [migrations.RunPython(exclude_replaced_voters, migrations.RunPython.noop)]
