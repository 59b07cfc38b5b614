"""A rule with `not_frozen_by` stops by itself when the coordinator withholds a freeze (R13)."""

import time
from dataclasses import replace
from unittest.mock import Mock

import pytest

from signers.checks.rules.local_policy import LocalPolicy
from signers.coordinator.transport import TransportError
from signers.errors import NodeError
from signers.store.tables.shares import Quarantine
from signers.workflow.history import not_frozen_exchange
from signers.workflow.requests.approval_view import load_approval_view
from tests.signers.backup_files import back_up, restore_from
from tests.signers.holder_actions import freeze, relay_not_frozen, write_policies
from tests.signers.node_records import description_after_sync, stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.world import GROUP, VAULT, now_ms
from wire.holders.holder_card import node_id
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.votes.not_frozen import NotFrozen

RULES = """version = 7
passkey_alone = ["Sign"]
[[rule]]
types = ["Sign", "Refresh"]
vaults = ["*"]
requesters = ["*"]
texts_only = true
action = "auto"
"""
OTHER_VAULT = VAULT[:-1] + "f"
SOME_NODE = node_id(bytes(32), bytes(32))


class Watched:
    """A vault on a stopped clock, in which node a needs the statements of node c."""

    def __init__(self, world, monkeypatch):
        self.world, self.now = world, now_ms()
        monkeypatch.setattr(time, "time_ns", lambda: self.now * 1_000_000)
        write_policies(world, RULES)
        self.name("c")

    def name(self, names, more=""):
        write_policies(self.world, f"{RULES}not_frozen_by = {[*map(self.world.node_id, names)]}\n{more}", "a")

    def relay(self, name, messages=()):
        return relay_not_frozen(self.world, name, messages)

    def renew(self):
        self.relay("a", self.relay("c", self.relay("a")))

    def ask(self):
        return self.world.ask.sign(SignBatch("ed25519", "none", (BatchItem(b"Invoice 17"),)))

    def action(self, request=None):
        request = request or self.ask()
        self.world.sync("a")
        return self.world.nodes["a"].check(stored_record(self.world, request)).verdict.action

    def signs(self, request):
        self.world.sync(*"ab" * 6)
        return request.state == "succeeded"


@pytest.fixture
def vault(keyed, monkeypatch):
    return Watched(keyed, monkeypatch)


@pytest.mark.core
@pytest.mark.parametrize(("entry", "seconds"), [("", 300), ("not_frozen_within = 120", 120)])
def test_r13_a_withheld_freeze_stops_the_rule_when_the_last_statement_expires(vault, entry, seconds):
    vault.name("c", entry)
    vault.renew()
    freeze(vault.world, "c")
    vault.world.restart("a")
    for step, action in ((seconds * 1000 - 1, "auto"), (1, "node")):
        vault.now += step
        vault.renew()
        assert vault.action() == action


def test_the_holder_is_told_why_and_can_approve_on_the_node(vault, monkeypatch):
    world, request = vault.world, vault.ask()
    (notification,) = NotificationInbox(world, monkeypatch).news()
    page = load_approval_view(world.store("a"), stored_record(world, request)).summary.warnings[0].text
    for text in (notification, page, description_after_sync(world, request)):
        assert 'POSSIBLY FROZEN: your rule needs a recent "not frozen" statement from the node of c.' in text
    assert "because a holder in `not_frozen_by`" in notification
    assert f"asks you unless {world.node_id('c')}" in world.command("a", "policy").output
    world.approve(request, "a")
    assert vault.signs(request)


def test_a_waiting_request_is_signed_when_the_statement_arrives(vault):
    request = vault.ask()
    assert not vault.signs(request)
    vault.renew()
    assert vault.signs(request)


def test_every_named_node_counts_except_the_own_node_and_only_for_signing(vault):
    vault.renew()
    for names, action in (("a", "auto"), ("ac", "auto"), ("bc", "node")):
        vault.name(names)
        assert vault.action() == action
    assert [each.holder for each in vault.relay("a")] == [vault.world.node_id("b")]
    assert vault.action(vault.world.ask.refresh()) == "auto"


@pytest.mark.core
@pytest.mark.parametrize("has_started", [False, True])
def test_the_statement_is_checked_again_before_the_signature_share_leaves(vault, has_started):
    vault.renew()
    request = vault.ask()
    vault.world.sync(*"aabb", *"a" * has_started)
    assert vault.world.nodes["a"].signing.session_count == has_started
    vault.now += 300_000
    assert not vault.signs(request)


@pytest.mark.core
def test_a_delayed_or_replayed_statement_gains_no_time(vault):
    answers = vault.relay("c", vault.relay("a"))
    vault.now += 19_000
    vault.relay("a", answers)
    assert vault.action() == "auto"
    vault.now += 281_000
    for _ in range(2):
        vault.relay("a", answers)
        assert vault.action() == "node"
        vault.world.restart("a")


def test_only_the_named_node_s_answer_to_the_question_counts(vault):
    (question,) = vault.relay("a")
    (genuine,) = vault.relay("c", [question])
    (by_b,) = vault.relay("b", [replace(question, holder=vault.world.node_id("b"))])
    sign_b, sign_c = (vault.world.nodes[name].identity.sign for name in "bc")
    elsewhere = replace(genuine, vault_id=OTHER_VAULT).signed_by(sign_c)
    earlier = replace(genuine, nonce=bytes(32)).signed_by(sign_c)
    forgeries = [question, by_b, elsewhere, earlier, genuine.signed_by(sign_b)]
    forgeries += [replace(genuine, keys=by_b.keys).signed_by(sign_b)]
    forgeries += [replace(genuine, signature=each.signature) for each in (elsewhere, earlier)]
    vault.relay("a", forgeries)
    assert vault.action() == "node"
    vault.relay("a", [genuine])
    assert vault.action() == "auto"


