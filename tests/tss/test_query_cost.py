"""With many pending requests, the frequent operations still make few queries and use indexes."""

import pytest
from django.db import connection
from django.utils import timezone

from foundation.audit import throttle
from tests.foundation.db.query_plans import MANY, analyse, copy_row, count_queries_and_scans
from tests.tss.simulation import SimulatedCoordinator
from tss import job_queue, selectors, tasks
from tss.models import Ceremony, TssRequest
from tss.nodes import sync_response
from tss.nodes.sync_rows import SyncCursor
from tss.sync import reported_epochs

pytestmark = [pytest.mark.paired, pytest.mark.timeout(600)]


@pytest.fixture
def many_pending_requests(db: None) -> SimulatedCoordinator:
    """MANY requests that await the approval of Holder C, each for a group of its own."""
    with connection.cursor() as cursor:
        # The coordinator's time limit is not meant for filling tables and checking their constraints.
        cursor.execute("SET LOCAL statement_timeout = 0")
    coordinator = SimulatedCoordinator.make()
    request = coordinator.request()
    _, bob, carol = coordinator.signers
    bob.decide(request)
    number, group = "lpad(n::text, 32, '0')", "lpad(n::text, 32, '0')::uuid"
    digest = "lpad(n::text, 64, '0')"
    copy_row("vaults_group", coordinator.group.pk, id=group)
    copy_row("tss_tssrequest", request.pk, id=number, digest=digest, target_group_id=group)
    copy_row("tss_voter", request.voters.get(node=carol.node_id).pk, request_id=number)
    copy_row("tss_approval", request.approvals.get().pk, request_id=number)
    analyse()
    assert TssRequest.objects.count() == MANY + 1
    return coordinator


def test_sweeps_syncs_and_request_pages_scan_no_large_table(
    many_pending_requests: SimulatedCoordinator,
) -> None:
    """One test, since the rows take the time."""
    assert count_queries_and_scans(lambda: list(TssRequest.objects.filter(description="no index"))) == (
        1,
        {"tss_tssrequest"},
    )
    check_idle_sweep()
    check_node_sync(many_pending_requests)
    check_request_page(many_pending_requests)
    check_request_lifecycle(many_pending_requests)
    check_busy_sweep()


@pytest.mark.story
def test_sync_of_a_node_with_a_long_signing_history_scans_no_large_table(
    coordinator: SimulatedCoordinator,
) -> None:
    """It is told of the one ceremony that is open."""
    ceremony = coordinator.started()
    columns = "request_id, vault_id, protocol, changes_shares, dealers, participants, rounds, round, reason,"
    columns += (
        " blamed_node_ids, proven, accuser_node_id, early, started_at, progress_at, deadline, finished_at"
    )
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL statement_timeout = 0")
        cursor.execute(
            f"""INSERT INTO tss_ceremony (session_id, attempt, state, {columns})
            SELECT lpad(n::text, 64, '0'), n + 1, 'succeeded', {columns}
            FROM tss_ceremony, generate_series(1, {MANY}) AS n"""  # noqa: S608
        )
        cursor.execute(
            """INSERT INTO tss_participant (ceremony_id, node_id, index, name)
            SELECT past.session_id, node_id, index, name FROM tss_participant, tss_ceremony AS past
            WHERE past.state = 'succeeded'"""
        )
    analyse()
    ask = SyncCursor(frozenset({ceremony.request.digest}), {ceremony.session_id: 0}, {})
    large = {"tss_ceremony", "tss_participant"}
    assert (
        count_queries_and_scans(
            lambda: sync_response.build_sync_response(coordinator.signers[0].row, ask), large
        )[1]
        == set()
    )
    assert (
        count_queries_and_scans(tasks.advance_requests, large)[1]
        == count_queries_and_scans(job_queue.count_open_jobs, large)[1]
        == set()
    )
    Ceremony.objects.filter(pk=ceremony.pk).update(state="failed")
    analyse()
    assert (
        count_queries_and_scans(
            lambda: reported_epochs.compare_epochs(coordinator.signers[0].row, {}), large
        )[1]
        == set()
    )


def check_idle_sweep() -> None:
    queries, scanned = count_queries_and_scans(tasks.advance_requests)
    assert (scanned, queries <= 5) == (set(), True)
    assert count_queries_and_scans(tasks.repeat_wakeups)[1] == set()


def check_node_sync(coordinator: SimulatedCoordinator) -> None:
    """Check the sync of a node that votes on all requests, and of a node that votes on few."""
    alice, _, carol = coordinator.signers
    for signer in (alice, carol):
        for known in (frozenset[str](), frozenset(f"{n:064d}" for n in range(1, 1000))):
            ask = SyncCursor(known, {}, {})
            throttle.reset()
            queries, scanned = count_queries_and_scans(
                lambda: sync_response.build_sync_response(signer.row, ask)  # noqa: B023
            )
            assert (scanned, queries <= 10) == (set(), True), signer.name


def check_request_page(coordinator: SimulatedCoordinator) -> None:
    rows = selectors.select_compatible_requests(vault=coordinator.vault, group_id=coordinator.group.id)
    queries, scanned = count_queries_and_scans(lambda: list(rows.order_by("-created_at", "-id")[:50]))
    assert (scanned, queries) == (set(), 4)


def check_request_lifecycle(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.group.tss_requests.get()
    assert count_queries_and_scans(lambda: coordinator.approve(request))[1] == set()
    assert count_queries_and_scans(lambda: coordinator.start_job(request))[1] == set()
    assert (
        count_queries_and_scans(lambda: reported_epochs.explain_database_behind(coordinator.vault.id))[1]
        == set()
    )
    ceremony = Ceremony.objects.select_related("request").get()
    assert (
        count_queries_and_scans(
            lambda: coordinator.signers[0].abort(ceremony, 0, code="operator", message="stop")
        )[1]
        == set()
    )


def check_busy_sweep() -> None:
    """Check that each sweep handles a part, and that the next sweep continues."""
    overdue = TssRequest.objects.filter(state="AwaitingApproval")
    overdue.update(expires_at=timezone.now())
    analyse()
    before = overdue.count()
    assert count_queries_and_scans(tasks.advance_requests)[1] == set()
    assert overdue.count() == before - 200
