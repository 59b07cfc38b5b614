"""A node joins an existing key with the coordinator's data and a fingerprint, without a file (R6)."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from quorate.audit import throttle
from signers.coordinator.responses import Beginning
from signers.coordinator.transport import ANCHOR_PATH
from signers.errors import NodeError
from signers.workflow.anchor_fetch import anchor_of
from tests.tss.real_nodes import RealSite
from tss.nodes import handlers
from tss.services import cancel_request
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Group

pytestmark = pytest.mark.slow


@pytest.fixture
def site(db: None, template: Path, tmp_path: Path) -> Iterator[RealSite]:
    throttle.forget()
    made = RealSite.keyed(template, tmp_path / "nodes")
    yield made
    made.close()


def shown(site: RealSite, name: str, vault_id: str) -> Beginning:
    transport = site.nodes[name].transport
    return Beginning.from_json(handlers.anchor(transport._call(ANCHOR_PATH, {"vault_id": vault_id})))


def test_r6_twelve_words_are_enough_to_join(site: RealSite) -> None:
    """Though the vault has other rules and shares by now than on its first day."""
    site.succeed("PolicyChange", policy={"required_approvals": 3})
    site.join("Dave")
    dave, vault_id = site.nodes["Dave"], str(site.vault.id)
    group = site.group("Dave", "Alice", type="SigningGroup")
    main = str(Group.objects.get(vault=site.vault, type="MainGroup").id)
    asked = site.ask("KeyGenFromKeyGroup", group, source_group_id=main)
    site.step(asked)
    assert dave.store.requests.get(asked.digest).code == "no_anchor"
    cancel_request(actor=Actor.system("test"), request=asked)
    offered = anchor_of(vault_id, shown(site, "Dave", vault_id))
    assert {each.anchor(vault_id).vault_words() for each in site.nodes.values() if each is not dave} == {
        offered.vault_words()
    }
    dave.pin_anchor(offered, checked_how="telephone", pinned_by="dave")
    site.succeed("KeyGenFromKeyGroup", group, source_group_id=main)
    assert dave.anchor(vault_id) == site.nodes["Alice"].anchor(vault_id)


def test_r6_another_beginning_has_other_words_or_is_none(site: RealSite) -> None:
    vault_id, other = str(site.vault.id), "00000000-0000-4000-8000-000000000001"
    good = shown(site, "Alice", vault_id)
    for wrong, vault in (
        (good, other),
        (replace(good, certificate=b""), vault_id),
        (replace(good, intent=good.intent.replace('"KeyGen"', '"Import"')), vault_id),
        (replace(good, intent=good.intent.replace(vault_id, other)), other),
    ):
        with pytest.raises(NodeError) as caught:
            anchor_of(vault, wrong)
        assert caught.value.code == "bad_anchor"
    moved = replace(site.nodes["Alice"].anchor(vault_id), certificate_hash=bytes(32))
    assert moved.vault_words() != anchor_of(vault_id, good).vault_words()
    for unknown in (other, "Treasury"):
        with pytest.raises(ServiceError, match="no such vault"):
            shown(site, "Alice", unknown)
