"""Tests of the API's second store, and of the rules that follow a key, with nodes in this process."""

import shutil
from contextlib import suppress
from uuid import uuid4

import pytest

from mpc.dealing_messages import ROUND_ACTIVATED, ROUND_PREPARED
from mpc.errors import BannedParticipant
from signers.backups import second_store
from signers.backups.second_store import API_KEY, StoreDown
from signers.coordinator.transport import TransportError
from signers.errors import NodeError
from signers.rooms.key_store import BOUND, READY, RoomKeyStore
from signers.store.engine import encryption
from signers.vertex_api.settings import RIGHTS
from tests.services.databases import temporary_database
from tests.signers.rooms.relays import LyingRelay, running_relay
from tests.signers.vertex_api.direct_nodes import DirectClient, DirectNode
from tests.signers.vertex_api.nodes import (
    ApiRefusal,
    Party,
    key_gen,
    refresh,
    reshare,
    room,
    run_concurrently,
    sign,
)

pytestmark = pytest.mark.security
NO_ROOM = str(uuid4())


@pytest.fixture(scope="module")
def relay(tmp_path_factory):
    with running_relay(tmp_path_factory.mktemp("relay")) as running:
        yield running


@pytest.fixture
def nodes(tmp_path, relay, monkeypatch):
    # A busy machine must not look like a hanging store.
    monkeypatch.setattr(second_store, "_WAIT_S", 60)
    return [DirectNode(tmp_path / name, relay) for name in ("a", "b")]


@pytest.fixture
def node(nodes):
    return nodes[0]


@pytest.fixture
def parties(nodes):
    return key_gen([each.user for each in nodes], "ed25519")


def refusal(act, *arguments, **options):
    with pytest.raises(ApiRefusal) as refused:
        act(*arguments, **options)
    return f"{refused.value.err_type} {refused.value.err_msg}"


def delete(party):
    return party.client.delete(f"/{party.scheme}/delete-key-share/{party.key_id}")


def forget_store(node):
    """Make the node one that has never had a second store."""
    node.service.database.execute("DELETE FROM settings WHERE name LIKE 'api_access%'")
    shutil.rmtree(node.second)
    node.start(second_store="")


@pytest.mark.parametrize("fault", ["none", "same file system", "down"])
def test_a_key_that_needs_all_its_parties_needs_an_independent_store(nodes, node, fault):
    node.user = node.new_user(rights=list(RIGHTS))
    old = key_gen([each.user for each in nodes], "ed25519")
    if fault == "none":
        forget_store(node)
    elif fault == "down":
        node.second.rename(node.second.with_name("away"))
    else:
        node.start(second_store_is_replicated=False)
    new, body = Party(node.user, "ed25519"), {"keygen_ids": [old[1].keygen_id], "room_uuid": NO_ROOM}
    for party, path, more in (
        (new, "keygen", {"threshold": 2}),
        (new, "import/key-importer", {"threshold": 2, "private_key": "01" * 31 + "00"}),
        (new, "import/import-key-share-recipient", {"threshold": 2}),
        (new, "reshare/new-party", {"old_threshold": 2, "new_threshold": 2}),
        (old[0], "reshare/existing-party", {"new_threshold": 2}),
    ):
        assert refusal(party.post, path, **body, **more).startswith(
            "executor_result second_store_down: A key"
        )
    assert sign(old)
    if fault != "down":
        assert sign(refresh(old))
        assert sign(key_gen([node.user, nodes[1].user, nodes[1].user], "ed25519")[:2])


def test_a_store_on_a_demo_nodes_own_file_system_counts(nodes, node):
    (node.node.folder / "policy.toml").write_text("version = 1\ndemo = true\n")
    node.start(second_store_is_replicated=False)
    assert sign(key_gen([each.user for each in nodes], "ed25519"))


def test_existing_keys_get_their_copies_when_a_store_is_set_up(nodes, node, parties):
    forget_store(node)
    renewed, rule = refresh(parties), node.limit(parties[0])
    node.lose_store()
    node.lose_disk()
    assert node.rules_of(renewed[0]) == {rule}
    assert sign(renewed, derivation_path=[7])


