"""The statement in the API, the page and the CSV file, and its daily rates."""

import csv
import io
import re
from datetime import date, timedelta
from html import unescape

import pytest
from django.conf import settings
from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import connection
from django.urls import reverse
from django.utils import timezone

from chains.addresses import evm_checksum_address
from foundation.audit.sequencer import current_rows
from quorate.deposits.models import Rate
from quorate.networks.files.csv_reader import CsvFileError
from quorate.networks.statements.rates import parse_rates
from quorate.payments.models import Transfer
from tests.quorate.console.browsing import words
from tests.quorate.console.live_server import serve
from tests.quorate.console.payments.paying import exported
from tests.quorate.deposits.books import OUTSIDE, Books
from tests.quorate.deposits.recorded import allocate, visible_text
from tests.quorate.payments.fake_chain import ETHER
from tests.services.browser import SCREENSHOTS, chromium, tab
from tests.tss.request_helpers import overwrite_policy
from tests.vaults.api.tokens import Reader
from vaults.models import Organisation, Vault

pytestmark = pytest.mark.paired
HEADER = "date,asset,currency,rate\n"
RATES = f"{HEADER}2026-02-28,ETH,EUR,2000\n2026-03-01,eth,eur,2100.50\n".encode()
# Berlin's March begins at 23:00 UTC, and ends at 22:00 UTC.
MARCH = "first_day=2026-03-01&last_day=2026-03-31&time_zone=Europe/Berlin&currency=EUR"
PAGE = MARCH.replace("first_day", "since").replace("last_day", "until")


