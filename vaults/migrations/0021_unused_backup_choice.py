"""Drop the choices of a column that only release 0.7.0 uses. This sends no SQL."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0020_deleted_groups"),
    ]

    operations = [
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.AlterField(
                    model_name="vault",
                    name="backup_choice",
                    field=models.CharField(blank=True, db_default="", default="", max_length=8),
                )
            ]
        ),
    ]
