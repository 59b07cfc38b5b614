"""Pages, searches and lists read at most twice as many rows in a vault of ten times the size."""

from datetime import timedelta
from functools import partial
from types import SimpleNamespace

import pytest
from django.db import connection, transaction
from django.test import AsyncRequestFactory
from django.urls import resolve, reverse

from quorate.deposits.models import AddressBalance, Deposit
from quorate.payments.models import Transfer
from quorate.rpc.methods import dispatch
from quorate.search.index import index_next_requests
from tests.campaigns.size import scaled
from tests.foundation.db.query_plans import analyse, copy_row, count_queries_and_scans, count_rows_read
from tests.quorate.deposits.large_vault import LargeVault
from tests.quorate.deposits.recorded import allocate, deposit
from tests.quorate.payments.fake_chain import TOKEN

pytestmark = pytest.mark.paired


@pytest.fixture(autouse=True)
def only_copied_requests_are_old(monkeypatch):
    """Keep the index from passing the copies' low ids when the cached KeyGen is over ten minutes old."""
    monkeypatch.setattr("quorate.search.untracked_requests._COMMIT_MARGIN", timedelta(days=365))


ADDRESS, HASH, DAY = f"0x1{77:039}", f"0x{77:064}", "since=2019-12-30&until=2019-12-30"
MAIN_CASES = (
    "{refresh}",
    "{tab}?text=customer-77",
    "{tab}?text=0.770001",
    "{tab}?" + DAY,
    *("{tab}?asset=DAI", "{tab}?chain=10", "{tab}?state=Signed"),
    "{requests}?text=invoice",
    "/deposits?state=Reorged",
    "/deposits?external_id=customer-77",
)
TEXTS = ("customer-77", "Customer 77", "sweep-77", "{deposit}", ADDRESS, HASH, "invoice", "zz")
AMOUNTS = ("0.770001", "25", "25 USDC", "25 DAI", "300", "1.5", "7")
FILTERS = ("state=Reorged", "state=Confirmed", "asset=DAI", "chain_id=5", f"to={ADDRESS}", f"from={ADDRESS}")
OTHER_CASES = (
    *("{overview}", "{vaults}", "{tab}", "{receive}", "{sweep}", "{requests}?" + DAY, "{export}?" + DAY),
    *(f"{page}?text={text}" for page in ("{tab}", "{requests}") for text in (*TEXTS, *AMOUNTS)),
    *(
        "{tab}?" + each
        for each in ("state=Reorged", "direction=out", "direction=in&asset=DAI", "text=Customer")
    ),
    *("{receive}?" + each for each in ("find=customer-77", "find=77", f"find={ADDRESS}", "unexplained=true")),
    *(
        f"{path}?{each}"
        for path in ("/deposits", "{vault}/deposits", "/transfers")
        for each in FILTERS
        if (path, each) != ("/transfers", "state=Reorged")
    ),
    *("/deposits?internal=true", "/deposits?held=true", "/transfers?external_id=sweep-77"),
    *("{vault}/balances/addresses?asset=ETH", "{vault}/balances/total"),
    "{vault}/addresses/allocated?external_id=customer-77",
)


def call_view(pipeline, url):
    # The whole application would run the view in a thread, whose queries cannot be captured here.
    path, _, query = url.partition("?")
    call = pipeline.api.sign("GET", path, query=query)
    view, _, ids = resolve(call.path)
    request = AsyncRequestFactory().get(f"/v2{url}", headers=call.headers)
    request.scope["query_string"] = query.encode()
    return view(request, **ids)


@pytest.fixture
def large(pipeline, vault, ada):
    large = LargeVault(pipeline)
    with transaction.atomic():
        yield large
        transaction.set_rollback(True)
    # Later tests must not get their plans from the dead rows.
    connection.cursor().execute("VACUUM ANALYZE")