def test_the_store_has_the_share_before_the_node_signs_prepared_or_activated(nodes, node, relay):
    stages = {}

    def watch(call):
        if call.envelopes:
            stages.setdefault(call.round, list(node.service.second.revisions("api").values()))
        return call

    node.service._relays[relay.url] = watched = LyingRelay(relay, take=watch)
    watched.create_room = relay.create_room
    key_gen([each.user for each in nodes], "ed25519")
    assert [stages[ROUND_PREPARED - 1], stages[ROUND_PREPARED], stages[ROUND_ACTIVATED]] == [[], [1], [2]]


def test_a_disk_that_is_lost_after_activated_loses_no_key(nodes, node, relay):
    def cut_off(call, news):
        if call.round == ROUND_ACTIVATED:
            raise TransportError("cut_off", "the message arrived, but its answer did not", status=400)
        return news

    parties = [Party(each.user, "ed25519") for each in nodes]
    body = {"keygen_ids": [x.keygen_id for x in parties], "threshold": 2, "room_uuid": room(parties[0], 2)}
    node.service._relays[relay.url] = LyingRelay(relay, twist=cut_off)

    def generate(party):
        with suppress(ApiRefusal):
            party.post("keygen", **body)

    run_concurrently(parties, generate)
    assert nodes[1].service.keys.get(parties[1].key_id).state == READY
    node.lose_disk()
    assert node.service.keys.get(parties[0].key_id).state == BOUND
    node.service.ceremonies.resume_all(node.service.relay_client)
    assert sign(parties)


@pytest.mark.parametrize("fault", ["lose_disk", "put_back_disk", "put_back_store", "lose_store"])
def test_no_fault_revives_a_deleted_share_a_revoked_api_key_or_a_weaker_policy(nodes, node, parties, fault):
    revoked = DirectClient(
        node, node.admin.post("/admin/generate-api-key", user_id=node.user.user_id)["api_key"]
    )
    old_admin = DirectClient(node, node.admin.api_key)
    node.take_images()
    renewed = refresh(parties)
    delete(parties[0])
    rules = {node.limit(renewed[0])}
    node.admin.delete("/admin/revoke-api-key", user_id=node.user.user_id, api_key=revoked.api_key)
    node.admin.api_key = node.node.run_command("api", "admin-key").split()[-1]
    later = key_gen([node.new_user(), nodes[1].user], "ed25519")
    default_rules = {node.limit(later[0].client)}
    # The second fault shows that the first one was repaired.
    for each in (fault, "lose_disk"):
        getattr(node, each)()
        assert refusal(parties[0].post, "derive-pubkey").startswith("key_id_not_exists")
        assert refusal(revoked.get, "/ed25519/keys").startswith("access_denied")
        assert refusal(old_admin.get, "/admin/list-all-system-keys").startswith("access_denied")
        assert (node.rules_of(renewed[0]), node.rules_of(later[0])) == (rules, default_rules)
        assert sign(renewed, derivation_path=[7])
        assert sign(later, derivation_path=[7])
        assert node.service.second.read(API_KEY + parties[0].key_id)[1] == b"deleted"
        assert len(node.files_of(parties[0])) == 1


@pytest.mark.parametrize("is_removed", [False, True])
def test_while_the_store_is_down_keys_sign_and_only_a_revocation_changes(node, parties, is_removed):
    spare = node.new_user()
    backup = parties[0].post("backup/export-key-share")
    away = node.second.rename(node.second.with_name("away"))
    node.start(**{"second_store": ""} if is_removed else {})
    assert sign(parties)
    for act in (
        lambda: refresh(parties),
        lambda: delete(parties[0]),
        lambda: node.limit(parties[0]),
        lambda: node.user.post("/ed25519/backup/import-key-share", **backup),
    ):
        assert refusal(act).startswith("executor_result second_store_down")
    assert node.admin.get("/admin/policies/list-all-rules") == {"rules": []}
    assert len(node.user.get("/ed25519/keys")["keys"]) == 1
    node.admin.delete("/admin/revoke-api-key", user_id=spare.user_id, api_key=spare.api_key)
    away.rename(node.second)
    # A write that had timed out arrives after the revocation.
    revision, contents = _second_of(node).read("api_access")
    _second_of(node).write("api_access", revision + 1, contents)
    node.start()
    assert refusal(spare.get, "/ed25519/keys").startswith("access_denied")
    assert sign(refresh(parties))


