from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [
        ("waas", "0001_initial"),
    ]

    operations = [
        migrations.AlterModelOptions(
            name="ceremony",
            options={"verbose_name_plural": "ceremonies"},
        ),
    ]
