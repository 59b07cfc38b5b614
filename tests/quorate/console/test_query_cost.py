"""With many finished requests, pages and e-mails still make few queries and use indexes."""

from collections.abc import Callable
from itertools import product

import pytest
from django.contrib.auth.models import User
from django.db import connection
from django.test import Client as Browser
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from quorate.emails import approver_emails
from quorate.evm.accounts import find_sender, sender_of
from quorate.evm.transfers.preparation import TransferOrder, prepare_transfers
from quorate.evm.transfers.services import create_sign_request, create_transfers
from tests.due_jobs import list_due
from tests.foundation.db.query_plans import analyse, copy_row, count_queries_and_scans
from tests.quorate.console.browsing import OF_A_REQUEST, OF_A_VAULT, PLAIN, TABS, read_page
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.console.forms.form_urls import urls_of_forms
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import TssRequest
from tss.services import cancel_request
from vaults import services as vaults
from wire.signing.transfer_request import EvmCall, FeeChoice

pytestmark = pytest.mark.timeout(600)


@pytest.mark.story
def test_pages_and_emails_scan_no_table_with_many_finished_requests(
    coordinator: SimulatedCoordinator, ann: Browser, root: Browser
) -> None:
    with connection.cursor() as cursor:
        # As in tests/tss/test_query_cost.py.
        cursor.execute("SET LOCAL statement_timeout = 0")
    request = coordinator.request()
    ended = {"id": "lpad(n::text, 32, '0')", "digest": "lpad(n::text, 64, '0')", "state": "'Succeeded'"}
    copy_row("tss_tssrequest", request.pk, **ended)
    analyse()
    assert query_cost(lambda: list(TssRequest.objects.filter(description="no index"))) == (1, True)
    for browser in (ann, root):
        for name in PLAIN:
            queries, scanned = query_cost(lambda: read_page(browser, name))  # noqa: B023
            limit = {"inbox": 12, "index": 35}.get(name.removesuffix("_live"), 25)
            assert (scanned, queries <= limit) == (False, True), name
        for name, key in (*((tab, str(coordinator.vault.id)) for tab in TABS), ("request", request.id)):
            assert not query_cost(lambda: read_page(browser, name, key))[1], name  # noqa: B023
    vaults.set_email(actor=SYSTEM, user=User.objects.get(username="ann"), email="ann@example.com")
    for _ in range(2):
        assert not query_cost(approver_emails.queue_due_emails)[1]
    assert len(list_due(approver_emails.JOB)) == 1


@pytest.mark.story
def test_every_page_makes_as_many_queries_with_10_000_requests_as_with_a_few(keyed, ann):
    def pay(nonces):
        """Request a transfer for each nonce, approve it once, and cancel every second transfer."""
        for nonce in nonces:
            order = TransferOrder(
                EvmCall(b"\2" * 20, 1, b""), nonce=nonce, fees=FeeChoice(max_fee_per_gas=10**10)
            )
            prepared = prepare_transfers(keyed.vault, 1, find_sender(keyed.vault, None), [order])
            (transfer,) = create_transfers(prepared, actor=keyed.actor, description="Rent")
            request = transfer.attempts.get().request
            keyed.signers[1].decide(request)
            if nonce % 2:
                cancel_request(actor=keyed.actor, request=request)
        return transfer, request

    def count_queries():
        counts = {}
        for url, (name, browser) in product(urls, {"ada": ada, "ann": ann}.items()):
            # The first visit fills caches, and may request balances.
            status = browser.get(url).status_code
            assert status < 400 or name != "ada", (url, status)
            with CaptureQueriesContext(connection) as captured:
                browser.get(url)
            counts[url, name] = len(captured)
        return counts

    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL statement_timeout = 0")
    create_member(keyed, "ada", "admin")
    ada, (transfer, request) = recently_logged_in("ada"), pay(range(1, 5))
    # The copies below belong to no transfer, and lists read the details of such payments in another query.
    plain = [transfer.attempts.get().transaction]
    sent = [(sender_of(transfer.account), each) for each in plain]
    create_sign_request(transfer.vault, sent, actor=keyed.actor, description="", target_group_id="")
    forms = urls_of_forms(keyed, request)
    urls = [
        # Exports are downloads of all rows, which they read in chunks.
        *(url for name, url in forms.items() if name not in ("log_export", "payments", "key_report_file")),
        *(reverse(f"admin:{name}") for name in (*PLAIN, "tss_tssrequest_changelist")),
        *(reverse(f"admin:{name}", args=[request.id]) for name in OF_A_REQUEST),
        *(reverse(f"admin:{name}", args=[keyed.vault.id]) for name in OF_A_VAULT),
        reverse("admin:group", args=[keyed.vault.id, keyed.group.id]),
        reverse("admin:transfer", args=[transfer.pk]),
        f"{reverse('admin:requests')}?q=Rent",
    ]
    few = count_queries()
    pay(range(5, 13))
    for digit, state in ((0, "state"), (1, "'Cancelled'")):
        ids = {"id": f"'{digit}' || lpad(n::text, 31, '0')", "digest": f"'{digit}' || lpad(n::text, 63, '0')"}
        copy_row(
            "tss_tssrequest", request.pk, **ids, state=state, created_at="created_at - interval '1 hour'"
        )
    analyse()
    assert TssRequest.objects.count() > 10_000
    assert {key: (few[key], count) for key, count in count_queries().items() if count > few[key]} == {}


def query_cost(act: Callable[[], object]) -> tuple[int, bool]:
    """Return how many queries `act` makes, and whether any scans all requests (the only large table)."""
    queries, scanned = count_queries_and_scans(act)
    return queries, "tss_tssrequest" in scanned
