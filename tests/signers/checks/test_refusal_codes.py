"""Tests of a node's checks: each has its own refusal code (docs/specification/protocol.md; R1, R5, R7, R8,
R12, R13, R15, R20, R26).
"""

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from signers.errors import NodeError, RefusalError
from signers.store.tables.pins import Pin
from signers.store.tables.undelivered import DECISION, REFUSAL
from tests.signers.builders import vault_policy
from tests.signers.fake_coordinator import SUCCEEDED, Request
from tests.signers.world import DAY, DEMO_POLICY, World, now_ms
from wire.codec.canonical_json import canonical_bytes
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import identity_hash
from wire.node_api import open_request_limits
from wire.votes.approval import REJECT, NodeApproval

Answers = dict[str, Any]


def reported_refusal(world: World, request: Request, name: str = "a") -> str:
    """Show the request to a node; the code of its refusal, which it also reported."""
    world.mailbox.add(request)
    world.sync(name)
    record = world.store(name).requests.get(request.digest)
    assert record is not None
    assert record.verdict == "refused", "the node did not refuse"
    with pytest.raises(NodeError):
        world.nodes[name].approve(record)
    world.sync(name)
    assert request.refusals[world.node_id(name)] == (record.code, record.message[:500])
    return record.code


def tampered_text(world: World, request: Request, field: str, change: Callable[[Any], Any]) -> str:
    """Show a changed text; the code of node a's refusal (kept under the digest of what it was shown)."""
    world.mailbox.add(request)

    def tamper(node_id: str, answer: Answers) -> None:
        for shown in answer["requests"]:
            documents = shown["documents"]
            value = change(json.loads(documents[field]))
            documents[field] = value if isinstance(value, str) else canonical_bytes(value).decode()

    world.mailbox.tamper = tamper
    world.sync("a")
    world.mailbox.tamper = None
    records = world.store("a").requests.all()
    assert len(records) == 1
    assert records[0].verdict == "refused"
    return records[0].code


# intent


def test_r8_an_unknown_field_is_refused(world: World) -> None:
    code = tampered_text(world, world.request(), "intent", lambda intent: {**intent, "extra": 1})
    assert code == "unknown_field"


def test_r8_an_unknown_version_is_refused(world: World) -> None:
    assert (
        tampered_text(world, world.request(), "intent", lambda intent: {**intent, "v": 2})
        == "unknown_version"
    )


def test_r8_an_unknown_type_is_refused(world: World) -> None:
    code = tampered_text(world, world.request(), "intent", lambda intent: {**intent, "type": "Sweep"})
    assert code == "unknown_type"


@pytest.mark.parametrize("field", ["vault_id", "nonce", "expires", "target"])
def test_r8_a_missing_field_is_refused(world: World, field: str) -> None:
    def drop(intent: Answers) -> Answers:
        return {name: value for name, value in intent.items() if name != field}

    assert tampered_text(world, world.request(), "intent", drop) == "bad_intent"


@pytest.mark.parametrize("text", ["{", "[]", '{"v":1,"v":1}', '{"a":"\\ud800"}', " {}"])
def test_an_intent_that_is_not_canonical_json_is_refused(world: World, text: str) -> None:
    assert tampered_text(world, world.request(), "intent", lambda _: text) == "bad_intent"


@pytest.mark.core
def test_a_request_with_a_newer_or_malformed_min_software_is_refused(world: World) -> None:
    assert reported_refusal(world, world.request(min_software="99.0.0")) == "software_too_old"
    assert reported_refusal(world, world.request(min_software="soon")) == "bad_intent"


@pytest.mark.core
def test_an_unknown_protocol_or_an_invalid_curve_list_is_refused(world: World) -> None:
    assert reported_refusal(world, world.request(protocol="keygen/2")) == "unknown_protocol"
    assert reported_refusal(world, world.request(curves=())) == "bad_curves"
    assert reported_refusal(world, world.request(curves=("ed25519", "secp256k1"))) == "bad_curves"


def test_a_keygen_for_a_single_curve_is_accepted(world: World) -> None:
    request = world.open_request(curves=("ed25519",))
    world.sync("a")
    assert [(each.digest, each.verdict) for each in world.store("a").requests.all()] == [
        (request.digest, "ask")
    ]


