"""Changes nothing itself: has sites that exist run `migrate`, which gives the database role its limits."""

from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("relay", "0001_initial")]
    operations = []
