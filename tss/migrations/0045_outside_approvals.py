from django.db import migrations, models

from foundation.runtime.concurrent_index import AllowNull


class Migration(migrations.Migration):
    dependencies = [("tss", "0044_reminders")]

    operations = [
        migrations.AddField(
            "approval", "approver", models.CharField(blank=True, db_default="", default="", max_length=36)
        ),
        AllowNull(
            "approval",
            "node",
            models.ForeignKey(
                "vaults.node", on_delete=models.PROTECT, related_name="approvals", db_index=False, null=True
            ),
        ),
        migrations.AddField(
            "tssrequest", "awaited_outside", models.TextField(blank=True, db_default="", default="")
        ),
        migrations.AddField(
            "tssrequest", "outside_voters", models.TextField(blank=True, db_default="", default="")
        ),
        migrations.AddField("voter", "outside", models.BooleanField(db_default=False, default=False)),
    ]
