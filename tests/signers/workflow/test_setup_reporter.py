"""Tests of the report from which the web console shows a holder's setup checklist."""

import json
from contextlib import closing
from types import SimpleNamespace

import pytest

from signers.coordinator.transport import HttpTransport
from signers.store.tables.anchors import parse_certificate
from signers.workflow.sync.event_loop import NodeEventLoop
from tests.signers.http_server import reply, server
from tests.signers.web.page_client import Browser
from tests.signers.world import VAULT
from wire.node_api.setup_report import SetupReport, trust_tag


@pytest.mark.core
def test_the_running_node_reports_its_trust_without_naming_peers_or_its_channel(keyed, monkeypatch):
    node, own_id = keyed.nodes["a"], keyed.node_id("a")
    node.notifier.address = "https://127.0.0.1/secret-topic"
    monkeypatch.setattr(node.restore_uploader, "upload_if_due", lambda _: None)
    one_step = iter([True])
    monkeypatch.setattr(NodeEventLoop, "step", lambda _: next(one_step))
    with pytest.raises(StopIteration):
        node.run(lambda _: None)

    report, trusted_ids = keyed.mailbox.setup_reports[own_id], (VAULT, keyed.node_id("b"), keyed.node_id("c"))
    assert set(report.trusted) == {trust_tag(own_id, each) for each in trusted_ids}
    assert report.notifications
    assert SetupReport.from_json(report.to_json()) == report
    assert not [text for text in (*trusted_ids, "secret-topic") if text in json.dumps(report.to_json())]


def test_the_page_reports_a_change_at_once_and_only_once(world):
    reports = world.mailbox.setup_reports
    world.nodes["a"].notifier.address = "https://127.0.0.1/topic"
    with closing(Browser(world)) as browser:
        token = browser.open()
        browser.post("/messages/off", token=token)
        assert not reports.pop(world.node_id("a")).notifications
        browser.post("/messages/off", token=token)
    assert reports == {}


@pytest.mark.core
def test_a_refused_report_is_tolerated_and_not_repeated_at_once(world):
    node = world.nodes["a"]
    with server(reply({}, 404)) as (url, received):
        transport = HttpTransport(url, node.identity.node_id, node.identity.sign)
        for _ in range(3):
            node.setup_reporter.send_if_due(transport)
    assert len(received) == 1


@pytest.mark.core
def test_only_bans_in_active_sets_are_reported(keyed):
    node, reports = keyed.nodes["a"], []
    node.policy_path.write_text('version = 6\npasskey_alone = ["Sign"]')
    active = parse_certificate(node.store.shares.active()[0].certificate).hash()
    for certificate_hash in (active, bytes(32)):
        node.store.bans.add(certificate_hash, 2, "gamma_check")
    for _ in range(2):
        node.setup_reporter.send_if_changed(SimpleNamespace(report_setup=reports.append))
    [body] = (each.to_json() for each in reports)
    assert (body["bans"], body["outdated_rules"]) == ([{"set": active.hex(), "peer": 2}], True)
    assert SetupReport.from_json(body).bans == ((active, 2),)
    assert node.store.bans.banned_indices(active) == {2}