def test_a_statement_from_a_time_when_the_clock_was_ahead_never_counts(vault):
    vault.action(request := vault.ask())
    vault.now += 3_600_000
    vault.renew()
    vault.now -= 3_600_000
    vault.world.store("a").reset_clock()
    assert not vault.world.nodes["a"].check(stored_record(vault.world, request)).automatic
    vault.now += 3_600_000
    assert vault.action() == "node"
    vault.world.store("a").freezes.set_not_frozen_at(VAULT, vault.world.node_id("c"), vault.now + 1)
    assert vault.action() == "node"


def learn_of_freeze(world):
    freeze(world, "b")
    world.nodes["c"].updates.accept_freeze(world.store("b").freezes.active(VAULT)[0])


SILENCED = {
    "another holder's freeze": learn_of_freeze,
    "restored": lambda world: restore_from(world, "c", back_up(world, "c")),
    "revoked": lambda world: world.store("c").anchors.revoke(VAULT, world.node_id("c")),
    "retired": lambda world: world.store("c").anchors.retire_group(VAULT, GROUP),
    "quarantined": lambda world: world.store("c").shares.set_quarantine(
        Quarantine(VAULT, "main", 2, "rolled_back", "create a Refresh request", now_ms())
    ),
}


@pytest.mark.parametrize("reason", SILENCED)
def test_a_node_that_knows_could_forget_or_cannot_make_a_freeze_is_silent(vault, reason):
    questions = vault.relay("a")
    assert vault.relay("c", questions)
    SILENCED[reason](vault.world)
    assert vault.relay("c", questions) == []


def test_a_service_signer_is_silent_and_nobody_answers_for_an_unknown_vault(make_world):
    world = make_world(*"abs", kinds={"s": "service"})
    world.keygen()
    for name, vault_id, answers in (("b", VAULT, 1), ("b", OTHER_VAULT, 0), ("s", VAULT, 0)):
        question = NotFrozen(vault_id, world.node_id("a"), world.node_id(name), bytes(32))
        assert len(relay_not_frozen(world, name, [question])) == answers


@pytest.mark.parametrize("event", ["revoked", "unpinned", "restored"])
def test_a_stored_statement_ends_with_the_trust_in_its_node_or_with_a_restore(vault, event):
    vault.renew()
    world, named = vault.world, vault.world.node_id("c")
    if event == "restored":
        restore_from(world, "a", back_up(world)).resume_rules()
    elif event == "revoked":
        world.store("a").anchors.revoke(VAULT, named)
    else:
        world.store("a").pins.remove(named)
    assert vault.action() == "node"


def test_a_node_asks_after_a_third_of_the_time_and_repeats_unanswered_questions(vault):
    vault.renew()
    for step, questions in ((99_999, 0), (1, 1), (19_999, 0), (1, 1)):
        vault.now += step
        assert len(vault.relay("a")) == questions


def test_a_node_asks_only_about_the_vaults_of_its_rule_and_never_asks_itself(vault):
    own, other = map(vault.world.node_id, "ac")
    rules = RULES.replace('vaults = ["*"]', f'vaults = ["{OTHER_VAULT}"]')
    write_policies(vault.world, f"{rules}not_frozen_by = {[own, other]}", "a")
    assert [(each.vault_id, each.holder) for each in vault.relay("a")] == [(OTHER_VAULT, other)]


def test_many_questions_take_several_calls_but_never_endless_ones(vault, monkeypatch):
    monkeypatch.setattr(not_frozen_exchange, "MAX_MESSAGES", 1)
    vault.name("bc")
    first, _ = vault.relay("a")
    node, transport = vault.world.nodes["a"], Mock(not_frozen=Mock(return_value=[first]))
    assert not node.not_frozen.exchange(transport, node.policy(), has_waiting=True)
    assert transport.not_frozen.call_count == 16


def test_the_rule_asks_if_the_coordinator_refuses_the_question(vault):
    missing = TransportError("refused_by_coordinator", "not found", 404)
    vault.world.nodes["a"].transport.not_frozen = endpoint = Mock(side_effect=missing)
    assert (vault.action(), vault.action(), endpoint.call_count) == ("node", "node", 1)


@pytest.mark.parametrize(
    "entries",
    [
        'types = ["Sign"]\nnot_frozen_by = []',
        'types = ["Sign"]\nnot_frozen_by = ["*"]',
        f'types = ["Sign"]\nnot_frozen_by = ["{SOME_NODE}", "{SOME_NODE[:20]}"]',
        'types = ["Sign"]\nnot_frozen_within = 300',
        f'types = ["Sign"]\nnot_frozen_by = ["{SOME_NODE}"]\nnot_frozen_within = 119',
        f'types = ["Refresh"]\nnot_frozen_by = ["{SOME_NODE}"]',
    ],
)
def test_entries_that_would_not_work_are_errors(entries):
    with pytest.raises(NodeError, match=r"rule\[0\].not_frozen_"):
        LocalPolicy.from_toml(f'version = 7\n[[rule]]\nvaults = ["*"]\naction = "ask"\n{entries}', "rules")


def test_a_request_has_no_freeze_warning_if_no_statement_is_missing(vault):
    write_policies(vault.world, RULES.replace('"auto"', '"ask"'), "a")
    request = vault.ask()
    assert vault.action(request) == "ask"
    assert "POSSIBLY FROZEN" not in description_after_sync(vault.world, request)
