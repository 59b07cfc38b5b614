from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("deposits", "0011_statement_indexes"),
    ]

    operations = [
        migrations.AlterField(
            model_name="deposit",
            name="hold_reason",
            field=models.CharField(
                blank=True,
                choices=[
                    ("balance_too_low", "The address's balance grew by less than its reported deposits."),
                    ("not_in_final_block", "The RPC provider no longer reports this payment in its block."),
                    ("wrong_decimals", "The address book has the wrong number of decimals for this asset."),
                    (
                        "unreadable",
                        "The block, the address's balance or the token's decimals cannot be read.",
                    ),
                    ("adjusted", "An administrator may already have booked this amount as an adjustment."),
                    ("unknown_transfer", "The vault paid this, and a restore may have lost that transfer."),
                ],
                db_default="",
                default="",
                max_length=20,
            ),
        ),
    ]
