from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("waas", "0004_unseen_activations")]

    operations = [
        migrations.AddField(
            model_name="wallet",
            name="issuer",
            field=models.CharField(blank=True, db_default="", default="", max_length=200),
        ),
    ]
