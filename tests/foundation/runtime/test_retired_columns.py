"""A column outlives its field by one release, and both releases can write to the table meanwhile."""

import pytest
from django.db import connection, migrations, models
from django.db.migrations.state import ProjectState

from foundation.runtime.retired_columns import DropRetiredColumn, RetireField

pytestmark = pytest.mark.django_db
FIELDS = {
    "default": lambda: models.PositiveIntegerField(default=7),
    "database default": lambda: models.IntegerField(default=7, db_default=7),
    "null": lambda: models.IntegerField(null=True, db_index=True),
}


def migrate(state, operation, *, backwards=False):
    """Apply or revert an operation that follows `state`, and return the resulting state."""
    migration = migrations.Migration("step", "shop")
    migration.operations = [operation]
    with connection.schema_editor() as editor:
        return (migration.unapply if backwards else migration.apply)(state.clone(), editor)


def create_table(field):
    fields = [("id", models.AutoField(primary_key=True)), ("count", field)]
    return migrate(ProjectState(), migrations.CreateModel("Item", fields))


def items(state):
    return state.apps.get_model("shop", "Item").objects


def describe_columns():
    with connection.cursor() as cursor:
        columns = connection.introspection.get_table_description(cursor, "shop_item")
    return {each.name: (each.null_ok, each.default) for each in columns}


@pytest.mark.parametrize(("kind", "omitted"), [("default", 7), ("database default", 7), ("null", None)])
def test_both_releases_write_to_a_table_with_a_retired_field(kind, omitted):
    previous = create_table(FIELDS[kind]())
    columns, retire = describe_columns(), RetireField("item", "count")
    current = migrate(previous, retire)
    items(previous).create(count=1)
    items(current).create()
    assert list(items(previous).order_by("pk").values_list("count", flat=True)) == [1, omitted]
    migrate(previous, retire, backwards=True)
    assert describe_columns() == columns


@pytest.mark.parametrize("kind", FIELDS)
def test_the_next_release_drops_the_column_and_can_restore_it(kind):
    state = migrate(create_table(FIELDS[kind]()), RetireField("item", "count"))
    items(state).create()
    columns, drop = describe_columns(), DropRetiredColumn("item", "count", FIELDS[kind]())
    migrate(state, drop)
    assert (list(describe_columns()), items(state).count()) == (["id"], 1)
    migrate(state, drop, backwards=True)
    assert describe_columns() == columns
