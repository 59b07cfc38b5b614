import django.utils.timezone
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tss", "0022_node_backlog"),
    ]

    operations = [
        migrations.AddField(
            model_name="message",
            name="grace_from",
            field=models.DateTimeField(db_index=True, default=django.utils.timezone.now),
        ),
    ]
