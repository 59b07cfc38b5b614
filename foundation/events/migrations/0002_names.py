from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [
        ("webhooks", "0001_initial"),
    ]

    operations = [
        migrations.AlterModelOptions(
            name="delivery",
            options={"verbose_name_plural": "deliveries"},
        ),
        migrations.AlterModelOptions(
            name="nodepresence",
            options={"verbose_name_plural": "presence of nodes"},
        ),
    ]
