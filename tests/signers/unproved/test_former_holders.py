"""In a vault without a proved history, former holders' identity keys change and erase nothing (R40)."""

from base64 import b64encode
from unittest.mock import patch

import pytest

from signers.coordinator.responses import HistoryDocuments, VaultOrigin
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.forgeries import as_completed, forge_change, invent_set, replace_holder
from tests.signers.holder_actions import change_policy
from tests.signers.node_records import code_after_sync, description_of, logged_codes, stored_record
from tests.signers.sign_requests import TEXT
from tests.signers.world import DAY, GROUP, VAULT, World

pytestmark = [pytest.mark.unproved, pytest.mark.security]

OTHER_VAULT = "6d3f0c4e-9f43-4c5b-8a6f-6a1f64a6a003"


def build_vault(folder) -> World:
    """Return a vault whose Main group went from a, b, c to a, d, e. Its first set is the group "first"."""
    world = World(folder, "abcdefgxy")
    world.keygen("abc")
    first = world.mailbox.groups[GROUP]
    world.run(world.ask.share_to("spare", "fg", role="recovery", eligible=first.manifest.node_ids[:2]))
    replace_holder(world, "b", "d", "adc")
    replace_holder(world, "c", "e", "ade")
    world.mailbox.groups["first"] = first
    world.close()
    return world


@pytest.fixture(scope="module")
def template(tmp_path_factory) -> World:
    return build_vault(tmp_path_factory.mktemp("former") / "world")


@pytest.fixture
def world(template, tmp_path):
    made = template.copied(tmp_path / "world")
    yield made
    made.close()


def first_certificate(world):
    return world.mailbox.groups["first"].certificate


def invent_group(world, role, source="first", dealers="bc"):
    request = world.ask.share_to(role, "xy", role=role, source=source)
    return request, invent_set(world, request, first_certificate(world), dealers)


def main_groups(world, names="ade"):
    return {world.nodes[name].anchor(VAULT).main_group_id for name in names}


def active_groups(world, name):
    return [each.group_id for each in world.store(name).shares.active()]


def show_certificate(world, certificate, names):
    shown = [b64encode(each).decode() for each in (*world.mailbox.certificates, certificate.encode())]
    world.mailbox.tamper = lambda _, answer: answer.update(certificates=shown)
    world.sync(*names * 2)
    world.mailbox.tamper = None


def announce(world, *names):
    for name in names:
        world.nodes[name].policy_sync._paused_until = 0
    world.announce(*names)


def test_r40_an_invented_recovery_group_promotes_no_group(world):
    invent_group(world, "recovery")
    invent_group(world, "signing")
    promotion = forge_change(world, world.ask.role_change("signing", source="recovery"), "xy")
    assert code_after_sync(world, world.ask.sign(TEXT)) == "bad_decree"
    announce(world, *"ade")
    assert main_groups(world) == {GROUP}
    world.nodes["a"].accept_change(promotion.digest)
    announce(world, "a")
    assert main_groups(world, "a") == {"signing"}


def test_r40_certificates_of_a_vault_that_claims_the_same_keys_prove_nothing(world):
    origin = world.request(world.manifest("xy", vault_id=OTHER_VAULT, group_id="other"))
    certificate = invent_set(world, origin, first_certificate(world))
    world.mailbox.pairing.origin = VaultOrigin(origin.texts()["intent"], certificate.encode())
    node = world.nodes["a"]
    node.pin_anchor(node.fetch_anchor(OTHER_VAULT), checked_how="call", pinned_by="tester")
    node.store.anchors.trust(certificate, OTHER_VAULT, node.data_key, group_id="other")
    invent_group(world, "recovery", "other", "xy")
    assert code_after_sync(world, world.ask.recovery_into("new", "xy", "recovery")) == "source_not_certified"


@pytest.mark.parametrize("way", ["certificate", "governance change", "download"])
def test_r40_an_invented_recovery_erases_no_share(world, way):
    invent_group(world, "recovery")
    recovery = world.ask.recovery_into("new", "xy", "recovery")
    world.sync(*"ade")
    certificate = invent_set(world, recovery, first_certificate(world), "xy")
    if way == "certificate":
        show_certificate(world, certificate, "ade")
    elif way == "download":
        world.mailbox.entries[recovery.digest] = as_completed(world, recovery, certificate)
    else:
        world.mailbox.decrees.append(as_completed(world, recovery, certificate))
    announce(world, *"ade")
    world.sync(*"ade")
    assert [active_groups(world, name) for name in "ade"] == [[GROUP]] * 3
    assert main_groups(world) == {GROUP}


