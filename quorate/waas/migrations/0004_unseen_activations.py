from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("waas", "0003_ended_ceremonies")]

    operations = [
        migrations.AddIndex(
            model_name="shareset",
            index=models.Index(
                condition=models.Q(("activation_token", ""), _negated=True),
                fields=["activated_at"],
                name="unseen_wallet_activation",
            ),
        ),
    ]
