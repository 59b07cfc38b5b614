"""Give queued e-mails the fencing token of `runtime.leases`."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("dashboard", "0001_initial")]

    operations = [
        migrations.AddField(model_name="letter", name="fence", field=models.PositiveIntegerField(default=0)),
    ]
