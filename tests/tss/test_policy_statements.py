"""The coordinator delivers governance changes at once, and relays the nodes' policy statements (R12)."""

from collections.abc import Iterator
from dataclasses import replace

import pytest
from django.db import transaction

from quorate.audit import throttle
from signers.workflow import governance_status
from tests.tss.real_nodes import RealSite
from tss.models import PolicyStatement
from tss.nodes import policies
from vaults.errors import ServiceError
from vaults.models import Group
from vaults.services import HolderChoice

pytestmark = pytest.mark.slow


@pytest.fixture
def site(db, template, tmp_path) -> Iterator[RealSite]:
    throttle.forget()
    made = RealSite.keyed(template, tmp_path / "nodes")
    yield made
    made.close()


def synchronise(site: RealSite, *names: str) -> None:
    for _ in range(4):
        for name in names:
            site.nodes[name].sync_once(0)


def state(site: RealSite, name: str = "Alice") -> str:
    node = site.nodes[name]
    return governance_status.of_vault(node.store, node.anchor(str(site.vault.id)))


def test_r12_nodes_outside_main_learn_of_a_change_without_a_request(site: RealSite, monkeypatch) -> None:
    for name in ("Dora", "Emil"):
        site.join(name)
        anchor = site.nodes["Alice"].anchor(str(site.vault.id))
        site.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by="tester")
    main = str(Group.objects.get(type="MainGroup").id)
    site.succeed("KeyGenFromKeyGroup", site.group("Dora", "Emil", type="SigningGroup"), source_group_id=main)
    offline = {name: site.nodes.pop(name) for name in ("Dora", "Emil")}
    for grace in (1000, 2000, 3000):
        site.succeed("PolicyChange", policy={"erase_grace": grace})
    # The Main group's newer share set must not make the returning node refuse the earlier changes.
    site.succeed("Refresh", Group.objects.get(type="MainGroup"))
    synchronise(site, *site.nodes)
    assert site.nodes["Alice"].store.pending_changes.all() == []
    assert "0 of the 1 required nodes" in state(site)
    site.nodes |= offline
    monkeypatch.setattr(policies, "_MAX_CHANGES", 2)
    synchronise(site, "Dora", "Alice")
    assert state(site).startswith("in force")
    assert state(site, "Dora").startswith("in force")
    # The exchange comes to rest.
    synchronise(site, *site.nodes)
    assert not PolicyStatement.objects.filter(has_news=True).exists()


def test_r12_former_holders_are_counted_after_a_change_of_holders(site: RealSite) -> None:
    main = Group.objects.get(type="MainGroup")
    site.succeed("Refresh", main)
    holders = [HolderChoice(site.nodes[name].identity.node_id) for name in ("Alice", "Bob")]
    site.succeed("Reshare", main, holders=holders, threshold=2)
    del site.nodes["Carol"]
    site.succeed("PolicyChange", policy={"erase_grace": 1000})
    synchronise(site, *site.nodes)
    assert [each.epoch for each in policies._signing_sets(site.vault)] == [2, 3]
    assert state(site).startswith("in force")


def test_d03_nodes_hand_back_a_change_that_no_request_has_used_yet(site: RealSite) -> None:
    request = site.ask("PolicyChange", policy={"required_approvals": 3})
    dump = transaction.savepoint()
    site.run(request)
    synchronise(site, *site.nodes)
    transaction.savepoint_rollback(dump)
    alice = site.nodes["Alice"]
    assert alice.handing_back.compare(alice.transport)
    request.refresh_from_db()
    assert request.state == "Succeeded"


def test_an_older_node_is_not_told_of_policy_news(site: RealSite, monkeypatch) -> None:
    site.succeed("PolicyChange", policy={"erase_grace": 1000})
    synchronise(site, *site.nodes)
    PolicyStatement.objects.update(has_news=True)
    alice = site.nodes["Alice"]
    with monkeypatch.context() as older:
        older.setattr("signers.workflow.outbox.__version__", "0.2.0")
        alice.sync_once(0)
    assert alice.transport.answer.policy_news == ()
    alice.sync_once(0)
    assert alice.transport.answer.policy_news == (str(site.vault.id),)


def test_only_a_holder_sends_its_own_statement(site: RealSite) -> None:
    site.join("Dora")
    alice, dora = site.nodes["Alice"], site.nodes["Dora"]
    genuine = alice.store.policy_status.get(str(site.vault.id)).statement
    stranger = replace(genuine, node_id=dora.identity.node_id).signed_by(dora.identity.sign)
    for node, statement, code in (
        (dora, stranger, 2028),
        (dora, genuine, 2006),
        (alice, replace(genuine, main_since=1), 2006),
        (alice, replace(genuine, vault_id="no-uuid").signed_by(alice.identity.sign), 2028),
    ):
        with pytest.raises(ServiceError) as caught:
            node.transport.policies(statement)
        assert caught.value.code == code