@pytest.fixture
def find_growth(pipeline, vault, ada, settings, large):
    """Return a function that maps each case whose rows more than double to its most expensive query."""
    settings.QUORATE = settings.QUORATE | {"PAGE_RATE": 0}
    tabs = {"overview": "vault", "refresh": "balances", "tab": "transfers", "receive": "vault_receive"}
    names = {key: reverse(f"admin:{name}", args=[vault.pk]) for key, name in tabs.items()} | {
        "requests": reverse("admin:requests"),
        "vaults": reverse("admin:vaults"),
        "sweep": f"{reverse('desk:sweep', args=[vault.pk])}?asset=1-{TOKEN}",
        "export": reverse("desk:payments", args=[vault.organisation_id]),
        "vault": pipeline.path,
    }

    def fetch(url):
        response = ada.get(url) if url.startswith("/admin/") else call_view(pipeline, url)
        assert (response.status_code, bool(response.getvalue())) == (200, True), url

    def measure(cases, customers):
        large.grow_to(customers)
        names["deposit"] = Deposit.objects.get(transaction_hash=HASH).pk
        return {case: count_rows_read(partial(fetch, case.format(**names))) for case in dict.fromkeys(cases)}

    def compare(cases, customers):
        before, after = measure(cases, customers // 10), measure(cases, customers)
        for case, rows in after.items():
            print(f"{before[case].total():8,} {rows.total():8,}  {case}")
        return {
            case: rows.most_common(1)
            for case, rows in after.items()
            if rows.total() > 2 * before[case].total()
        }

    return compare


def test_rows_read_do_not_grow_up_to_4_500_deposits(find_growth):
    # Postgres rightly prefers to read such small tables whole.
    connection.cursor().execute("SET LOCAL enable_seqscan = off; SET LOCAL random_page_cost = 0.1")
    assert find_growth(MAIN_CASES, 1_500) == {}


def test_the_sweep_form_and_a_pending_nonce_read_few_rows_of_a_large_vault(pipeline, vault, ada, large):
    def review(**fields):
        page = ada.post(url, {"to": pipeline.sender, "token": "a" * 32} | fields)
        assert "Start the sweep" in page.text

    large.grow_to(4_000)
    # Many customers deposit equal amounts.
    AddressBalance.objects.exclude(balance=0).update(balance=25 * 10**6)
    AddressBalance.objects.filter(address__address=ADDRESS).update(balance=90 * 10**6)
    analyse()
    connection.cursor().execute("SET LOCAL enable_seqscan = off; SET LOCAL random_page_cost = 0.1")
    url = f"{reverse('desk:sweep', args=[vault.pk])}?asset=1-{TOKEN}"
    context = SimpleNamespace(chain_id=1, key=SimpleNamespace(vault=vault))
    cases = {
        "form": partial(ada.get, url),
        "minimum": partial(review, min_amount="50"),
        "chosen": partial(review, senders=[ADDRESS]),
        "nonce": partial(dispatch, context, "eth_getTransactionCount", [pipeline.sender, "pending"]),
    }
    worst = {name: count_rows_read(act).most_common(1)[0] for name, act in cases.items()}
    assert {name: (rows, sql[-300:]) for name, (sql, rows) in worst.items() if rows > 500} == {}


def test_pages_read_a_limited_number_of_the_transfers_in_flight(vault, ada, large, monkeypatch):
    monkeypatch.setattr("quorate.evm.queues.MAX_IN_FLIGHT", 30)
    large.grow_to(2_000)
    Transfer.objects.update(state="Broadcast", outcome="")
    analyse()
    connection.cursor().execute("SET LOCAL enable_seqscan = off; SET LOCAL random_page_cost = 0.1")
    for name, text in (("vault", "Too many payments"), ("transfers", "Only the queues of the oldest")):
        fetch = partial(ada.get, reverse(f"admin:{name}", args=[vault.pk]))
        assert [sql[-400:] for sql, rows in count_rows_read(fetch).items() if rows > 500] == []
        assert text in fetch().text


def test_a_filter_finds_a_request_without_a_transfer_before_and_after_it_is_indexed(vault, ada, large):
    large.grow_to(2)
    tab, ids = reverse("admin:transfers", args=[vault.pk]), [f"{n:032}" for n in (8, 9)]
    for n in (8, 9):
        index_next_requests()
        changes = {"id": "lpad(n::text, 32, '0')", "digest": "lpad(n::text, 64, '0')"}
        copy_row("tss_tssrequest", f"{1:032}", range(n, n + 1), **changes)
    rows = ada.get(tab, {"state": "Signed", "chain": "1"}).context["history"]
    assert sorted(row.source.pk for row in rows) == ids


def test_a_list_makes_no_query_for_each_internal_deposit(pipeline, vault):
    address = allocate(vault, "customer")
    for _ in range(5):
        deposit(address)
    Deposit.objects.update(internal=True)
    calls = (partial(call_view, pipeline, f"/deposits?limit={limit}") for limit in (2, 1, 5))
    _, one, five = (count_queries_and_scans(call)[0] for call in calls)
    assert one == five


@pytest.mark.campaign
@pytest.mark.timeout(3600)
def test_rows_read_do_not_grow_up_to_300_000_deposits(find_growth):
    assert find_growth((*MAIN_CASES, *OTHER_CASES), scaled(100_000)) == {}
