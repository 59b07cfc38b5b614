from django.db import migrations, models

OPERATIONS = (
    *("create", "import", "refresh", "reshare", "sign", "export"),
    *("status", "upgrade", "restore", "backup", "revoke", "guard"),
)


class Migration(migrations.Migration):
    dependencies = [("waas", "0005_wallet_issuer")]

    operations = [
        migrations.AddField(
            "environment",
            "second_store",
            models.CharField(blank=True, db_default="", default="", max_length=8),
        ),
        migrations.AddField("wallet", "state", models.TextField(blank=True, db_default="", default="")),
        migrations.AddField("wallet", "counter", models.BigIntegerField(db_default=0, default=0)),
        migrations.AddField("wallet", "revision", models.BigIntegerField(db_default=0, default=0)),
        migrations.AddField("shareset", "is_refilled", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("ceremony", "hello", models.TextField(blank=True, db_default="", default="")),
        # Only the choices change, and the database does not know them.
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.AlterField(
                    "ceremony",
                    "operation",
                    models.CharField(choices=[(name, name) for name in OPERATIONS], max_length=8),
                ),
            ]
        ),
    ]