def test_a_request_of_another_organisation_is_refused(world: World) -> None:
    request = world.request(manifest=world.manifest(organisation_id="org-2"))
    assert reported_refusal(world, request) == "other_organisation"


# manifest


def test_a_manifest_that_the_intent_does_not_name_is_refused(world: World) -> None:
    request = world.request()
    other = world.manifest(threshold=3)
    code = tampered_text(world, request, "manifest", lambda _: other.encode().decode())
    assert code == "manifest_hash_mismatch"


@pytest.mark.parametrize(
    "value",
    [
        *("{", [], {"holders": 1}, {"holders": [1]}, {"holders": [{"card": 1}]}),
        *({"holders": [{"card": {"node_id": 1}}]}, {"holders": [{"card": {"signing_key": 1}}]}),
        *({"holders": [{"card": {"signing_key": "zz"}}]}, {"holders": [{"card": {"signing_key": ""}}]}),
    ],
    ids=str,
)
def test_a_malformed_manifest_is_refused_and_not_stored(world: World, value: Any) -> None:
    """Whatever the coordinator shows, the node refuses it and goes on."""
    if "signing_key" in str(value):
        value = {"holders": [{"card": {"node_id": world.node_id("b"), **value["holders"][0]["card"]}}]}
    expected = "pin_mismatch" if "''" in str(value) else "bad_manifest"
    assert tampered_text(world, world.request(), "manifest", lambda _: value) == expected
    # Nor is it kept: nobody could approve it.
    assert [each.manifest for each in world.store("a").requests.all()] == [""]


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"organisation_id": "org-2"}, "organisation_mismatch"),
        ({"vault_id": "vault-2"}, "vault_mismatch"),
        ({"group_id": "group-2"}, "group_mismatch"),
        ({"role": "recovery"}, "role_mismatch"),
        ({"epoch": 2}, "epoch_mismatch"),
        ({"threshold": 3}, "threshold_mismatch"),
    ],
)
def test_a_manifest_that_disagrees_with_the_intent_is_refused(
    world: World, changes: Answers, code: str
) -> None:
    other = world.manifest(**changes)
    request = world.request()
    request.manifest = other
    request.intent = replace(
        request.intent, target=replace(request.intent.target, manifest_hash=other.hash())
    )
    assert reported_refusal(world, request) == code


def test_a_manifest_with_fewer_participants_than_the_intent_is_refused(world: World) -> None:
    request = world.request()
    request.manifest = world.manifest(["a", "b"])
    target = replace(request.intent.target, manifest_hash=request.manifest.hash())
    request.intent = replace(request.intent, target=target)
    assert reported_refusal(world, request) == "participants_mismatch"


@pytest.mark.core
def test_a_keygen_is_refused_unless_it_is_for_a_main_group_at_epoch_1(world: World) -> None:
    assert reported_refusal(world, world.request(manifest=world.manifest(role="recovery"))) == "wrong_role"
    assert reported_refusal(world, world.request(manifest=world.manifest(epoch=2))) == "wrong_epoch"


def test_a_node_refuses_a_request_of_which_it_is_not_a_member(world: World) -> None:
    request = world.mailbox.add(world.request(manifest=world.manifest(["b", "c"])))

    def also_to_a(node_id: str, answer: Answers) -> None:
        answer["requests"].append({"documents": world.mailbox.documents(request)})

    world.mailbox.tamper = also_to_a
    world.sync("a")
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    assert record.code == "not_a_member"


def test_a_manifest_with_another_version_of_the_nodes_own_card_is_refused(world: World) -> None:
    other_version = world.nodes["a"].identity.card("api", version=2)
    manifest = world.manifest()
    request = world.request(manifest=replace(manifest, holders=(other_version, *manifest.holders[1:])))
    assert reported_refusal(world, request) == "own_card_mismatch"


@pytest.mark.core
def test_r7_a_manifest_that_lists_one_identity_twice_is_refused(world: World) -> None:
    card = world.card("b")
    request = world.request(manifest=replace(world.manifest(), holders=(world.card("a"), card, card)))
    assert reported_refusal(world, request) == "bad_manifest"


