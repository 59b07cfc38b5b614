"""Queries that were put into SQL once find what Django finds."""

from typing import Any

import pytest
from django.db import connection
from django.db.models import F, QuerySet
from django.test.utils import CaptureQueriesContext

from foundation.db import (
    CompiledQuery,
    RawSql,
    execute_batch,
    gather,
    insert_sql,
    run_batched,
)
from tests.fixture_cache import cached_setup
from tests.tss.simulation import SimulatedCoordinator
from tss.models import TssRequest, Voter
from vaults.models import Organisation

pytestmark = pytest.mark.embedded


def of_voters(node: Any, digests: Any) -> QuerySet[Voter]:
    rows = Voter.objects.filter(node=node, request__digest__in=digests, source=False)
    return rows.select_related("request__vault").order_by("pk")


def of_vault(vault: Any, digests: Any) -> QuerySet[TssRequest, tuple[Any, ...]]:
    rows = TssRequest.objects.filter(vault=vault).exclude(digest__in=digests).order_by("pk")
    return rows.annotate(number=F("version") + 1).values_list(
        "vault", "created_at", "failed_node_ids", "number"
    )


def test_a_compiled_query_returns_the_same_rows_as_its_queryset(db: None) -> None:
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


def test_a_batch_of_queries_takes_one_round_trip(db: None) -> None:
    coordinator = cached_setup(SimulatedCoordinator.make)
    digests = [coordinator.request().digest]
    bound = [
        CompiledQuery(of_voters).bind(node=coordinator.signers[0].node_id, digests=digests),
        CompiledQuery(of_vault).bind(vault=coordinator.vault.pk, digests=[]),
        CompiledQuery(of_voters).bind(node=coordinator.signers[1].node_id, digests=[]),
    ]
    expected = [query(**values) for query, values in bound]
    assert list(map(len, expected)) == [1, 1, 0]
    with CaptureQueriesContext(connection) as queries:
        assert execute_batch(*bound) == expected
    assert len(queries) == (1 if connection.vendor == "postgresql" else 2)
    coordinator.request(coordinator.new_group())
    assert len(execute_batch(*bound)[1]) == 2, "nothing is cached"


def test_a_query_that_transforms_a_parameter_cannot_be_compiled(db: None) -> None:
    if connection.vendor != "postgresql":
        pytest.skip("queries are compiled only on Postgres")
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


def echo(*words):
    """Send each word through the database in a round trip of its own."""
    heard = ""
    for word in words:
        [[(reply,)]] = yield [RawSql("SELECT %s", [word])]
        heard += reply
    return heard


def test_gathered_operations_share_round_trips_and_get_their_own_rows(db):
    with CaptureQueriesContext(connection) as queries:
        results = run_batched(gather(echo("a", "b"), echo(), gather(echo("c"), echo("d", "e"))))
    assert results == ["ab", "", ["c", "de"]]
    assert len(queries) == (2 if connection.vendor == "postgresql" else 5)


def test_a_gathered_operation_sees_the_writes_of_only_the_operations_before_it(db):
    def read():
        return (yield [RawSql("SELECT name FROM vaults_organisation")])

    def write():
        yield [insert_sql([Organisation(name="new")])]

    assert run_batched(gather(read(), write(), read())) == [[[]], None, [[("new",)]]]
