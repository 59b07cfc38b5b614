"""Tests of share erasure: which shares are erased, when, and on whose signed statements (R26, R28)."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import pytest

from mpc.certificate import Certificate
from mpc.dealing import Dealing
from mpc.keyshare import KeyShare
from signers import key_import_export
from signers.private_key_formats import ParsedPrivateKey
from signers.store.tables.held_keys import open_share
from signers.store.tables.share_set_rules import ERASED, FINAL
from signers.store.tables.shares import ShareStore
from signers.store.tables.undelivered import STATEMENT
from signers.store.tables.waiting_keys import import_name
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import SUCCEEDED, Request
from tests.signers.interruptions import Killed, all_activated, old_set_is_whole, states
from tests.signers.tampering import Answers, sync_until_round
from tests.signers.world import GROUP, VAULT, World
from wire.ceremonies.ceremony_context import protocol_for, session_context
from wire.ceremonies.share_set_statement import ERASED as SAID_ERASED
from wire.intents.intent import IMPORT, RetiredSets
from wire.intents.key_import_export import Importer
from wire.intents.sign_batch import BatchItem, SignBatch

pytestmark = pytest.mark.usefixtures("without_backup_wait")

GRACE = 3_600_000


@pytest.mark.core
def test_r26_a_retired_share_is_kept_for_the_grace_that_the_policy_gives(world: World) -> None:
    policy = vault_policy(erase_grace=GRACE)
    world.ask.policy = policy
    request = world.open_request(policy=policy)
    world.run(request)
    world.run(world.ask.refresh())
    world.sync()
    assert old_set_is_whole(world)
    retired = world.store("a").shares.of_group(GROUP)[0]
    assert retired.erase_at > world.store("a").now()
    # Retired already: the node does not show it as a key of its own (R3).
    assert [each.epoch for each in world.store("a").shares.active()] == [2]
    assert len(world.nodes["a"].keys()) == 1
    world.store("a").database.execute("UPDATE share_sets SET erase_at = erase_at - ?", (GRACE,))
    world.sync("a")
    assert states(world, "a", epoch=1) == [ERASED]
    assert states(world, "b", epoch=1) == [FINAL]


def test_r26_the_coordinator_cannot_cause_an_erasure_by_reporting_success(keyed: World) -> None:
    """Everybody activated the new set; the coordinator says that all is over and hides the last messages."""
    request = all_activated(keyed)
    session_id = request.ceremony.session_id

    def lie(node_id: str, answer: Answers) -> None:
        answer["messages"] = []
        answer["closed"] = [{"digest": request.digest, "state": "Succeeded"}]
        answer["ended"] = [
            {"session_id": session_id, "state": "succeeded", "reason": "", "certificate": None}
        ]

    keyed.mailbox.tamper = lie
    for _ in range(3):
        keyed.sync()
    assert old_set_is_whole(keyed)
    assert all(record.erase_at == 0 for name in "abc" for record in keyed.store(name).shares.all())


def test_r26_the_certificate_of_another_vault_erases_nothing(world: World, make_world: Any) -> None:
    elsewhere = make_world("a", "b", "c")
    elsewhere.keygen()
    foreign = elsewhere.run(elsewhere.ask.refresh()).ceremony.certificate
    world.keygen()
    assert not world.nodes["a"].runner.lifecycle.handle_certificates([foreign])
    world.sync()
    assert states(world, "a", epoch=1) == [FINAL]


def test_r28_a_removed_node_erases_its_share_and_submits_a_statement(make_world: Any) -> None:
    world: World = make_world("a", "b", "c")
    world.keygen()
    request = world.ask.reshare(["a", "b"])
    world.approve(request, "a", "b", "c")
    world.finish(request)
    if request.intent.history:
        # Only the entry retires the share of a node that took no part.
        world.announce("c")
        world.sync("c")
    world.sync()
    assert request.state == SUCCEEDED
    assert states(world, "c", epoch=1) == [ERASED]
    assert world.node_id("c") in [each.node_id for each in world.mailbox.statements]
    assert world.nodes["c"].keys() == []


def test_r28_a_removed_node_that_never_saw_the_request_keeps_its_share(make_world: Any) -> None:
    """It knows from the chain that it was left out, but not what was approved to be retired."""
    world: World = make_world("a", "b", "c")
    world.keygen()

    def hide(node_id: str, answer: Answers) -> None:
        if node_id == world.node_id("c"):
            answer["requests"] = []

    world.mailbox.tamper = hide
    # It knows another vault as well, and asks of that one first.
    anchor = world.nodes["a"].anchor(VAULT)
    others = tuple(replace(key, chain_code=bytes(32)) for key in anchor.root_keys)
    elsewhere = replace(anchor, vault_id="0", root_keys=others)
    world.nodes["c"].pin_anchor(elsewhere, checked_how="telephone", pinned_by="tester")
    request = world.ask.reshare(["a", "b"], eligible=(world.node_id("a"), world.node_id("b")))
    world.approve(request, "a", "b")
    world.finish(request)
    world.sync("c")
    assert request.state == SUCCEEDED
    assert "left_out" in [entry.code for entry in world.store("c").log_entries()]
    assert states(world, "c", epoch=1) == [FINAL]


def test_r26_the_certificate_of_a_request_that_the_node_refused_erases_nothing(make_world: Any) -> None:
    """Two signing holders make a set of their own, in a request that says that it retires the Main group."""
    world: World = make_world("a", "b", "c", "x", "y")
    world.keygen(["a", "b", "c"])
    signing_id = world.group_id(["x", "y"])
    world.run(world.ask.share_to(["x", "y"]))
    main = world.mailbox.groups[GROUP].certificate
    request = world.ask.refresh(signing_id, retires=(RetiredSets(GROUP, 1, main.hash()),))
    world.sync()
    # The Main holders know its text and refuse it; x and y run patched nodes that do not.
    store = world.store("a")
    for name in "abc":
        world.nodes[name].decisions.handle_presented(world.mailbox.shown(request), world.nodes[name].policy())
    record = store.requests.get(request.digest)
    assert record is not None
    assert record.code == "bad_retires"
    certificate = run_without_checks(world, request)
    assert not world.nodes["a"].runner.lifecycle.handle_certificates([certificate.encode()])
    world.sync("a")
    assert store.anchors.certificate(certificate.hash(), world.nodes["a"].data_key) is not None
    assert states(world, "a", epoch=1) == [FINAL]


def test_r26_another_groups_certificate_with_an_accepted_requests_digest_erases_nothing(
    make_world: Any,
) -> None:
    """Two signing holders refresh their own shares under the digest of a Refresh that Main accepted."""
    world: World = make_world("a", "b", "c", "x", "y")
    world.keygen(["a", "b", "c"])
    signing_id = world.group_id(["x", "y"])
    world.run(world.ask.share_to(["x", "y"]))
    accepted = world.ask.refresh()
    world.sync()
    assert [each.group_id for each in accepted.intent.retires] == [GROUP]
    own = world.ask.refresh(signing_id)
    certificate = run_without_checks(world, own, digest=accepted.intent.digest())
    assert not world.nodes["a"].runner.lifecycle.handle_certificates([certificate.encode()])
    world.sync("a")
    assert world.store("a").anchors.certificate(certificate.hash(), world.nodes["a"].data_key) is not None
    assert states(world, "a", epoch=1) == [FINAL]


def run_without_checks(world: World, request: Request, **changes: Any) -> Certificate:
    """The ceremony as its participants can run it with software of their own; changes: of its context."""
    source = world.mailbox.groups[request.manifest.group_id].certificate.statement
    dealers = request.intent.eligible[:2]
    context = session_context(request.intent, request.manifest, request.source_manifest, 1, dealers)
    context = replace(context, **changes)
    machines, bodies = {}, {}
    for index, name in enumerate("xy", start=1):
        node = world.nodes[name]
        share = open_share(node.store.shares.active()[0], node.identity.node_id, node.data_key)
        machine, step = Dealing.start(context, index, node.identity.sign, source=source, share=share)
        machines[index], bodies[index] = machine, step.outgoing[0].body
    while True:
        steps = {
            index: machine.receive({other: body for other, body in bodies.items() if other != index})
            for index, machine in machines.items()
        }
        if steps[1].certificate is not None:
            return steps[1].certificate
        bodies = {index: step.outgoing[0].body for index, step in steps.items()}


def test_a_removed_node_that_missed_three_changes_logs_that_it_needs_a_recovery(make_world: Any) -> None:
    world: World = make_world("a", "b", "c")
    world.keygen()
    world.names.remove("c")
    eligible = (world.node_id("a"), world.node_id("b"))
    world.run(world.ask.reshare(["a", "b"], eligible=eligible))
    for _ in range(2):
        world.run(world.ask.refresh())
    world.sync("c")
    log = world.store("c").log_entries()
    assert [entry.code for entry in log].count("left_out") >= 1
    assert "a recovery or a holder change" in log[-1].message
    # Its old share still opens, and nobody takes it: whoever deals is proved by the chain.
    assert [each.epoch for each in world.store("c").shares.active()] == [1]
    world.sync("c")
    assert len(world.store("c").log_entries()) == len(log)


class KilledWhileErasing:
    """A node's real database that dies in the middle of an erasure, before it commits."""

    def __init__(self, database: Any) -> None:
        self._database = database
        self.happened = False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._database, name)

    @contextmanager
    def exclusive_transaction(self) -> Iterator[None]:
        with self._database.exclusive_transaction():
            before = self._database.rows("SELECT COUNT(*) FROM share_sets WHERE state = 'erased'")
            yield
            if self._database.rows("SELECT COUNT(*) FROM share_sets WHERE state = 'erased'") != before:
                self.happened = True
                raise Killed