def test_r5_an_unpinned_member_is_refused_with_its_fingerprint(world: World, make_world: Any) -> None:
    stranger = make_world("x").card("x")
    request = world.request(
        manifest=replace(world.manifest(), holders=(world.card("a"), world.card("b"), stranger))
    )
    assert reported_refusal(world, request) == "unpinned_node"
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    assert stranger.node_id in record.message
    assert "fingerprint" in record.message
    assert grouped_code(identity_hash(stranger.signing_key, stranger.encryption_key)) in record.message
    # Until something changes it is not judged, and said, again.
    world.sync("a")
    world.sync("a")
    assert [entry.code for entry in world.store("a").log_entries()].count("unpinned_node") == 1
    # The operator compares, pins, and the node thinks again.
    world.pin("a", stranger, "x")
    world.sync("a")
    record = world.store("a").requests.get(request.digest)
    assert record is not None
    assert record.verdict == "ask"


def test_pinning_the_missing_node_clears_the_refusal(world: World) -> None:
    node, card = world.nodes["a"], world.card("b")
    node.store.pins.remove(card.node_id)
    request = world.open_request()
    node.decisions.handle_presented(world.mailbox.shown(request), node.policy())
    assert [each.key[1] for each in node.store.unsent.of_kind(REFUSAL)] == ["unpinned_node"]
    world.pin("a", card, "b")
    node.approve(node.store.requests.all()[0])
    assert node.store.unsent.of_kind(REFUSAL) == []
    assert [(each.verdict, each.code) for each in node.store.requests.all()] == [("ask", "")]
    # So it is with what was approved, and then hindered the start.
    node.store.pins.remove(card.node_id)
    node.decisions.refuse(request.digest, RefusalError("unpinned_node", "b"))
    world.pin("a", card, "b")
    node.decisions.recheck_refused(node.policy())
    assert [(each.verdict, each.code) for each in node.store.requests.all()] == [("ask", "")]


@pytest.mark.parametrize("name", ["a", "b"])
def test_swapped_keys_under_a_pinned_node_id_are_refused(world: World, make_world: Any, name: str) -> None:
    """The coordinator keeps the id that people know and puts its own keys under it."""
    mallory = make_world("m").card("m")

    def swap(manifest: Answers) -> Answers:
        for holder in manifest["holders"]:
            if holder["card"]["node_id"] == world.node_id(name):
                holder["card"] = {**mallory.body(), "node_id": world.node_id(name)}
                holder["signature"] = mallory.signature.hex()
        return manifest

    assert tampered_text(world, world.request(), "manifest", swap) == "pin_mismatch"
    codes = [entry.code for entry in world.store("a").log_entries()]
    assert "pin_mismatch" in codes


def test_r4_a_pin_with_only_the_node_id_is_sufficient(world: World) -> None:
    """It certifies its keys."""
    node, card = world.nodes["a"], world.card("b")
    pin = Pin(card.node_id, b"", b"", card.kind, "b", "telephone", "tester", now_ms())
    node.store.pins.add(pin, node.data_key)
    request = world.open_request()
    world.sync("a")
    assert [(each.digest, each.verdict) for each in node.store.requests.all()] == [(request.digest, "ask")]


def test_r5_a_pin_edited_in_the_database_is_refused_as_tampered(world: World) -> None:
    world.store("a").database.execute("UPDATE pins SET label = 'b, really'")
    assert reported_refusal(world, world.request()) == "pin_tampered"


def test_r1_service_members_must_be_fewer_than_the_threshold(make_world: Any) -> None:
    world = make_world("a", "s1", "s2", kinds={"s1": "service", "s2": "service"})
    assert reported_refusal(world, world.request()) == "service_has_threshold"


def test_r1_a_group_with_fewer_service_signers_than_the_threshold_is_accepted(make_world: Any) -> None:
    world = make_world("a", "b", "s", kinds={"s": "service"})
    request = world.open_request()
    world.approve(request)
    world.finish(request)
    assert request.state == SUCCEEDED


def test_threshold_one_is_refused(world: World) -> None:
    assert reported_refusal(world, world.request(manifest=world.manifest(threshold=1))) == "threshold_too_low"


