from importlib import import_module
from typing import Any

import django.db.models.deletion
from django.db import migrations, models


def copy_bodies(apps: Any, schema_editor: Any) -> None:
    """Give each row its own copy of the response again, which is how older releases read it."""
    rows = apps.get_model("vaults", "SignedRequest").objects
    body = rows.filter(pk=models.OuterRef("body_in")).values("body")
    rows.filter(models.Exists(body)).update(body=models.Subquery(body))


class Migration(migrations.Migration):
    dependencies = [
        ("vaults", "0003_policy_attachment"),
    ]

    operations = [
        migrations.AddField(
            model_name="signedrequest",
            name="body_in",
            field=models.ForeignKey(
                blank=True,
                db_constraint=False,
                db_index=False,
                null=True,
                on_delete=django.db.models.deletion.DO_NOTHING,
                related_name="+",
                to="vaults.signedrequest",
            ),
        ),
        migrations.RunPython(migrations.RunPython.noop, copy_bodies),
        migrations.AlterField(
            model_name="signedrequest",
            name="api_key",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.CASCADE,
                related_name="+",
                to="vaults.apikey",
            ),
        ),
        # A rollback that the previous migration would refuse must stop before it has changed anything.
        migrations.RunPython(
            migrations.RunPython.noop,
            import_module("vaults.migrations.0003_policy_attachment").refuse_if_in_force,
        ),
    ]
