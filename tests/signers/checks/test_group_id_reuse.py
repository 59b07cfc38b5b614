"""Tests of a coordinator that reuses the id of one vault's group in another vault (R36).

Node a is honest and holds shares in both vaults. The coordinator controls x and y, the other holders of the
hostile vault. Only an unproved hostile vault can give a further group an id of its choice.
"""

from dataclasses import replace

import pytest

from signers.errors import RefusalError
from signers.store.tables.share_set_rules import ACTIVATED, FINAL, PREPARED
from tests.signers.builders import vault_policy
from tests.signers.interruptions import withhold
from tests.signers.tampering import sync_until_round
from tests.signers.world import GROUP, VAULT, World
from wire.holders.manifest import Manifest
from wire.intents.intent import CONVERTED

pytestmark = pytest.mark.security

# The request builder creates new groups in VAULT, so that is the hostile vault.
HONEST, HOSTILE, HOSTILE_MAIN = "honest-vault", VAULT, "hostile-main"
REFUSAL = "group_in_other_vault"


@pytest.fixture
def world(make_world):
    world = make_world("a", "b", "x", "y")

    def show_one_vault(node_id, news):
        vault_id = world.mailbox.policy_statements[node_id].vault_id
        news["groups"] = [
            group
            for group in news["groups"]
            if Manifest.parse(group["manifest"].encode()).vault_id == vault_id
        ]

    world.mailbox.tamper_policies = show_one_vault
    return world


def open_honest_keygen(world: World):
    return world.open_request(manifest=world.manifest("ab", vault_id=HONEST))


def create_hostile_vault(world: World):
    world.run(world.open_request(manifest=world.manifest("axy", group_id=HOSTILE_MAIN)))


def honest_states(world: World):
    return [share.state for share in world.store("a").shares.of_vault(HONEST)]


def reported_code(world: World, request):
    return request.refusals.get(world.node_id("a"), ("", ""))[0]


def create_twin_group(world: World):
    """Create both vaults, then let x and y alone take a group with the honest group's id to epoch 2.

    Return the honest group, which the mailbox forgets because it has one entry for each group id.
    """
    create_hostile_vault(world)
    world.run(open_honest_keygen(world))
    honest = world.mailbox.groups.pop(GROUP)
    request = world.ask.share_to("xy", source=HOSTILE_MAIN, group_id=GROUP)
    world.approve(request, "x", "y")
    world.finish(request)
    world.run(world.ask.refresh())
    return honest


def test_r36_a_keygen_in_another_vault_does_not_abandon_a_prepared_share(world):
    honest, hostile = open_honest_keygen(world), world.open_request(manifest=world.manifest("axy"))
    world.approve(hostile, "a")
    world.approve(honest)
    withhold(world, 2, "a")
    sync_until_round(world, "a", 2)
    assert honest_states(world) == [PREPARED]
    world.approve(hostile, "x", "y")
    world.sync("a", "a")
    assert honest_states(world) == [PREPARED]
    assert reported_code(world, hostile) == REFUSAL
    world.mailbox.tamper = None
    world.finish(honest)
    assert honest_states(world) == [FINAL]