@pytest.fixture
def books(pipeline, vault):
    made, main, customer = Books(vault, 1), pipeline.sender.lower(), allocate(vault, "customer-1").lower()
    made.pay("02-28 22:59:59", OUTSIDE, main, 100 * ETHER)
    made.pay("02-28 23:00:00", OUTSIDE, customer, 5 * ETHER)
    made.pay("03-01 10:00:00", customer, main, 5 * ETHER)
    made.pay("03-31 21:59:59", main, OUTSIDE, ETHER * 5 // 4, fee=21 * 10**12 + 1, hash="0x01")
    made.pay("03-31 22:00:00", main, OUTSIDE, ETHER)
    # The transfer's row is younger than its block, as after a restore.
    pipeline.create(external_id="invoice-7", description="=Rent")
    Transfer.objects.update(included_hash="0x01", fee_paid=1)
    return made


@pytest.mark.core
@pytest.mark.embedded
def test_the_api_the_page_and_the_file_show_the_same_month(books, pipeline, vault, ada):
    def read(*names):
        (asset,) = pipeline.api.get(path, MARCH).json["networks"][0]["assets"]
        return [(asset[name]["amount"], asset[name]["value"]) for name in names], asset["missing_rates"]

    path, fee, closing = f"{pipeline.path}/statement", "-0.000021000000000001", "103.749978999999999999"
    other = Organisation.objects.create(name="Other")
    Rate.objects.create(organisation=other, day="2026-03-31", asset="ETH", currency="EUR", rate="1")
    upload = {"file": SimpleUploadedFile("rates.csv", RATES)}
    saved = ada.post(reverse("desk:rates", args=[vault.organisation_id]), upload, follow=True)
    assert "ETH in EUR 2026-02-28 2026-03-01 2" in visible_text(saved)
    figures = [("100", "200000"), ("5", "10502.5"), ("-1.25", None), (closing, None)]
    assert read("opening", "receipts", "payments", "closing") == (figures, ["2026-03-31"])

    text = visible_text(ada.get(f"{reverse('admin:vault_statement', args=[vault.pk])}?{PAGE}"))
    assert "Opening balance 100 200,000.00 Receipts 5 10,502.50 Payments \u22121.25 No rate" in text
    assert "The records are complete from 2026-01-01 01:00:00." in text
    file = ada.get(f"{reverse('admin:vault_statement_csv', args=[vault.pk])}?{PAGE}").getvalue()
    rows = list(csv.DictReader(io.StringIO(file.decode("utf-8-sig"))))
    assert [(row["time"][5:], row["kind"], row["amount"], row["value"]) for row in rows] == [
        ("03-01 00:00:00", "opening", "0", ""),
        ("03-01 00:00:00", "receipt", "5", "10502.5"),
        ("03-01 11:00:00", "internal_in", "5", "10502.5"),
        ("03-01 11:00:00", "internal_out", "-5", "-10502.5"),
        ("03-31 23:59:59", "fee", fee, "missing"),
        ("03-31 23:59:59", "payment", "-1.25", "missing"),
        ("03-31 23:59:59", "closing", "0", ""),
    ]
    assert (rows[0]["balance"], rows[-1]["balance"]) == ("100", closing)
    assert (rows[-2]["external id"], rows[-2]["note"]) == ("invoice-7", "'=Rent")

    for rate in ("1", "2000", "2000"):
        row = {"date": "2026-03-31", "asset": "ETH", "currency": "EUR", "rate": rate}
        assert pipeline.api.post("/rates", {"rates": [row]}).json == {"saved": 1}
    assert read("payments", "fees") == ([("-1.25", "-2500"), (fee, "-0.042")], [])
    reader, paged, after = Reader(vault.organisation), [], ""
    assert reader.read(path, MARCH) == pipeline.api.get(path, MARCH).json
    for _ in range(5):
        page = reader.read(f"{path}/movements", f"{MARCH}&limit=1&after={after}")
        paged, after = paged + page["data"], page["pagination"]["after"]
    assert (paged, after) == (pipeline.api.get(f"{path}/movements", MARCH).json["data"], "")

    pipeline.create(to=allocate(vault, "customer-1"))
    assert [row["internal"] for row in exported(ada, pipeline.coordinator)] == ["yes", "", "yes", "no", "no"]


@pytest.mark.core
def test_wrong_input_is_refused(pipeline, vault, ada):
    day = "first_day=2026-03-01&last_day=2026-03-01"
    for query, field in {
        "first_day=2026-03-01": "last_day",
        "first_day=2026-03-02&last_day=2026-03-01": "last_day",
        "first_day=2026-02-30&last_day=2026-03-01": "first_day",
        f"{day}&start_timestamp=0": "first_day",
        f"{day}&time_zone=Berlin": "time_zone",
        f"{day}&currency=euro": "currency",
        f"{day}&chain_id=5": "chain_id",
        f"{day}&after=1000000000000-0": "after",
    }.items():
        reply = pipeline.api.get(f"{pipeline.path}/statement/movements", query)
        assert (reply.status, field in reply.json["error_message"]) == (400, True), query
    good = {"date": "2026-03-31", "asset": "ETH", "currency": "EUR", "rate": "1"}
    for change in ({"rate": "2"}, {"rate": 1}, {"rate": "-1"}, {"asset": "a b"}, {"chain_id": 1}):
        reply = pipeline.api.post("/rates", {"rates": [good, good | change]})
        assert (reply.status, "rates[1]" in reply.json["error_message"]) == (400, True), change
    assert (pipeline.api.post("/rates", {"rates": []}).status, Rate.objects.count()) == (400, 0)
    for query, error in {"asset=ETH": "no filter", "until=9999-12-31": "2999", "currency=$": "three"}.items():
        page = ada.get(f"{reverse('admin:vault_statement_csv', args=[vault.pk])}?{query}", follow=True)
        assert error in visible_text(page), query


@pytest.mark.core
def test_a_file_of_rates_is_read_as_a_spreadsheet_saves_it():
    rates = parse_rates("Prices\r\nDay;Symbol;Price;Currency\r\n2026/3/1;eth;2.100,50;eur\r\n").rates
    assert rates == {(date(2026, 3, 1), "ETH", "EUR"): "2100.5"}


@pytest.mark.parametrize(
    "days",
    [
        ("01.03.2026", "13.03.2026"),
        ("1/3/2026", "13/3/2026"),
        ("3/1/2026", "3/13/2026"),
        ("1 Mar 2026", "13 mar 2026"),
    ],
)
def test_dates_in_a_local_form_are_read_if_the_file_shows_their_order(days):
    rates = parse_rates(HEADER + "".join(f"{day},ETH,EUR,2\n" for day in days)).rates
    assert [day for day, *_ in rates] == [date(2026, 3, 1), date(2026, 3, 13)]


@pytest.mark.parametrize(
    ("row", "problem"),
    [
        ("01/03/2026,ETH,EUR,2", "the day or with the month"),
        ("13/03/2026,ETH,EUR,2\n03/14/2026,ETH,EUR,2", "Row 2.*written like 2026-01-31"),
        ("31.12.1999,ETH,EUR,2", "from the year 2000"),
        ("2026-03-01,ETH,EUR,2.100", "ambiguous"),
        ("2026-03-01,ETH,EUR,2,100.50", "put it in quotes"),
        ("2026-03-01,ETH.,EUR,2", "must be a symbol"),
        ("2026-03-01,ETH,EUR", "must be a number"),
        ("2026-03-01,ETH,EUR,2\n2026-03-01,eth,EUR,3", "Row 3.*already has the rate 2"),
        ("", "1 to 5,000 rows"),
        pytest.param("2026-03-01,ETH,EUR,2\n" * 5001, "1 to 5,000 rows", id="long"),
    ],
)
def test_a_doubtful_file_of_rates_is_refused(row, problem):
    with pytest.raises(CsvFileError, match=problem):
        parse_rates(HEADER + row)


@pytest.mark.story
def test_rates_are_uploaded_and_the_statement_is_printed_in_a_browser(books, vault, ada, monkeypatch):
    session = ada.cookies[settings.SESSION_COOKIE_NAME]
    # Django mistakes Playwright's event loop in this thread for a coroutine.
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")
    connection.close()
    with serve() as origin, chromium() as browser, tab(browser, origin) as at:
        at.context.add_cookies([{"name": session.key, "value": session.value, "url": origin}])
        at.open(reverse("desk:rates", args=[vault.organisation_id]))
        at.page.get_by_label("CSV file").set_input_files({"name": "a.csv", "mimeType": "", "buffer": RATES})
        with at.page.expect_navigation():
            at.page.get_by_role("button", name="Upload").click()
        at.keep_all("rates")
        with at.page.expect_navigation():
            at.page.get_by_role("link", name="Delete rates of ETH in EUR").click()
        at.keep_all("rates-delete")
        at.open(f"{reverse('admin:vault_statement', args=[vault.pk])}?{PAGE}")
        at.keep_all("statement")
        with at.page.expect_download() as download:
            at.page.get_by_role("button", name="Download CSV").click()
        assert ",payment,-1.25," in download.value.path().read_text("utf-8")
        at.page.emulate_media(media="print", color_scheme="dark")
        at.page.pdf(path=SCREENSHOTS / "statement.pdf", format="A4")
        assert not at.page.get_by_text("Download CSV").is_visible()
        assert (
            at.page.get_by_text("Closing balance").evaluate("e => getComputedStyle(e).color")
            == "rgb(0, 0, 0)"
        )
        at.check()


def test_every_file_names_its_organisation_and_vault(books, pipeline, vault, ada):
    def download(name, id, query=""):
        response = ada.get(f"{reverse(name, args=[id])}?{query}")
        rows = list(csv.reader(io.StringIO(response.getvalue().decode("utf-8-sig"))))
        return response.headers["Content-Disposition"].removeprefix("attachment; "), rows

    owner, today, id = vault.organisation_id, timezone.now().date(), str(vault.pk)
    name, rows = download("admin:vault_statement_csv", id, PAGE)
    assert name == 'filename="statement-acme-treasury-2026-03-01-to-2026-03-31.csv"'
    assert rows[0][-4:] == ["note", "organisation", "vault", "vault id"]
    assert {tuple(row[-3:]) for row in rows[1:]} == {("Acme", "Treasury", id)}
    name, rows = download("desk:payments", owner, f"vault={id}")
    assert name == f'filename="payments-acme-treasury-{today}.csv"'
    assert rows[0][-3:] == ["deposit", "organisation", "vault id"]
    assert {(row[1], *row[-2:]) for row in rows[1:]} == {("Treasury", "Acme", id)}
    name, rows = download("desk:log_export", owner)
    assert name == f'filename="audit-acme-{today}.csv"'
    assert rows[0][-4:] == ["sentence", "organisation", "vault", "time zone"]
    of_vault = download("desk:log_export", owner, f"vault={id}")[1]
    assert 1 < len(of_vault) < len(rows)
    assert [row for row in rows if row[-3:-1] == ["Acme", "Treasury"]] == of_vault[1:]
    assert "audit-acme-treasury-" in download("desk:log_export", owner, f"vault={id}&as=json")[0]

    for text, part in {
        '=a"; ../b': "-acme-a-b.csv",
        "\u91d1\u5eab": "%E9%87%91%E5%BA%AB",
        "$": id[:8],
    }.items():
        Vault.objects.update(name=text)
        assert part in download("desk:book_export", id)[0]
    Vault.objects.update(name="=1+1")
    assert download("admin:vault_statement_csv", id, PAGE)[1][1][-2] == "'=1+1"


def test_the_page_offers_last_month_and_hides_the_consoles_own_ids(books, vault, ada):
    url = reverse("admin:vault_statement", args=[vault.pk])
    for external_id, is_shown in {"console-7": True, f"console-{'1d' * 16}-2": False}.items():
        Transfer.objects.update(external_id=external_id)
        page = ada.get(f"{url}?{PAGE}")
        assert (external_id in visible_text(page), "=Rent" in visible_text(page)) == (is_shown, True)
    link = unescape(re.search('href="([^"]+)">Last month', page.content.decode())[1])
    chosen = ada.get(url + link).context["filters"].cleaned_data
    assert chosen["until"] + timedelta(days=1) == timezone.now().date().replace(day=1)
    assert (chosen["since"], chosen["currency"]) == (chosen["until"].replace(day=1), "EUR")


def test_rates_are_deleted_only_for_the_named_pair_days_and_organisation(pipeline, vault, ada):
    owner, other = vault.organisation, Organisation.objects.create(name="Other")
    for each in ((owner, "ETH", "EUR"), (owner, "ETH", "USD"), (owner, "BTC", "EUR"), (other, "ETH", "EUR")):
        for day in range(1, 6):
            fields = dict(zip(("organisation", "asset", "currency"), each, strict=True))
            Rate.objects.create(**fields, day=date(2026, 3, day), rate=f"{day}.5")
    body = {"asset": "eth", "currency": "eur", "first_day": "2026-03-02", "last_day": "2026-03-03"}
    url = reverse("desk:delete_rates", args=[owner.pk])
    for name, value in {"asset": "a b", "currency": "E", "first_day": "", "last_day": "2026-03-01"}.items():
        assert pipeline.api.post("/rates/delete", body | {name: value}).error[::2] == (400, name)
        assert list(ada.post(url, body | {name: value}).context["form"].errors) == [name]
    assert pipeline.api.post("/rates/delete", body | {"chain_id": 1}).status == 400
    calls = (pipeline.api.sign("POST", "/rates/delete", body=body, idempotency_key=key) for key in "aab")
    assert [pipeline.api.send(call).json["deleted"] for call in calls] == [2, 2, 0]
    assert ada.post(url, body).status_code == 400
    assert ada.post(url, body | {"first_day": "2026-03-05", "last_day": "2026-03-05"}).status_code == 302
    assert "2026-03-04 4.5 2026-03-01 1.5" in visible_text(ada.get(url, {"asset": "ETH", "currency": "EUR"}))
    assert (Rate.objects.count(), current_rows().filter(act="organisation.rates_deleted").count()) == (17, 2)


def test_the_movements_have_the_names_of_the_address_book_and_of_customers(books, pipeline, vault, ada):
    payee = {
        "name": "Acme & Co",
        "chain": "chain 1",
        "address": evm_checksum_address(bytes.fromhex(OUTSIDE[2:])),
    }
    overwrite_policy(pipeline.coordinator, book={"payees": [payee], "tokens": []})
    shown = words(ada.get(f"{reverse('admin:vault_statement', args=[vault.pk])}?{PAGE}"))
    assert f"Receipt from Acme & Co {payee['address']} for customer-1" in shown
    assert f"Payment to Acme & Co {payee['address']}" in shown
    assert "Internal move from customer-1" in shown