def test_r28_a_crash_while_erasing_loses_neither_share_nor_statement(keyed: World) -> None:
    request = keyed.ask.refresh()
    keyed.approve(request)
    killer = KilledWhileErasing(keyed.store("a").database)
    keyed.store("a").database = killer
    with pytest.raises(Killed):
        keyed.finish(request)
    assert killer.happened
    keyed.restart("a")
    assert states(keyed, "a", epoch=1) == [FINAL]
    assert keyed.store("a").unsent.of_kind(STATEMENT) == []
    keyed.finish(request)
    keyed.sync()
    assert states(keyed, "a", epoch=1) == [ERASED]
    said = [(each.node_id, each.state) for each in keyed.mailbox.statements]
    assert said.count((keyed.node_id("a"), SAID_ERASED)) == 1


def test_r28_a_statement_that_did_not_arrive_is_sent_again(keyed: World) -> None:
    request = keyed.ask.refresh()
    keyed.approve(request)

    def lose(node_id: str, answer: Answers) -> None:
        for position in range(3):
            answer["errors"].append({"item": f"statements[{position}]", "code": "busy", "message": ""})

    keyed.mailbox.tamper = lose
    keyed.finish(request)
    keyed.sync()
    keyed.restart("a")
    keyed.mailbox.statements.clear()
    keyed.mailbox.tamper = None
    keyed.sync("a")
    assert [each.node_id for each in keyed.mailbox.statements] == [keyed.node_id("a")]
    keyed.mailbox.statements.clear()
    keyed.sync("a")
    assert keyed.mailbox.statements == []


