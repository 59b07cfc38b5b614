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
from tests.tss.request_helpers import create_member, overwrite_policy
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import SetStatement, ShareSet, TssRequest
from tss.restore.records import RESTORED_REASON
from tss.services import cancel_request
from vaults import services
from vaults.actors import Actor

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
    services.assign_node_owner(actor=SYSTEM, node=site.signers[0].row, owner=create_member(site, "=ann"))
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
    assert ("Holder A", "2021-06-02 00:00:00", SIGNED) in held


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
    [added] = (what for (what,) in select(rows, "Changes without a vote", "what") if "added =ann" in what)
    assert added == f"{added.rstrip('.')}."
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


def test_a_row_names_the_owners_of_its_own_time(site):
    def list_owners(section, **period):
        return {who for (who,) in select(read_file(site, **period), section, "who") if "Holder A" in who}

    site.succeeded(type="Refresh")
    services.assign_node_owner(actor=SYSTEM, node=site.signers[0].row, owner=create_member(site, "bob"))
    assert list_owners(HELD, until="2021-12-31") == {"Holder A"}
    assert "Holder A (owner: =ann, then bob)" in list_owners(HELD)
    assert list_owners(HELD, since="2999-01-01") == {"Holder A (owner: bob)"}
    assert list_owners("Approvals of these changes") == {"Holder A", "Holder A (owner: =ann)"}


def test_a_share_that_nodes_have_handed_back_counts_from_its_request(site):
    ShareSet.objects.filter(epoch=1).update(created_at=datetime(2026, 1, 1, tzinfo=UTC))
    first = TssRequest.objects.filter(type="KeyGen")
    first.update(created_at=datetime(2020, 5, 1, tzinfo=UTC))
    assert not select(read_file(site, until="2020-12-31"), HELD, "time (UTC)")
    first.update(state_reason=RESTORED_REASON)
    assert select(read_file(site, until="2020-12-31"), HELD, "time (UTC)") == [("2020-05-01 00:00:00",)] * 3


def test_the_approvals_of_signatures_have_a_section_of_their_own(site):
    before = select(read_file(site), "Approvals of these changes", "reference")
    request = site.approved(**sign_params())
    rows = read_file(site)
    assert set(select(rows, "Approvals of payments and other signatures", "reference")) == {(request.pk,)}
    assert select(rows, "Approvals of these changes", "reference") == before
