from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("webhooks", "0003_event_templates"),
    ]

    operations = [
        migrations.AddField(
            model_name="webhookendpoint",
            name="gets_both_spellings",
            field=models.BooleanField(db_default=False, default=True),
        ),
    ]
