"""Give each organisation its own signing key. The oldest keeps the coordinator's (`vaults.signing_keys`)."""

from typing import Any

from django.db import migrations, models


def mark_oldest_organisation(apps: Any, schema_editor: Any) -> None:
    organisations = apps.get_model("vaults", "Organisation").objects
    if oldest := organisations.order_by("created_at", "pk").first():
        organisations.filter(pk=oldest.pk).update(has_coordinator_key=True)


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0025_retire_backup_choice"),
    ]

    operations = [
        migrations.AddField(
            model_name="apikey",
            name="uses_organisation_key",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="organisation",
            name="has_coordinator_key",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.RunPython(mark_oldest_organisation, migrations.RunPython.noop),
    ]
