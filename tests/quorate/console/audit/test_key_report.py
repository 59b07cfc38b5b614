"""The key report: who could use which key in a period, and which facts nodes have signed."""

import csv
import io
from datetime import UTC, datetime

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from quorate.console.audit import key_report_rows
from quorate.console.audit.audit_sentences import SENTENCES
from quorate.console.audit.key_report_rows import RECORDED, SIGNED
from tests.quorate.console.browsing import words
from tests.quorate.console.busy import make_busy
from tests.quorate.console.conftest import recently_logged_in
from tests.tss.key_transfers import export_params
from tests.tss.request_helpers import assign_nodes, create_member, overwrite_policy
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import SetStatement, ShareSet, TssRequest
from tss.services import cancel_request
from vaults import services
from vaults.actors import Actor

pytestmark = pytest.mark.embedded
HELD = "Who held a share"


def read_file(site, username="audrey", **query):
    response = recently_logged_in(username).get(
        reverse("desk:key_report_file", args=[site.organisation.pk]), query
    )
    return list(csv.DictReader(io.StringIO(b"".join(response).decode("utf-8-sig"))))


def select(rows, section, *columns):
    return [tuple(row[each] for each in columns) for row in rows if row["section"] == section]


@pytest.fixture
def site(db):
    """A key of 2020 was refreshed in 2021. Holder A erased the old share then, and the others did not."""
    site = SimulatedCoordinator.with_key()
    create_member(site, "audrey", "auditor")
    assign_nodes(create_member(site, "=ann", "approver"), site.signers[0])
    first = ShareSet.objects.get()
    site.succeeded(type="Refresh")
    site.signers[0].state(first.ceremony, "erased")
    ShareSet.objects.filter(pk=first.pk).update(created_at=datetime(2020, 6, 1, tzinfo=UTC))
    ShareSet.objects.exclude(pk=first.pk).update(created_at=datetime(2021, 6, 1, tzinfo=UTC))
    SetStatement.objects.update(received_at=datetime(2021, 6, 2, tzinfo=UTC))
    return site


@pytest.mark.core
def test_a_share_counts_from_its_certificate_until_its_erasure(site):
    def count_shares(**period):
        return [who[:8] for (who,) in select(read_file(site, **period), HELD, "who")].count("Holder A")

    assert count_shares(until="2020-05-31") == 0
    assert count_shares(until="2020-12-31") == 1
    assert count_shares(since="2021-06-02") == 2
    assert count_shares(since="2021-06-03") == 1
    later = select(read_file(site, since="2022-01-01"), HELD, "what")
    assert sum("has not been erased" in what for (what,) in later) == 2
    held = select(read_file(site), HELD, "who", "until (UTC)", "evidence")
    assert ("Holder A (owner today: =ann)", "2021-06-02 00:00:00", SIGNED) in held


def test_each_fact_says_who_vouches_for_it(site):
    cancel_request(actor=site.actor, request=site.request(type="Refresh"))
    current = ShareSet.objects.get(active=True).certificate_hash
    node = Actor.of_node(site.signers[1].row)
    for act in ("node.backed_up", "node.drilled"):
        node.record_audit_event(act, node.label, {"sets": [current]}, site.organisation.pk)
    rows = read_file(site)
    assert select(rows, "Changes of keys and policies", "evidence") == [(SIGNED,), (SIGNED,), (RECORDED,)]
    assert set(select(rows, "Approvals of these changes", "evidence")) == {(SIGNED,)}
    assert select(rows, "Backups and restore tests", "who", "evidence") == [("Holder B", RECORDED)] * 2
    assert select(rows, "Erasures", "vault", "evidence") == [("Treasury", SIGNED)]
    assert any("added =ann" in what for (what,) in select(rows, "Changes without a vote", "what"))
    page = recently_logged_in("audrey").get(reverse("desk:key_report", args=[site.organisation.pk]))
    assert "Passed a restore test of the Main group" in words(page)


def test_an_exported_key_stays_in_every_later_report(db):
    site, _ = make_busy()
    long_ago = datetime(2020, 1, 1, tzinfo=UTC)
    TssRequest.objects.filter(type__in=("Export", "Import")).update(state="Succeeded", updated_at=long_ago)
    rows = select(read_file(site, "ann", since="2024-01-01"), "Who had a whole private key", "what")
    assert set(rows) == {("Received the exported private key.",), ("Imported the private key.",)}
    assert not select(read_file(site, "ann", until="2019-12-31"), "Who had a whole private key", "what")


def test_the_queries_do_not_grow_with_the_vaults(site):
    counts = []
    for names in ("a", "bcd"):
        for name in names:
            vault = services.create_vault(
                actor=SYSTEM, organisation=site.organisation, name=name, type="Org-Controlled"
            )
            site.succeeded(site.new_group(vault=vault))
        read_file(site)
        with CaptureQueriesContext(connection) as queries:
            read_file(site)
        counts.append(len(queries))
    assert counts[0] == counts[1]
    assert {row["vault"] for row in read_file(site, vault=vault.pk)} == {"d"}


def test_the_report_asks_only_for_audit_events_that_exist():
    assert {*key_report_rows._VAULT_ACTS.split(), *key_report_rows._ACCESS_ACTS.split()} <= SENTENCES.keys()


def test_an_export_that_has_started_counts_even_if_it_fails(site):
    overwrite_policy(site, creators={"Export": ["robot"]}, export_approvals=3)
    site.started(**export_params(site))
    assert select(read_file(site), "Who had a whole private key", "what") == [
        ("May have received the exported private key.",)
    ]