def test_a_threshold_below_the_local_minimum_is_refused(world: World) -> None:
    policy = world.state("a") / "policy.toml"
    policy.write_text(policy.read_text() + "minimum_threshold = 3\n")
    assert reported_refusal(world, world.request()) == "threshold_below_floor"
    assert world.nodes["a"].policy().rules[0].minimum_threshold == 3


# vault policy


def test_r12_a_vault_policy_that_the_intent_does_not_name_is_refused(world: World) -> None:
    request = world.request()
    other = vault_policy(request_lifetime=2 * DAY)
    assert (
        tampered_text(world, request, "policy", lambda _: other.encode().decode()) == "policy_hash_mismatch"
    )


def test_r12_a_request_whose_vault_type_or_lifetime_violates_the_policy_is_refused(world: World) -> None:
    foreign = vault_policy("vault-2")
    assert reported_refusal(world, world.request(policy=foreign)) == "policy_vault_mismatch"
    nothing = vault_policy(creators={}, export_approvals=0)
    assert reported_refusal(world, world.request(policy=nothing)) == "type_not_in_policy"
    short = vault_policy(request_lifetime=60_000)
    assert reported_refusal(world, world.request(policy=short)) == "lifetime_above_policy"


@pytest.mark.core
def test_r12_a_malformed_vault_policy_is_refused(world: World) -> None:
    assert tampered_text(world, world.request(), "policy", lambda _: "{}") == "bad_vault_policy"


# time


def test_r15_an_expired_or_not_yet_valid_request_is_refused_by_the_nodes_clock(world: World) -> None:
    now = now_ms()
    assert reported_refusal(world, world.request(not_before=now - 2000, expires=now - 1000)) == "expired"
    later = now + 3_600_000
    assert reported_refusal(world, world.request(not_before=later, expires=later + 1000)) == "not_yet_valid"


def test_r15_a_request_lives_seven_days_at_most(world: World) -> None:
    now = now_ms()
    request = world.request(not_before=now, expires=now + 7 * DAY + 1)
    assert reported_refusal(world, request) == "lifetime_too_long"
    assert reported_refusal(world, world.request(not_before=now, expires=now)) == "lifetime_too_long"


def test_r15_a_clock_set_back_stops_the_node(world: World) -> None:
    store = world.store("a")
    store.set_setting("time_high_water", str(now_ms() + 3_600_000))
    with pytest.raises(NodeError) as caught:
        store.now()
    assert caught.value.code == "clock_behind"
    world.open_request()
    with pytest.raises(NodeError) as caught:
        world.sync("a")
    assert caught.value.code == "clock_behind"


def test_r15_the_nodes_time_does_not_fall_below_its_high_water_mark_after_a_restart(world: World) -> None:
    ahead = now_ms() + 30_000
    world.store("a").set_setting("time_high_water", str(ahead))
    world.restart("a")
    assert world.store("a").now() >= ahead


# state


def test_r26_a_keygen_is_refused_if_the_group_or_vault_already_has_a_key(keyed: World) -> None:
    again = keyed.request()
    assert reported_refusal(keyed, again) == "group_has_key"
    other_group = keyed.request(manifest=keyed.manifest(group_id="group-2"))
    assert reported_refusal(keyed, other_group) == "vault_has_key"


def test_r26_an_activated_set_without_a_certificate_also_blocks_a_second_keygen(keyed: World) -> None:
    keyed.store("a").database.execute("UPDATE share_sets SET state = 'activated'")
    keyed.store("a").database.execute("DELETE FROM anchors")
    assert reported_refusal(keyed, keyed.request()) == "group_has_key"


def test_r13_a_rejection_counts_even_next_to_a_malformed_decision(world: World) -> None:
    request, b = world.open_request(), world.nodes["b"].identity
    reject = NodeApproval(
        digest=request.intent.digest(), decision=REJECT, node_id=b.node_id, time=now_ms()
    ).signed_by(b.sign)

    def show(node_id: str, answer: Answers) -> None:
        answer["requests"][0]["documents"]["decisions"] = [{"v": 1}, reject.to_json()]

    world.mailbox.tamper = show
    world.sync("a")
    assert [record.code for record in world.store("a").requests.all()] == ["rejected"]


