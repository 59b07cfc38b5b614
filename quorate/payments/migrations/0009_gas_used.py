from django.db import migrations

import quorate.payments.models


class Migration(migrations.Migration):
    dependencies = [
        ("payments", "0008_unmined_transfers"),
    ]

    operations = [
        migrations.AddField(
            model_name="transfer",
            name="gas_used",
            field=quorate.payments.models.Uint256Field(blank=True, null=True),
        ),
    ]
