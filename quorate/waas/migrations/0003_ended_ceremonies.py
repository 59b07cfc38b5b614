from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("waas", "0002_names"),
    ]

    operations = [
        migrations.AddIndex(
            model_name="ceremony",
            index=models.Index(
                condition=models.Q(("ended_at__isnull", False), ("new_set__isnull", True)),
                fields=["ended_at"],
                name="ended_wallet_ceremony",
            ),
        ),
    ]