def bytes_on_disk(world: World, name: str) -> bytes:
    return b"".join(path.read_bytes() for path in world.state(name).iterdir() if path.is_file())


def test_r26_an_erased_share_is_nowhere_in_the_nodes_files(keyed: World) -> None:
    (record,) = keyed.store("a").shares.active()
    secrets = record.sealed, keyed.store("a").shares.pairs(record.session_id)
    stored = bytes_on_disk(keyed, "a")
    assert all(sealed[at : at + 32] in stored for sealed in secrets for at in (256, 512))
    keyed.run(keyed.ask.refresh())
    keyed.sync()
    assert states(keyed, "a", epoch=1) == [ERASED]
    # No part of the ciphertext is left either; before it are ids, which other rows have too.
    files = bytes_on_disk(keyed, "a")
    for sealed in secrets:
        assert [at for at in range(256, len(sealed) - 32, 16) if sealed[at : at + 32] in files] == []


@pytest.mark.paired
def test_r28_an_erased_share_is_nowhere_in_the_nodes_memory(world: World) -> None:
    """Whoever breaks into the running node afterwards finds none: it had signed with the share before."""
    policy = vault_policy(erase_grace=0)
    world.ask.policy = policy
    world.run(world.open_request(policy=policy))
    (record,) = world.store("a").shares.of_group(GROUP)
    request = world.ask.sign(SignBatch("ecdsa", "sha256", (BatchItem(b"pay 1"),)))
    world.approve(request, "a", "b")
    while request.state != SUCCEEDED:
        world.sync()
    made_in = bytes.fromhex(record.session_id)

    def in_memory() -> list[KeyShare]:
        gc.collect()
        held = (each for each in gc.get_objects() if type(each) is KeyShare and each.index == 1)
        return [each for each in held if each.statement.context.session_id() == made_in]

    assert in_memory()
    world.run(world.ask.refresh())
    world.sync()
    assert states(world, "a", epoch=1) == [ERASED]
    assert not in_memory()


@pytest.mark.core
def test_r26_an_imported_private_key_is_erased_once_its_shares_exist(world: World) -> None:
    """Until then it is the only copy that the vault could be made from."""
    node = world.nodes["a"]
    brought = [ParsedPrivateKey("secp256k1", "", b"\x05" * 32), ParsedPrivateKey("ed25519", "", b"\x06" * 32)]
    keys = key_import_export.load_keys_for_import(node, VAULT, brought)
    others = key_import_export.load_keys_for_import(node, "vault-2", brought)
    request = world.open_request(importer=Importer(node.identity.node_id), expected=keys)
    request.intent = replace(request.intent, type=IMPORT, protocol=protocol_for(IMPORT))
    world.approve(request)
    sync_until_round(world, "a", 3)
    waiting = node.store.private_keys.get(import_name(VAULT, keys))
    assert waiting is not None
    assert waiting.sealed in bytes_on_disk(world, "a")
    world.finish(request)
    assert [each.name for each in node.store.private_keys.all()] == [import_name("vault-2", others)]
    assert waiting.sealed[-32:] not in bytes_on_disk(world, "a")
    places = [
        f"Vault {VAULT} already has this key.",
        "This key is already loaded for an import into vault vault-2.",
    ]
    assert [key_import_export.find_key_uses(node, each) for each in brought] == [places, places]


def test_r16_erase_is_the_only_share_store_method_that_deletes_a_share() -> None:
    """`ShareStore` has one method that wipes a share, and rows of sets are never deleted."""
    names = [name for name in vars(ShareStore) if "erase" in name or "delete" in name or "remove" in name]
    # The pairwise ECDSA secrets are no share, and a Refresh creates new ones.
    assert names == ["delete_pairs", "erase"]
