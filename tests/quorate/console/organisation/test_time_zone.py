"""An organisation's time zone, which pages use and name, and which the exports' defaults ignore."""

import re
from datetime import UTC, datetime

import pytest
from django.contrib.auth.models import User
from django.urls import reverse
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from quorate.console.templatetags.quorate import plain
from tests.quorate.console.browsing import post_form
from tests.quorate.console.conftest import browser_of
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM
from tss.models import TssRequest
from vaults import services
from vaults.models import ApiKey, Organisation

LATE = datetime(2026, 3, 31, 22, 30, tzinfo=UTC)


def choose(browser, coordinator, name):
    return post_form(
        browser, reverse("desk:time_zone", args=[coordinator.organisation.pk]), {"time_zone": name}
    )


def read(browser, name, *ids, **query):
    return browser.get(reverse(name, args=ids), query).getvalue().decode()


@pytest.mark.core
def test_only_an_administrator_sets_the_zone_that_pages_use_and_name(coordinator, ada, olga, root):
    coordinator.request()
    TssRequest.objects.update(created_at=LATE)
    assert "2026-03-31 22:30 UTC" in read(olga, "admin:requests")
    assert choose(olga, coordinator, "Europe/Berlin").status_code == 403
    assert [choose(ada, coordinator, name).status_code for name in ("Berlin", "", "../UTC")] == [400] * 3
    assert choose(ada, coordinator, "Europe/Berlin").status_code == 302
    page = read(olga, "admin:requests", since="2026-04-01", until="2026-04-01")
    assert "2026-04-01 00:30 CEST" in page
    assert "Time zone: Europe/Berlin" in page
    assert "2026-04-01 00:30" not in read(olga, "admin:requests", until="2026-03-31")
    assert "Time zone: Europe/Berlin" in read(root, "admin:vaults_vault_changelist")
    assert "set the time zone of" in read(ada, "desk:log", coordinator.organisation.pk)
    for table in ("vaults_vault", "audit_auditrow"):
        assert re.search(r">\d{4}-\d\d-\d\d \d\d:\d\d:\d\d CES?T<", read(root, f"admin:{table}_changelist"))
    assert timezone.get_current_timezone_name() == "UTC"


def test_a_viewer_of_several_organisations_gets_the_zone_of_the_pages_subject(coordinator, ada, root):
    def zones(browser):
        pages = (
            ("admin:index",),
            ("admin:vault", coordinator.vault.pk),
            ("admin:request", TssRequest.objects.get().pk),
            ("desk:log", other.pk),
            ("admin:vaults_vault_change", coordinator.vault.pk),
            ("admin:vault", "nothing"),
        )
        return [read(browser, *page).partition("Time zone: ")[2].partition("<")[0] for page in pages]

    choose(ada, coordinator, "Europe/Berlin")
    coordinator.request()
    other = Organisation.objects.create(name="Other", time_zone="Asia/Tokyo")
    user = User.objects.get(username="ada")
    services.add_member(actor=SYSTEM, organisation=other, user=user, role="admin", name="Ada")
    assert zones(browser_of("ada"))[:4] == ["UTC", "Europe/Berlin", "Europe/Berlin", "Asia/Tokyo"]
    assert zones(root)[4:] == ["Europe/Berlin", "UTC"]
    Organisation.objects.update(time_zone="Mars/Olympus")
    assert zones(root)[:2] == ["UTC", "UTC"]


def test_files_stay_in_utc_unless_their_link_names_the_zone(keyed, ada):
    coordinator = keyed
    choose(ada, coordinator, "Pacific/Kiritimati")
    coordinator.request(**sign_params())
    TssRequest.objects.update(created_at=LATE)
    owner, vault, zone = coordinator.organisation.pk, coordinator.vault.pk, "Pacific/Kiritimati"
    assert "2026-03-31 22:30:00" in read(ada, "desk:payments", owner, until="2026-03-31")
    assert "2026-03-31" not in read(ada, "desk:payments", owner, until="2026-03-31", time_zone=zone)
    assert "2026-03-31 22:30:00" in read(ada, "desk:payments", owner, since="2026-04-01", time_zone=zone)
    assert "time_zone=Pacific%2FKiritimati" in read(ada, "admin:transfers", vault, since="2026-04-01")
    assert f'value="{zone}" selected' in read(ada, "admin:vault_statement", vault)

    first = datetime.fromtimestamp(current_rows().earliest("sequence").time / 1000, UTC)
    assert "time_zone=Pacific%2FKiritimati" in read(ada, "desk:log", owner, since="2026-04-01")
    assert f"{first:%Y-%m-%d %H:%M:%S}" in read(ada, "desk:log_export", owner, until=f"{first:%Y-%m-%d}")


@pytest.mark.embedded
@pytest.mark.parametrize("zone", ["Pacific/Kiritimati", "Etc/GMT+12"])
def test_the_ends_of_the_calendar_break_no_page(coordinator, ada, zone):
    choose(ada, coordinator, zone)
    owner, days = coordinator.organisation.pk, {"since": "0001-01-01", "until": "9999-12-31"}
    assert coordinator.request().pk in read(ada, "admin:requests", **days)
    assert "set the time zone of" in read(ada, "desk:log", owner, **days)
    for day in ("9999-12-31", "2999-06-01"):
        ada.post(reverse("desk:new_key", args=[owner]), {"name": day, "scopes": "read", "expires_at": day})
    assert ApiKey.objects.filter(name="9999-12-31")
    assert ">2999-06-01 23:59 UTC" in read(ada, "desk:api_keys", owner)
    with timezone.override(zone):
        assert "2026-13-45 00:00 UTC" in plain(
            "9999-12-31 23:59 UTC, 0001-01-01 00:00 UTC, 2026-13-45 00:00 UTC"
        )