def _second_of(node):
    return second_store.SecondStore(node.service.identity, lambda: node.second)


def test_a_deletion_that_a_crash_interrupts_is_finished(node, parties, monkeypatch):
    def crash(*_):
        raise NodeError("storage_failed", "the node has stopped")

    with monkeypatch.context() as patch:
        patch.setattr(RoomKeyStore, "delete", crash)
        assert refusal(delete, parties[0]).startswith("internal_problem")
    node.start()
    assert node.user.get("/ed25519/keys") == {"keys": []}


def test_changes_by_an_earlier_release_reach_the_store(node, parties):
    renewed = refresh(parties)
    node.limit(renewed[0])
    # A node of 0.7.0 writes only to its disk.
    node.service.database.execute("DELETE FROM local_keys WHERE key_id = ?", (parties[0].key_id,))
    node.service.database.execute("DELETE FROM api_key_policies")
    node.start()
    node.lose_disk()
    assert [key["key_id"] for key in node.user.get("/ed25519/keys")["keys"]] == [renewed[0].key_id]
    assert sign(renewed)


def test_a_disk_that_is_put_back_cannot_overwrite_a_newer_share(nodes, node):
    parties = [Party(each.user, "ed25519") for each in nodes]
    node.take_images()

    def generate(group):
        body = {"keygen_ids": [x.keygen_id for x in group], "threshold": 2, "room_uuid": room(group[0], 2)}
        run_concurrently(group, lambda party: party.post("keygen", **body))

    generate(parties)
    away = node.second.rename(node.second.with_name("away"))
    node.put_back_disk()
    away.rename(node.second)
    assert "second_store_down" in refusal(generate, [parties[0], Party(nodes[1].user, "ed25519")])
    node.sweep()
    assert sign(parties)


def test_a_damaged_file_is_rewritten_and_never_deletes_a_share(node, parties):
    (file,) = node.files_of(parties[0])
    file.rename(file.with_suffix(".5"))
    next(node.second.glob("api_access.*")).write_bytes(b"damaged")
    node.sweep()
    node.lose_disk()
    assert sign(parties)
    node.files_of(parties[0])[0].write_bytes(b"damaged")
    with pytest.raises(Exception, match="backup_damaged"):
        node.lose_disk()
    assert node.files_of(parties[0])


def test_a_disk_that_is_behind_does_not_replace_damaged_policies(node, parties):
    node.take_images()
    node.limit(parties[0])
    next(node.second.glob("api_access.*")).write_bytes(b"damaged")
    node.put_back_disk()
    with pytest.raises(StoreDown):
        node.service.access.sync()


def test_a_node_from_an_ordinary_backup_keeps_what_it_made_before_it_got_its_store_back(nodes, node, parties):
    backup, folder = str(node.second.with_name("node.backup")), node.node.folder
    node.node.run_command("backup", "make", backup, *node.password)
    renewed, share_backup = refresh(parties), parties[0].post("backup/export-key-share")
    delete(parties[0])
    settings = (folder / "api.toml").read_text()
    node.kill()
    shutil.rmtree(folder)
    node.node.run_command("restore", backup, *node.password)
    node.admin.api_key = node.node.run_command("api", "admin-key").split()[-1]
    (folder / "api.toml").write_text(settings)
    node.start(second_store="")
    node.renew_api_keys()
    between = key_gen([node.new_user(), nodes[1].user, nodes[1].user], "ed25519")
    rules = {node.limit(between[0])}
    node.start()
    assert refusal(parties[0].post, "derive-pubkey").startswith("key_id_not_exists")
    assert node.rules_of(between[0]) == rules
    assert sign(between, derivation_path=[7])
    assert sign(renewed)
    restored = node.user.post("/ed25519/backup/import-key-share", **share_backup)["key_id"]
    node.lose_disk()
    assert sign([parties[0].with_key(restored), parties[1]])


