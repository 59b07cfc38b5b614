import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("rpc", "0002_following"),
        ("vaults", "0001_initial"),
    ]

    operations = [
        migrations.AddField(
            model_name="rpckey",
            name="expires_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="rpckey",
            name="owner",
            field=models.ForeignKey(
                blank=True,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="rpc_keys",
                to="vaults.member",
            ),
        ),
    ]
