"""Migration 0014 removes indexes, but none that a foreign key needs."""

import pytest
from django.apps import apps
from django.db import connection
from django.db.migrations.executor import MigrationExecutor

from tests.tss.simulation import SimulatedCoordinator, reload_request
from tss.approval_cache import get_approvals
from tss.models import Voter
from tss.reports.verification_documents import get_voter_names

pytestmark = [pytest.mark.django_db, pytest.mark.embedded]


def indexes() -> dict[str, dict[str, list[str]]]:
    """Return the columns of each index, by table and index name."""
    tables = [model._meta.db_table for model in apps.get_app_config("tss").get_models()]
    with connection.cursor() as cursor:
        found = {table: connection.introspection.get_constraints(cursor, table) for table in tables}
    return {
        table: {
            name: each["columns"]
            for name, each in constraints.items()
            if each["index"] or each["unique"] or each["primary_key"]
        }
        for table, constraints in found.items()
    }


def test_each_foreign_key_begins_an_index_of_all_rows() -> None:
    found = indexes()
    for model in apps.get_app_config("tss").get_models():
        meta = model._meta
        partial = {each.name for each in (*meta.indexes, *meta.constraints) if each.condition is not None}
        first = {
            columns[0] for name, columns in found[meta.db_table].items() if columns and name not in partial
        }
        assert {each.column for each in meta.concrete_fields if each.is_relation} <= first, model


@pytest.mark.released
@pytest.mark.skipif(connection.vendor != "postgresql", reason="SQLite changes no tables within a transaction")
def test_reversing_the_migration_restores_the_dropped_indexes() -> None:
    loader = MigrationExecutor(connection).loader
    migration = loader.get_migration("tss", "0014_fewer_indexes")
    before, now = loader.project_state(("tss", "0014_fewer_indexes"), at_end=False), indexes()
    with connection.schema_editor() as editor:
        migration.unapply(before.clone(), editor)
    more = {name for table, each in indexes().items() for name in each.keys() - now[table].keys()}
    assert len(more) == 21
    assert {"tss_voter_request_id_1831c951", "tss_voter_node_id_c180d926_like"} <= more
    with connection.schema_editor() as editor:
        migration.apply(before.clone(), editor)
    assert indexes() == now


def test_voters_and_approvals_are_returned_in_insertion_order(
    coordinator: SimulatedCoordinator,
) -> None:
    request = coordinator.request()
    signers = sorted(coordinator.signers, key=lambda each: each.node_id.lower())
    order = [signers[1], signers[2], signers[0]]
    for each in order:
        voter = Voter.objects.get(request=request, node=each.node_id)
        voter.delete()
        voter.save()
    for each in order:
        each.decide(reload_request(request))
    if connection.vendor == "postgresql":
        with connection.cursor() as cursor:
            cursor.execute("SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off")
    read = type(request).objects.get(pk=request.pk)
    assert list(get_voter_names(read)) == [each.node_id for each in order]
    assert [each.node_id for each in get_approvals(read)] == [each.node_id for each in order]
