"""Indexes that nothing needs, a quarter of the entries that a signature writes.

Django gives each foreign key one, also where another begins with the same column; and on Postgres each text
that has one a second, for searches by its beginning. Its own way to take them away reads whole tables.
"""

from typing import Any

from django.db import migrations, models
from django.db.models import CASCADE, PROTECT

# Another index begins with them: model, field, what it refers to, on_delete, related_name.
COVERED = (
    ("tssrequest", "organisation", "vaults.organisation", PROTECT, "tss_requests"),
    ("tssrequest", "vault", "vaults.vault", PROTECT, "tss_requests"),
    ("tssrequest", "target_group", "vaults.group", PROTECT, "tss_requests"),
    ("requestevent", "request", "tss.tssrequest", CASCADE, "events"),
    ("voter", "request", "tss.tssrequest", CASCADE, "voters"),
    ("approval", "request", "tss.tssrequest", CASCADE, "approvals"),
    ("ceremony", "request", "tss.tssrequest", PROTECT, "ceremonies"),
    ("participant", "ceremony", "tss.ceremony", CASCADE, "members"),
    ("message", "ceremony", "tss.ceremony", CASCADE, "messages"),
)
# Nothing looks for their beginnings.
WHOLE = (
    ("tssrequest", "replaces"),
    ("voter", "node"),
    ("approval", "node"),
    ("participant", "node"),
    ("ceremony", "session_id"),
    ("signingresult", "request"),
)


def _indexes(apps: Any, schema_editor: Any) -> list[Any]:
    """The statements by which Django has made them."""
    found = []
    for name, field_name, *covered in (*COVERED, *WHOLE):
        model = apps.get_model("tss", name)
        field = model._meta.get_field(field_name)
        made = schema_editor._field_indexes_sql(model, field)
        found += [each for each in made if covered or str(each.parts["name"]).endswith('_like"')]
    return found


def drop(apps: Any, schema_editor: Any) -> None:
    for each in _indexes(apps, schema_editor):
        schema_editor.execute(f"DROP INDEX IF EXISTS {each.parts['name']}")


def make(apps: Any, schema_editor: Any) -> None:
    drop(apps, schema_editor)
    for each in _indexes(apps, schema_editor):
        schema_editor.execute(each)


class Migration(migrations.Migration):
    dependencies = [("tss", "0013_owners")]

    operations = [
        migrations.SeparateDatabaseAndState(
            database_operations=[migrations.RunPython(drop, make)],
            state_operations=[
                migrations.AlterField(
                    model,
                    field,
                    models.ForeignKey(to, on_delete=on_delete, related_name=related_name, db_index=False),
                )
                for model, field, to, on_delete, related_name in COVERED
            ],
        )
    ]