@pytest.mark.unproved
@pytest.mark.usefixtures("unsealed")
def test_r36_dealing_in_another_vault_does_not_close_a_session_with_an_activated_share(world):
    """Node a only deals in the hostile ceremony, so no share of that ceremony reveals the conflict."""
    create_hostile_vault(world)
    honest, hostile = open_honest_keygen(world), world.ask.share_to("xy", source=HOSTILE_MAIN, group_id=GROUP)
    world.approve(honest, "a", "b")
    world.sync("a")
    world.approve(hostile, "a", "x", "y")
    hostile.ceremonies.clear()
    world.mailbox.attempt(hostile, without=(world.node_id("y"),))
    # Node a gets only the rounds below these limits.
    rounds = {honest.ceremony.session_id: 1, hostile.ceremony.session_id: 3}

    def hold_back(node_id, answer):
        if node_id == world.node_id("a"):
            answer["messages"] = [
                each for each in answer["messages"] if each["round"] < rounds[each["session_id"]]
            ]
            answer["ended"], answer["certificates"], answer["closed"] = [], [], []

    world.mailbox.tamper = hold_back
    for ceremony, limit in ((honest.ceremony, 1), (honest.ceremony, 3), (hostile.ceremony, 4)):
        rounds[ceremony.session_id] = limit
        for _ in range(7):
            world.sync()
    assert honest_states(world) == [ACTIVATED]
    code = reported_code(world, hostile)
    world.mailbox.tamper = None
    world.finish(honest)
    assert honest_states(world) == [FINAL]
    assert code == REFUSAL


@pytest.mark.unproved
@pytest.mark.usefixtures("unsealed")
def test_r36_a_later_epoch_in_another_vault_does_not_supersede_a_share(world):
    honest = create_twin_group(world)
    world.nodes["a"].policy_sync.exchange(world.nodes["a"].transport, [HOSTILE])
    world.mailbox.groups[GROUP], world.ask.policy = honest, vault_policy(HONEST)
    world.run(world.ask.refresh())
    assert (HONEST, 2) in {(share.vault_id, share.epoch) for share in world.store("a").shares.active()}


@pytest.mark.unproved
@pytest.mark.usefixtures("unsealed")
def test_r36_a_node_does_not_join_a_group_with_the_same_id_in_another_vault(world):
    create_twin_group(world)
    request = world.ask.reshare("axy")
    world.sync("a", "a")
    assert reported_code(world, request) == REFUSAL
    assert world.store("a").anchors.groups(HOSTILE) == [HOSTILE_MAIN]


def test_r36_a_stored_certificate_blocks_reuse_of_its_group_id_in_another_vault(world):
    world.keygen("xy")
    node, certificate = world.nodes["a"], world.mailbox.groups[GROUP].certificate
    node.store.anchors.trust(certificate, HOSTILE, node.data_key, group_id=GROUP)
    # Verifying a chain stores its links without group ids, and must not move them to another vault.
    node.store.anchors.trust(certificate, HONEST, node.data_key)
    assert node.store.anchors.groups(HOSTILE) == [GROUP]
    request = open_honest_keygen(world)
    world.approve(request)
    world.sync("a", "a")
    assert reported_code(world, request) == REFUSAL


def test_r36_a_role_change_in_another_vault_does_not_keep_a_former_main_group_for_signing(world):
    anchors = world.store("a").anchors
    anchors.record_former_main(HOSTILE, GROUP, CONVERTED)
    assert anchors.was_kept_for_signing(HOSTILE, GROUP)
    assert not anchors.was_kept_for_signing(HONEST, GROUP)


@pytest.mark.unproved
@pytest.mark.usefixtures("unsealed")
def test_r36_a_certificate_that_an_older_node_filed_under_another_vault_does_not_block_its_group(keyed):
    node, certificate = keyed.nodes["a"], keyed.mailbox.groups[GROUP].certificate
    with pytest.raises(RefusalError, match="in another vault"):
        node.store.anchors.trust(certificate, "vault-2", node.data_key, group_id=GROUP)
    node.store.anchors.store_certificate(certificate, "vault-2", GROUP, node.data_key)
    keyed.run(keyed.ask.refresh())
    assert keyed.epochs()["a"] == 2


@pytest.mark.unproved
@pytest.mark.usefixtures("unsealed")
def test_r36_shares_that_an_older_node_stored_under_one_group_id_are_all_active(keyed):
    shares = keyed.store("a").shares
    shares.add(replace(shares.active()[0], vault_id="vault-2", epoch=3, session_id="00" * 32))
    assert {share.vault_id for share in shares.active()} == {VAULT, "vault-2"}
