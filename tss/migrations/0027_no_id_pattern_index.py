"""Drop the index for LIKE on a request's id, which every change of a request had to update."""

from typing import Any

from django.db import migrations

# Django creates this index on Postgres for each primary key that is text.
INDEX = "tss_tssrequest_id_dea8888f_like"


def drop_index(apps: Any, schema_editor: Any) -> None:
    if schema_editor.connection.vendor == "postgresql":
        schema_editor.execute(f"DROP INDEX IF EXISTS {INDEX}")


def create_index(apps: Any, schema_editor: Any) -> None:
    if schema_editor.connection.vendor == "postgresql":
        schema_editor.execute(
            f"CREATE INDEX IF NOT EXISTS {INDEX} ON tss_tssrequest (id varchar_pattern_ops)"
        )


class Migration(migrations.Migration):
    dependencies = [("tss", "0026_packed_columns")]

    operations = [migrations.RunPython(drop_index, create_index)]
