from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("vaults", "0010_upgrade_to_0_6_0")]

    operations = [
        migrations.AddField(
            model_name="node", name="retired_at", field=models.DateTimeField(blank=True, null=True)
        ),
    ]