def test_a_restored_node_keeps_users_rules_and_policies_whose_names_the_store_has_too(nodes, node):
    def limited_user(path):
        user, rule = node.new_user(name="payments"), {"type": "Path", "paths": [path]}
        rule_id = node.admin.post("/admin/policies/add-built-in-rule", name="paths", rule=rule)["rule_id"]
        policy = node.admin.post("/admin/policies/create-policy", name="paths", rules=[rule_id])
        node.admin.post("/admin/policies/attach-policy-to-user", user_id=user.user_id, **policy)
        return key_gen([user, nodes[1].user, nodes[1].user], "ed25519")[0], {rule_id}

    backup, folder = str(node.second.with_name("node.backup")), node.node.folder
    node.node.run_command("backup", "make", backup, *node.password)
    earlier, settings = limited_user("m/7"), (folder / "api.toml").read_text()
    node.kill()
    shutil.rmtree(folder)
    node.node.run_command("restore", backup, *node.password)
    node.admin.api_key = node.node.run_command("api", "admin-key").split()[-1]
    (folder / "api.toml").write_text(settings)
    node.start(second_store="")
    later = limited_user("m/8")
    node.start()
    for party, rules in (earlier, later):
        assert node.rules_of(party) == rules


@pytest.mark.parametrize("fault", ["put_back_disk", "put_back_store"])
def test_r31_a_store_that_is_put_back_lifts_no_ban(nodes, node, fault, monkeypatch):
    parties = key_gen([each.user for each in nodes], "ecdsa")
    node.take_images()
    receive = node.service.keys.bans.receive

    class CheatedMachine:
        def __init__(self, peer):
            self.peer = peer

        def receive(self, bodies):
            raise BannedParticipant(self.peer, "bad_product", "failed a check")

    monkeypatch.setattr(
        node.service.keys.bans,
        "receive",
        lambda context, _, bodies: receive(context, CheatedMachine(next(iter(bodies))), bodies),
    )
    assert "bad_product" in refusal(sign, parties)
    getattr(node, fault)()
    assert "banned_peer" in refusal(sign, parties)
    assert sign(refresh(parties))


def test_users_and_policies_that_outgrow_their_record_stop_neither_the_api_nor_signing(
    node, parties, monkeypatch, caplog
):
    monkeypatch.setattr(encryption, "_MAX_SEALED", 100_000)
    node.service.users.create("x" * 100_000, 0)
    node.start()
    assert "exceed 16 MiB" in caplog.text
    assert refusal(node.new_user).startswith("executor_result second_store_down")
    assert sign(parties)


def test_a_node_on_postgres_is_restored_from_its_store(nodes, tmp_path, relay):
    with temporary_database() as lost, temporary_database() as empty:
        node = DirectNode(tmp_path / "postgres", relay, lost)
        parties = key_gen([node.user, nodes[1].user], "ed25519")
        renewed, rules = refresh(parties), {node.limit(parties[0])}
        delete(parties[0])
        node.service.keys.bans.add(bytes(32), 2, "bad_product")
        node.lose_store()
        node.node.database = empty
        node.lose_disk()
        assert [key["key_id"] for key in node.user.get("/ed25519/keys")["keys"]] == [renewed[0].key_id]
        assert node.rules_of(renewed[0]) == rules
        assert sign(renewed, derivation_path=[7])
        assert node.service.keys.bans.all() == {(bytes(32), 2)}
        node.kill()


def test_an_exported_key_stays_marked_and_a_restored_ecdsa_key_signs_after_a_refresh(nodes, node):
    parties = key_gen([each.new_user(rights=list(RIGHTS)) for each in nodes], "ecdsa")
    node.take_images()
    body = {"room_uuid": room(parties[0], 2), "export_to": parties[1].keygen_id}
    run_concurrently(parties, lambda party: party.post("export/full", **body))
    node.put_back_disk()
    assert parties[0].client.get("/ecdsa/keys")["keys"][0]["exported"]
    assert sign(parties)
    node.lose_disk()
    assert node.service.keys.get(parties[0].key_id).pairs == b""
    assert sign(refresh(parties))


