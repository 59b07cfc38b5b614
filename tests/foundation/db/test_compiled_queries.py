"""Queries that were put into SQL once find what Django finds."""

from typing import Any

import pytest
from django.db import connection, transaction
from django.db.models import F, QuerySet
from django.test.utils import CaptureQueriesContext

from foundation.db import CompiledQuery, RawSql, execute_batch, execute_deferred, insert_sql, preload
from tests.fixture_cache import cached_setup
from tests.tss.simulation import SimulatedCoordinator
from tss.models import TssRequest, Voter
from vaults.models import Organisation

pytestmark = pytest.mark.embedded


def of_voters(node: Any, digests: Any) -> "QuerySet[Voter]":
    rows = Voter.objects.filter(node=node, request__digest__in=digests, source=False)
    return rows.select_related("request__vault").order_by("pk")


def of_vault(vault: Any, digests: Any) -> "QuerySet[TssRequest, tuple[Any, ...]]":
    rows = TssRequest.objects.filter(vault=vault).exclude(digest__in=digests).order_by("pk")
    return rows.annotate(number=F("version") + 1).values_list(
        "vault", "created_at", "failed_node_ids", "number"
    )


def test_the_same_rows_by_the_same_sql(db: None) -> None:
    coordinator = cached_setup(SimulatedCoordinator.make)
    requests = [coordinator.request(), *(coordinator.request(coordinator.new_group()) for _ in range(2))]
    asked = {
        CompiledQuery(of_voters): (of_voters, {"node": coordinator.signers[0].node_id}),
        CompiledQuery(of_vault): (of_vault, {"vault": coordinator.vault.pk}),
    }
    for count in (3, 2, 0):
        digests = [each.digest for each in requests[:count]]
        for prepared, (ask, values) in asked.items():
            expected = list(ask(**values, digests=digests))
            assert len(expected) == (count if ask is of_voters else 3 - count)
            for _ in range(2):
                with CaptureQueriesContext(connection) as queries:
                    assert prepared(**values, digests=digests) == expected
                assert len(queries) <= 1
            if ask is of_voters and count:
                assert (
                    expected[0].request.vault.name
                    == prepared(**values, digests=digests)[0].request.vault.name
                )


def test_what_is_asked_ahead_goes_in_one_message(db: None) -> None:
    coordinator = cached_setup(SimulatedCoordinator.make)
    digests = [coordinator.request().digest]
    bound = [
        CompiledQuery(of_voters).bind(node=coordinator.signers[0].node_id, digests=digests),
        CompiledQuery(of_vault).bind(vault=coordinator.vault.pk, digests=[]),
        CompiledQuery(of_voters).bind(node=coordinator.signers[1].node_id, digests=[]),
    ]
    expected = [query() for query in bound]
    assert list(map(len, expected)) == [1, 1, 0]
    with CaptureQueriesContext(connection) as queries, preload(*bound):
        assert [query() for query in bound] == expected
    assert len(queries) == (1 if connection.vendor == "postgresql" else 2)
    coordinator.request(coordinator.new_group())
    assert len(bound[1]()) == 2, "behind the block it is asked again"


def test_what_cannot_be_put_into_sql_before_is_refused(db: None) -> None:
    if connection.vendor != "postgresql":
        return
    related = CompiledQuery(lambda requests: Voter.objects.filter(request__in=requests))
    with pytest.raises(TypeError, match="transforms or drops a parameter"):
        related(requests=["1"])


@pytest.mark.parametrize(
    ("build", "values", "message"),
    [
        (lambda: TssRequest.objects.prefetch_related("voters"), {}, "cannot prefetch"),
        (lambda: TssRequest.objects.values("pk"), {}, "only model instances"),
        (of_vault, {"vault": None, "digests": []}, "NULL"),
    ],
)
def test_an_unsupported_query_raises_on_both_databases(db, build, values, message):
    with pytest.raises(TypeError, match=message):
        CompiledQuery(build)(**values)


NAMES = CompiledQuery(lambda: Organisation.objects.order_by("name").values_list("name", flat=True))
REQUESTS = CompiledQuery(lambda: TssRequest.objects.values_list("pk", flat=True))
WRITES = {
    "update": (lambda: Organisation.objects.update(name="new"), ["new"]),
    "create": (lambda: Organisation.objects.create(name="new"), ["new", "old"]),
    "delete": (lambda: execute_batch(RawSql("DELETE FROM vaults_organisation")), []),
    "deferred": (lambda: execute_deferred(insert_sql([Organisation(name="new")])), ["new", "old"]),
    "batch": (lambda: execute_batch(NAMES.bind(), insert_sql([Organisation(name="new")])), ["new", "old"]),
}


@pytest.mark.parametrize("write", WRITES)
def test_a_preloaded_query_sees_the_writes_of_its_block(db, write):
    change, expected = WRITES[write]
    Organisation.objects.create(name="old")
    with preload(NAMES.bind()):
        with preload(REQUESTS.bind()):
            assert NAMES() == ["old"]
            change()
            assert NAMES() == expected
            with CaptureQueriesContext(connection) as queries:
                assert REQUESTS() == []
            assert len(queries) == (connection.vendor != "postgresql"), "other tables stay cached"
        assert NAMES() == expected


def test_a_preloaded_query_does_not_return_rows_that_were_rolled_back(db):
    savepoint = transaction.savepoint()
    Organisation.objects.create(name="undone")
    with preload(NAMES.bind()):
        transaction.savepoint_rollback(savepoint)
        assert NAMES() == []
