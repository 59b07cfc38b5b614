"""Drop the table of vault owners. Its rows were short leases, so the reverse migration needs no data."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("tss", "0017_erase")]

    operations = [migrations.DeleteModel(name="Owner")]