def test_r13_a_finally_closed_request_is_refused_if_it_is_presented_again(world: World) -> None:
    """The coordinator went back to an older dump, and shows as open what it had closed."""
    request = world.open_request()
    world.approve(request, "a")
    node, shown = world.nodes["a"], world.mailbox.shown(request)
    requests, history = node.store.requests, node.store.history

    def shown_again(state: str) -> tuple[str, str, int]:
        """Return the verdict, the code and the number of resubmitted decisions after this end."""
        node.store.unsent.mark_delivered(node.store.unsent.of_kind(DECISION))
        requests.close(request.digest, state)
        assert not node.decisions.handle_presented(shown, node.policy())
        (record,) = requests.all()
        return record.verdict, record.code, len(node.store.unsent.of_kind(DECISION))

    assert shown_again("open") == ("ask", "", 0)
    # A retry opens it again; and what this node can prove it gives back to a coordinator that has lost it.
    assert shown_again("Failed") == ("ask", "", 1)
    history.save(shown.as_history(), proved=True)
    assert shown_again("Succeeded") == ("ask", "", 1)
    node.store.database.execute("DELETE FROM history")
    assert shown_again("Expired") == ("refused", "already_ended", 0)
    # Nor do other rules or pins begin it anew, as they do with what is open.
    node.store.pins.remove(world.node_id("b"))
    node.decisions.handle_presented(world.mailbox.shown(world.open_request()), node.policy())
    world.pin("a", world.card("b"), "b")
    node.decisions.recheck_refused(node.policy())
    assert [each.code for each in requests.all()] == ["already_ended", ""]


@pytest.mark.core
def test_r17_a_node_that_is_only_notified_of_a_request_cannot_approve_it(keyed: World) -> None:
    leaves_c_out = keyed.ask.reshare(["a", "b"], eligible=(keyed.node_id("a"), keyed.node_id("b")))
    keyed.sync("c")
    record = keyed.store("c").requests.get(leaves_c_out.digest)
    assert record is not None
    assert record.verdict == "notice"
    node = keyed.nodes["c"]
    assert "reshare_notice" in [entry.code for entry in node.store.log_entries()]
    node.store.requests.close(record.digest, "Expired")
    node.decisions.handle_presented(keyed.mailbox.shown(leaves_c_out), node.policy())
    assert node.store.requests.get(record.digest) == replace(record, proofs="")
    with pytest.raises(NodeError) as caught:
        keyed.nodes["c"].approve(record)
    assert caught.value.code == "no_vote"


@pytest.mark.core
def test_stored_open_requests_are_limited_in_number_and_size(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    requests = [world.open_request() for _ in range(3)]
    kept = world.store("a").requests.all
    monkeypatch.setattr(open_request_limits, "_RESERVED_BYTES", 0)
    monkeypatch.setattr(open_request_limits, "MAX_OPEN_BYTES", 1)
    world.sync("a")
    assert len(kept()) == 1
    monkeypatch.undo()
    for name, places in (("MAX_OPEN_REQUESTS", 1), ("RESERVED_FOR_SIGN", 0), ("RESERVED_FOR_OTHER_TYPES", 1)):
        monkeypatch.setattr(open_request_limits, name, places)
    world.sync("a")
    assert len(kept()) == 2
    # Nor by ceremonies of requests that it was never shown.
    world.mailbox.attempt(requests[2])
    world.sync("a")
    assert len(kept()) == 2


def test_the_demo_rule_does_not_override_any_check(world: World, make_world: Any) -> None:
    (world.state("a") / "policy.toml").write_text(DEMO_POLICY)
    stranger = make_world("x").card("x")
    request = world.request(manifest=replace(world.manifest(), holders=(world.card("a"), stranger)))
    assert reported_refusal(world, request) == "unpinned_node"
    assert not request.decisions


def test_an_unpinned_holder_does_not_hide_the_swapped_keys_of_a_later_holder(world: World) -> None:
    holders = [{"card": {"node_id": each, "signing_key": "00"}} for each in ("unknown", world.node_id("b"))]
    assert tampered_text(world, world.request(), "manifest", lambda _: {"holders": holders}) == "pin_mismatch"
