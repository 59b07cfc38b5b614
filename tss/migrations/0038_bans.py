from typing import Any

from django.db import migrations, models


def copy_bans(apps: Any, schema_editor: Any) -> None:
    """Store the bans in active share sets, which older releases have only in the reasons of failures."""
    bans, holders = apps.get_model("tss", "Ban").objects, apps.get_model("vaults", "Holder").objects
    failures = apps.get_model("tss", "Ceremony").objects.filter(
        request__state="Failed",
        reason__contains="(banned_peer)",
        request__target_group__share_sets__active=True,
        request__target_group__share_sets__created_at__lte=models.F("request__created_at"),
    )
    for group, accuser, blamed in failures.values_list(
        "request__target_group", "accuser_node_id", "blamed_node_ids"
    ):
        for holder in holders.filter(group=group, node=accuser):
            for peer in holders.filter(group=group, node__in=blamed):
                bans.get_or_create(holder=holder, peer=peer)


def _holder() -> Any:
    return models.ForeignKey("vaults.holder", models.CASCADE, related_name="+", db_constraint=False)


class Migration(migrations.Migration):
    dependencies = [("tss", "0037_objection")]

    operations = [
        migrations.CreateModel(
            name="Ban",
            fields=[
                ("id", models.BigAutoField("ID", auto_created=True, primary_key=True, serialize=False)),
                ("holder", _holder()),
                ("peer", _holder()),
            ],
            options={
                "constraints": [models.UniqueConstraint(fields=("holder", "peer"), name="one_ban_per_pair")]
            },
        ),
        migrations.RunPython(copy_bans, migrations.RunPython.noop),
    ]