@pytest.mark.parametrize(
    ("kept", "added", "threshold", "needs_export"),
    [(3, 0, 3, False), (3, 1, 4, False), (3, 0, 2, True), (3, 1, 3, True), (2, 1, 3, True), (3, 2, 4, True)],
)
def test_a_reshare_needs_export_if_a_new_quorum_could_do_without_an_old_one(
    nodes, kept, added, threshold, needs_export
):
    parties = key_gen([nodes[0].user, nodes[1].user, nodes[1].user], "ed25519", threshold=3)
    joining = [Party(nodes[1].user, "ed25519") for _ in range(added)]
    if needs_export:
        ids = [party.keygen_id for party in (*parties[:kept], *joining)]
        body = {"keygen_ids": ids, "new_threshold": threshold, "room_uuid": NO_ROOM}
        assert refusal(parties[0].post, "reshare/existing-party", **body).endswith("the `export` right.")
    else:
        assert sign(reshare(parties, joining, 3, threshold))


def test_the_rules_for_export_and_refresh_cover_resharing_and_deleting(nodes, node):
    parties = key_gen([each.new_user(rights=list(RIGHTS)) for each in nodes], "ed25519")
    node.limit(parties[0], ["export", "refresh"], {"type": "Rate", "limit": 1, "seconds": 3600})
    renewed = refresh(parties)
    ids = [party.keygen_id for party in (*parties, Party(node.user, "ed25519"))]
    body = {"keygen_ids": ids, "new_threshold": 2, "room_uuid": NO_ROOM}
    assert "forbids this request" in refusal(renewed[0].post, "reshare/existing-party", **body)
    assert "forbids this request" in refusal(delete, parties[0])
    assert sign(parties)


def test_a_new_party_inherits_the_policies_of_the_key_on_its_node(nodes):
    exporters = [each.new_user(rights=list(RIGHTS)) for each in nodes]
    parties = key_gen([*exporters, exporters[1]], "ed25519")
    of_key, of_user = nodes[0].limit(parties[0]), nodes[1].limit(exporters[1])
    # This party is not in the room, and has lost its share.
    of_absent = nodes[1].limit(parties[2])
    delete(parties[2])
    limited = nodes[0].new_user()
    of_new_user = nodes[0].limit(limited)
    joining = [Party(client, "ed25519") for client in (exporters[0], limited, nodes[1].user)]
    reshare(parties[:2], joining, 2, 2)
    nodes[0].lose_disk()
    assert nodes[0].rules_of(joining[0]) >= {of_key}
    assert nodes[0].rules_of(joining[1]) == {of_key, of_new_user}
    assert nodes[1].rules_of(joining[2]) == {of_user, of_absent}
    assert "forbids this request" in refusal(sign, joining[::2])
    assert sign(joining[::2], derivation_path=[7])


def test_a_share_that_another_user_restores_keeps_its_policy(nodes, node):
    node.start(share_backup="plaintext")
    owner, other = (node.new_user(rights=list(RIGHTS)) for _ in range(2))
    party, _ = key_gen([owner, nodes[1].user], "ed25519")
    rules = {node.limit(owner)}
    restored = other.post("/ed25519/backup/import-key-share", **party.post("backup/export-key-share"))
    assert node.rules_of(party.with_key(restored["key_id"])) == rules


def test_the_unit_serves_the_api_with_access_to_its_store(node, tmp_path, monkeypatch):
    monkeypatch.setattr("os.geteuid", lambda: 0)
    unit = ("unit", "--to", str(tmp_path))
    node.node.run_command(*unit)
    node.node.run_command(*unit, "--api", "--", "--port", "8999")
    lines = dict(x.partition("=")[::2] for x in (tmp_path / "quorate-api.service").read_text().splitlines())
    assert lines["ExecStart"].replace('"', "").endswith("api serve --port 8999 --host 127.0.0.1")
    assert str(node.second) in lines["ReadWritePaths"]
    assert "api serve" not in (tmp_path / "quorate-node.service").read_text().replace('"', "")
    for options, message in (
        (("--api", "--wallet-signer"), "only one of"),
        (("--", "--port", "1"), "Only --api"),
        (("--api", "--", "--prot", "1"), "--prot"),
        (("--api", "--", "--tls-key", str(node.node.key_file)), "Give both"),
    ):
        with pytest.raises(Exception, match=message):
            node.node.run_command(*unit, *options)
