"""Drop indexes that no query needs. A Sign request's row is written five times, and each time to every index."""

from django.db import migrations, models

from foundation.runtime.concurrent_index import AddIndexConcurrently, DropIndexesConcurrently

SORT_ORDERS = ["request_by_state_update", "request_by_state_expiry", "request_by_vault_update"]
OF_FIELDS = [
    "tss_tssrequest_replaces_id_72d3ae2f",
    "tss_tssrequest_requester_member_id_771e2bf3",
    "tss_tssrequest_source_group_id_6d94036b",
]


def unindexed(model: str, name: str, to: str, related_name: str, **options: bool) -> migrations.AlterField:
    field: models.ForeignKey[models.Model] = models.ForeignKey(
        to, on_delete=models.PROTECT, related_name=related_name, db_index=False, **options
    )
    return migrations.AlterField(model, name, field)


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("tss", "0041_offered_keys")]

    operations = [
        AddIndexConcurrently(
            "tssrequest",
            models.Index(
                fields=["replaces"], condition=models.Q(replaces__isnull=False), name="request_by_replaced"
            ),
        ),
        DropIndexesConcurrently("tssrequest", [*SORT_ORDERS, *OF_FIELDS]),
        DropIndexesConcurrently("approval", ["tss_approval_node_id_87c6e3d8"]),
        migrations.SeparateDatabaseAndState(
            state_operations=[
                *(migrations.RemoveIndex("tssrequest", name) for name in SORT_ORDERS),
                unindexed("tssrequest", "replaces", "tss.tssrequest", "replaced_by", null=True),
                unindexed("tssrequest", "requester_member", "vaults.member", "+", null=True),
                unindexed(
                    "tssrequest", "source_group", "vaults.group", "sourced_requests", null=True, blank=True
                ),
                unindexed("approval", "node", "vaults.node", "approvals"),
            ]
        ),
    ]
