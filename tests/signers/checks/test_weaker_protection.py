"""Tests of requests that weaken protection: they are flagged everywhere and need approval on the node itself
(R33).
"""

from dataclasses import replace

import pytest

from signers.backups import rotation
from signers.checks.verdict import DELAYED
from signers.errors import RefusalError
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import PASSWORD, back_up, backup_contents, restore_from
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import Request
from tests.signers.holder_actions import change_policy, change_policy_and_no_freeze, freeze, submit_code, vote
from tests.signers.node_records import renderings, stored_decision, stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.sign_requests import text_to_sign
from tests.signers.world import ASK_POLICY, DAY, VAULT, World, now_ms
from wire.intents.intent import EXPORT, SIGN
from wire.summaries.changes import list_changes
from wire.summaries.documents import ParsedDocuments

pytestmark = pytest.mark.security

ALARM = "WEAKENS PROTECTION"
EVERYBODY = vault_policy().creators
NO_EXPORT = {type: who for type, who in EVERYBODY.items() if type != EXPORT}
# Each pair is a stricter and a looser policy.
PAIRS = {
    "approvals": ({"required_approvals": 3}, {"required_approvals": 2}),
    "export approvals": ({"export_approvals": 3}, {"export_approvals": 2}),
    "export": (
        {"creators": NO_EXPORT, "export_approvals": 0},
        {"creators": EVERYBODY, "export_approvals": 2},
    ),
    "requesters": ({"creators": {**EVERYBODY, SIGN: ("admin",)}}, {"creators": EVERYBODY}),
    "shared nodes": ({"shared_nodes": False}, {"shared_nodes": True}),
    "lifetime": ({"request_lifetime": DAY}, {"request_lifetime": 2 * DAY}),
    "grace": (
        {"erase_grace": 0, "erase_after_backup": True},
        {"erase_grace": DAY, "erase_after_backup": True},
    ),
}


def with_not_before(world: World, request: Request, not_before: int) -> Request:
    request.intent = replace(request.intent, not_before=not_before, expires=not_before + DAY)
    return request


def alarms(request: Request, old, new) -> list[str]:
    documents = ParsedDocuments(request.intent, request.manifest, request.manifest, old, new)
    return [each.what for each in list_changes(documents) if each.alarm]


@pytest.mark.parametrize("case", PAIRS)
def test_every_looser_setting_raises_an_alarm_and_no_stricter_one(keyed: World, case: str) -> None:
    request, (strict, loose) = change_policy(keyed), (vault_policy(**each) for each in PAIRS[case])
    assert alarms(request, strict, loose)
    assert not alarms(request, loose, strict)


def test_removing_exports_raises_an_alarm_if_policy_changes_need_fewer_approvals_then(keyed: World) -> None:
    old, new = vault_policy(export_approvals=3), vault_policy(creators=NO_EXPORT, export_approvals=0)
    assert alarms(change_policy(keyed), old, new) == ["Minimum approvals for a policy change"]


@pytest.mark.parametrize("way", ["code", "passkey alone"])
@pytest.mark.parametrize(
    ("changes", "text", "needs_node"),
    [
        ({"required_approvals": 3}, "Minimum approvals from the source group: 2 -> 3", False),
        (
            {"erase_grace": 5},
            f"{ALARM}: Grace period before retired shares are erased: 0 days -> 5 milliseconds",
            True,
        ),
        ({}, f"{ALARM}: Vault freeze: possibly frozen by another holder -> lifted", True),
    ],
    ids=["stricter", "looser", "empty"],
)
def test_r33_a_change_that_weakens_protection_can_be_approved_only_on_the_node(
    keyed: World, monkeypatch, way, changes, text, needs_node
):
    node, device, phone = keyed.nodes["a"], Authenticator(), NotificationInbox(keyed, monkeypatch)
    node.add_passkey(device.credential("blue key"))
    if way == "passkey alone":
        node.set_method("passkey")
        rules = ASK_POLICY.replace("version = 7", 'version = 7\npasskey_alone = ["PolicyChange"]')
        (keyed.state("a") / "policy.toml").write_text(rules)
    request = (change_policy if needs_node else change_policy_and_no_freeze)(keyed, **changes)
    (notification,) = phone.news()
    for shown in (*renderings(keyed, request), notification):
        assert text in shown
        assert ("This request lifts every freeze" in shown) == needs_node
    assert ("Code " not in notification) == needs_node
    keyed.mailbox.vote(request, vote(keyed, request, device))
    keyed.sync("a")
    if way == "code":
        submit_code(keyed, request, node.notifier.confirmation_code(request.intent.digest()))
    assert (stored_decision(keyed, request) is None) == needs_node


