from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tss", "0035_exclude_replaced_voters")]

    operations = [
        migrations.AddField(
            model_name="policystatement", name="saved", field=models.JSONField(blank=True, null=True)
        ),
    ]