def test_r40_a_fork_from_an_old_set_neither_supersedes_the_main_group_nor_changes_the_policy(world):
    real = world.mailbox.groups[GROUP]
    world.mailbox.groups[GROUP] = world.mailbox.groups["first"]
    for dealers in ("bc", "xy", "xy"):
        invent_set(world, world.ask.reshare("xy"), first_certificate(world), dealers)
    forge_change(world, change_policy(world, erase_grace=1), "xy")
    announce(world, *"ade")
    assert {world.nodes[name].anchor(VAULT).policy_hash for name in "ade"} == {world.ask.policy.hash()}
    world.mailbox.decrees.clear()
    announce(world, *"ade")
    world.mailbox.groups[GROUP] = real
    assert code_after_sync(world, world.ask.sign(TEXT), "d") == ""


def test_r40_one_current_holder_and_a_former_holder_do_not_vouch_for_a_group(world):
    invent_group(world, "recovery", dealers="ab")
    recovery = world.ask.recovery_into("new", "de", "recovery")
    assert code_after_sync(world, recovery, "d") == ""
    assert "UNCONFIRMED GROUP" in description_of(world, "d", recovery)
    assert world.nodes["d"].check(stored_record(world, recovery, "d")).verdict.action == "node"


def test_r40_the_node_ids_of_current_holders_do_not_vouch_without_their_keys(world):
    first, poses_as = first_certificate(world), {"x": "a", "y": "d"}
    dealing = world.ask.share_to("recovery", "xy", role="recovery", source="first")
    invent_set(world, dealing, first, "bc", poses_as)
    invent_set(world, world.ask.reshare("bc", group_id="recovery"), first, "xy", poses_as)
    invent_set(world, world.ask.reshare("xy", group_id="recovery"), first, "bc")
    recovery = world.ask.recovery_into("new", "xy", "recovery")
    world.mailbox.decrees.append(as_completed(world, recovery, invent_set(world, recovery, first, "xy")))
    world.mailbox.requests.clear()
    announce(world, *"ade")
    assert main_groups(world) == {GROUP}
    assert active_groups(world, "a") == [GROUP]


def test_r40_a_group_that_a_node_was_shown_before_it_joined_has_no_authority(make_world):
    world = make_world(*"abcdexy")
    world.keygen("abc")
    world.mailbox.groups["first"] = world.mailbox.groups[GROUP]
    replace_holder(world, "b", "d", "adc")
    _, invented = invent_group(world, "recovery")
    late = world.nodes["e"]
    late.store.anchors.trust(first_certificate(world), VAULT, late.data_key)
    late.store.anchors.trust(invented, VAULT, late.data_key, group_id="recovery")
    replace_holder(world, "c", "e", "ade")
    assert late.store.anchors.group_of(invented.hash()) == ""


def test_r40_a_true_recovery_from_a_group_that_a_former_holder_dealt_still_works(world):
    recovery = world.ask.recovery_into("new", "dx", "spare")
    world.sync("a", "e")
    world.run(recovery)
    announce(world, *"ade")
    world.sync()
    # Node a dealt the Recovery group and d approved the request, but e knows nothing about it.
    assert [active_groups(world, name) for name in "ade"] == [[], ["new"], [GROUP]]
    world.nodes["e"].accept_change(recovery.digest)
    announce(world, "e")
    world.sync("e")
    assert (main_groups(world), active_groups(world, "e")) == ({"new"}, [])
    assert code_after_sync(world, world.ask.sign(TEXT, "new"), "d") == ""


def test_r40_a_node_that_learned_of_a_recovery_group_in_time_follows_it_without_its_holder(make_world):
    world = make_world(*"abcdfgx")
    world.keygen("abc")
    spare = world.run(
        world.ask.share_to("spare", "fg", role="recovery", eligible=world.manifest("ab").node_ids)
    )
    world.mailbox.entries[spare.digest] = world.mailbox.entry_of(spare)
    world.announce("c")
    replace_holder(world, "b", "d", "adc")
    world.run(world.ask.recovery_into("new", "dx", "spare"))
    world.announce("c")
    assert main_groups(world, "c") == {"new"}


