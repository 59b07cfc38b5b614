from django.db import migrations, models

STATUSES = ("pending", "copied", "not_stored", "unreadable", "too_large")
STATES = ("pending", "active", "superseded", "abandoned", "listed")


def _choices(names: tuple[str, ...]) -> list[tuple[str, str]]:
    return [(name, name.replace("_", " ").title()) for name in names]


class Migration(migrations.Migration):
    dependencies = [("waas", "0006_wallet_states")]

    operations = [
        migrations.AddField(
            "wallet",
            "copy_status",
            models.CharField(
                choices=_choices(STATUSES), db_default="pending", default="pending", max_length=12
            ),
        ),
        migrations.AddField("wallet", "copy_revision", models.BigIntegerField(db_default=0, default=0)),
        migrations.AddField(
            "wallet", "copy_key", models.CharField(blank=True, db_default="", default="", max_length=16)
        ),
        migrations.AddField("wallet", "copy_checked_at", models.DateTimeField(blank=True, null=True)),
        migrations.AddField(
            "ceremony", "expects_files", models.BooleanField(db_default=False, default=False)
        ),
        # Only the choices change, and the database does not know them.
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.AlterField(
                    "shareset",
                    "state",
                    models.CharField(choices=_choices(STATES), default="pending", max_length=12),
                ),
            ]
        ),
    ]
