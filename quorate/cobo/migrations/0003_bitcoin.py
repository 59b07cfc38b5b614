"""The links from entries to Bitcoin's rows. They need no index, because entries are found by their ids."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("bitcoin", "0001_initial"), ("cobo", "0002_opt_in")]

    operations = [
        migrations.AddField(
            model_name="entry",
            name=f"bitcoin_{name}",
            field=models.ForeignKey(
                db_index=False,
                null=True,
                on_delete=models.PROTECT,
                related_name="+",
                to=f"bitcoin.bitcoin{name}",
            ),
        )
        for name in ("deposit", "transfer")
    ]