def test_r33_a_recovery_to_a_lower_threshold_raises_an_alarm(make_world) -> None:
    world = make_world(*"abcfgx")
    world.keygen("abc", threshold=3)
    recovery_id = world.group_id("fg", "recovery")
    world.run(world.ask.share_to("fg", role="recovery"))
    request = world.ask.recovery_into("fx", source=recovery_id)
    # Node x has only pinned the anchor, so only an entry can tell it the threshold.
    for name, before in (("g", "3 of 3"), ("x", "3 of 3")):
        for text in renderings(world, request, name):
            assert f"{ALARM}: Holders needed to use the key: {before} -> 2 of 2" in text
        assert not world.nodes[name].check(stored_record(world, request, name)).by_code


def test_r33_a_stricter_change_that_lifts_a_known_freeze_needs_the_node(keyed: World) -> None:
    freeze(keyed)
    (standing_freeze,) = keyed.store("a").freezes.active(VAULT)
    request = with_not_before(keyed, change_policy(keyed, required_approvals=3), standing_freeze.time + 1)
    while now_ms() <= request.intent.not_before:
        pass
    assert all(f"{ALARM}: Vault freeze: frozen -> lifted" in text for text in renderings(keyed, request))
    assert not keyed.nodes["a"].check(stored_record(keyed, request)).by_code
    keyed.approve(request, "a", "b")
    keyed.announce("a")
    assert keyed.store("a").freezes.active(VAULT) == []


def test_a_change_that_was_approved_before_a_freeze_does_not_lift_it(keyed: World) -> None:
    request = change_policy(keyed)
    keyed.approve(request, "a", "b")
    freeze(keyed, "c")
    keyed.announce("c")
    assert keyed.nodes["c"].anchor(VAULT).policy_hash == request.new_policy.hash()
    assert keyed.store("c").freezes.active(VAULT)


def test_a_change_cannot_be_dated_ahead_to_lift_a_later_freeze(keyed: World) -> None:
    request = with_not_before(keyed, change_policy(keyed), now_ms() + 59_000)
    keyed.sync("a")
    with pytest.raises(RefusalError) as caught:
        keyed.nodes["a"].approve(stored_record(keyed, request))
    assert caught.value.code == DELAYED


def test_a_freeze_survives_backup_and_restore(keyed: World, tmp_path) -> None:
    # Releases before 0.3.0 can restore the backup of a node that is not frozen.
    assert "freezes" not in backup_contents(back_up(keyed, "b")).tables
    folder = tmp_path / "backups"
    folder.mkdir()
    first = rotation.rotate_backups(keyed.nodes["a"], folder, PASSWORD, 7).newest
    first.rename(first.with_name(first.name.replace("Z.", "Z-first.")))
    assert not rotation.rotate_backups(keyed.nodes["a"], folder, PASSWORD, 7).created
    freeze(keyed)
    second = rotation.rotate_backups(keyed.nodes["a"], folder, PASSWORD, 7)
    assert second.created
    restore_from(keyed, "a", second.newest)
    request = text_to_sign(keyed)
    keyed.sync("a")
    assert stored_record(keyed, request).code == "frozen"
