"""Give each replacement node its own name. Earlier releases gave it the name of the replaced holder."""

import json
from typing import Any

from django.db import migrations


def rename_replacements(apps: Any, _: Any) -> None:
    voters, holders = apps.get_model("tss", "Voter").objects, apps.get_model("vaults", "Holder").objects
    requests = apps.get_model("tss", "TssRequest").objects.filter(type__in=("Recovery", "Reshare"))
    # The newest request comes first, because a name may have been handed down several times.
    for request in requests.order_by("-created_at"):
        in_vault = voters.filter(request__vault=request.vault_id)
        in_group = holders.filter(group=request.target_group_id)
        for old, new in _read_replacements(request.intent):
            voter = voters.filter(request=request, node=new).select_related("node").first()
            if voter is None or not in_vault.filter(node=old, name=voter.name).exists():
                continue
            name = voter.node.name
            if not in_group.filter(name__iexact=name).exclude(node=new).exists():
                in_group.filter(node=new, name=voter.name).update(name=name)
                in_vault.filter(node=new, name=voter.name).update(name=name)


def _read_replacements(intent: str) -> list[tuple[str, str]]:
    try:
        return [(each["old"], each["new"]) for each in json.loads(intent).get("replaces", ())]
    except AttributeError, LookupError, TypeError, ValueError:
        return []  # A corrupt request must not stop the upgrade.


class Migration(migrations.Migration):
    dependencies = [("tss", "0019_proof_labels")]

    # Older releases work with the new names.
    operations = [migrations.RunPython(rename_replacements, migrations.RunPython.noop)]
