"""The health tiles of the overview page show a problem exactly when there is one."""

from datetime import timedelta

from django.utils import timezone

from tests.quorate.console.health_tiles import health_tiles
from tss.models import ShareBackup, ShareSet
from vaults.models import Node


def test_backups_and_their_tests_are_separate_tiles(keyed, ann):
    def colours():
        tiles = health_tiles(ann)
        return [(tiles[title][0], tiles[title][1][:6]) for title in ("Backed up", "Backups tested")]

    assert colours() == [("bad", "0 of 1"), ("warn", "0 of 3")]
    share_set, now = ShareSet.objects.get(active=True), timezone.now()
    for signer in keyed.signers:
        ShareBackup.objects.create(share_set=share_set, node_id=signer.node_id, made_at=now, drilled_at=now)
    assert colours() == [("good", "1 of 1"), ("good", "3 of 3")]
    ShareBackup.objects.filter(node=keyed.signers[0].node_id).update(drilled_at=now - timedelta(days=400))
    assert colours() == [("good", "1 of 1"), ("warn", "2 of 3")]


def test_an_offline_node_is_a_warning_only_if_it_holds_a_share(keyed, ann):
    Node.objects.update(last_seen_at=timezone.now())
    Node.objects.create(tss_node_id="quo1", name="replaced", organisation=keyed.organisation, holder_card={})
    text = "of 3 nodes that hold key shares; 1 unused node is offline"
    assert health_tiles(ann)["Nodes online"] == ("good", f"3 {text}")
    Node.objects.filter(pk=keyed.signers[0].node_id).update(last_seen_at=None)
    assert health_tiles(ann)["Nodes online"] == ("warn", f"2 {text}")