def test_r40_the_holders_of_an_erased_recovery_group_are_former_holders(world):
    erase = world.ask.erase("spare")
    world.approve(erase, "a")
    world.mailbox.requests.clear()
    recovery = world.ask.recovery_into("new", "xy", "spare")
    certificate = invent_set(world, recovery, first_certificate(world), "fg")
    world.mailbox.decrees.append(as_completed(world, recovery, certificate))
    announce(world, "a")
    assert main_groups(world, "a") == {GROUP}


def test_r16_a_signing_group_cannot_stand_in_for_a_recovery_group(world):
    world.run(world.ask.share_to("signing", "xy"))
    recovery = world.ask.recovery_into("new", "xy", "signing")
    certificate = invent_set(world, recovery, first_certificate(world), "xy")
    world.mailbox.decrees.append(as_completed(world, recovery, certificate))
    announce(world, *"ade")
    assert main_groups(world) == {GROUP}


@pytest.mark.parametrize(("offset", "code"), [(1, ""), (0, "backdated")])
def test_r16_a_change_of_the_main_group_must_be_dated_after_the_last_one(world, offset, code):
    dated = world.nodes["a"].anchor(VAULT).main_since + offset
    recovery = world.ask.recovery_into("new", "ad", "spare", not_before=dated, expires=dated + DAY)
    assert code_after_sync(world, recovery) == code


def test_r16_a_recovery_group_is_not_promoted(world):
    assert code_after_sync(world, world.ask.role_change("spare")) == "wrong_role"


def test_r36_a_second_group_with_the_same_id_neither_supersedes_nor_erases_the_first(make_world):
    world = make_world(*"abcdfgxy")
    world.keygen("abcd")
    world.run(world.ask.share_to("twin", "fg", role="recovery", eligible=world.manifest("ab").node_ids))
    recovery_group = world.mailbox.groups.pop("twin")
    world.run(world.ask.share_to("twin", "xy", eligible=world.manifest("cd").node_ids))
    world.run(world.ask.refresh("twin"))
    world.announce("f", "g")
    erase = world.ask.erase("twin", eligible=world.manifest("cdab").node_ids)
    world.approve(erase, "c", "d")
    world.finish(erase)
    assert erase.state == SUCCEEDED
    shown = {
        "documents": world.mailbox.documents(erase),
        "proof": world.mailbox.entry_of(erase)["certificate"],
    }
    world.mailbox.tamper = lambda _, answer: answer.update(erasures=[shown])
    world.sync(*"fxfx")
    assert (active_groups(world, "f"), active_groups(world, "x")) == (["twin"], [])
    world.mailbox.tamper, world.mailbox.groups["twin"] = None, recovery_group
    assert code_after_sync(world, world.ask.recovery_into("new", "xy", "twin"), "f") == ""


def test_r28_a_removed_holder_that_slept_through_the_reshare_erases_its_share(make_world):
    world = make_world(*"abcd")
    world.keygen("abc")
    world.names.remove("c")
    reshare = world.run(world.ask.reshare("abd", eligible=world.manifest("ab").node_ids))
    world.mailbox.entries[reshare.digest] = world.mailbox.entry_of(reshare)
    world.announce("c")
    world.sync("c")
    assert "share_erased" in logged_codes(world, "c")


def test_r36_a_recovery_in_a_vault_that_names_the_same_main_group_erases_no_share(world):
    policy = world.ask.policy = vault_policy(OTHER_VAULT)
    real, first = world.mailbox.groups[GROUP], first_certificate(world)
    origin = world.request(world.manifest("xy", vault_id=OTHER_VAULT), policy)
    certificate = invent_set(world, origin, first)
    world.mailbox.pairing.origin = VaultOrigin(origin.texts()["intent"], certificate.encode())
    node = world.nodes["a"]
    node.pin_anchor(node.fetch_anchor(OTHER_VAULT), checked_how="call", pinned_by="tester")
    with patch("tests.signers.builders.VAULT", OTHER_VAULT):
        invent_group(world, "recovery", GROUP, "xy")
        world.mailbox.groups[GROUP] = real
        dated = origin.intent.not_before + 1
        recovery = world.ask.recovery_into("new", "xy", "recovery", not_before=dated, expires=dated + DAY)
    completed = HistoryDocuments.from_json(
        as_completed(world, recovery, invent_set(world, recovery, first, "xy"))
    )
    node.checks.update_history(node.anchor(OTHER_VAULT), world.mailbox.certificates, [completed])
    assert (node.anchor(OTHER_VAULT).main_group_id, active_groups(world, "a")) == ("new", [GROUP])
