"""Tests that a holder's work does not grow with the number of vaults, and that no check is lost by that."""

import json
from contextlib import closing
from dataclasses import replace

import pytest

from signers.checks.governance.seen_policies import list_unread_vaults
from signers.checks.share_sets import retired_shares
from signers.coordinator.transport import HttpTransport, TransportError
from signers.errors import NodeError
from signers.store.engine.sqlite import SqliteDatabase
from signers.workflow.holders.pairing import PairingRun, list_vaults
from signers.workflow.node import SignerNode
from signers.workflow.shares import share_lifecycle
from tests.quorate.accounts.authenticator import Authenticator
from tests.refusals import refusal_code
from tests.signers.desktop.pages import LinkedPage, Visitor
from tests.signers.many_vaults import create_vaults, list_approved, open_key_gen, vault_id
from tests.signers.notifications import NotificationInbox
from tests.signers.pairing_relay import entry_of, stranger
from tests.signers.web.page_client import Browser, hidden_fields, words
from wire.codec.fields import WireError
from wire.holders.pairing import ListedVault, PairingProposal

IDS = [vault_id(number) for number in range(4)]


@pytest.fixture(scope="module")
def template(_world_template, tmp_path_factory):
    made = _world_template.copied(tmp_path_factory.mktemp("standing") / "many")
    create_vaults(made, len(IDS))
    made.close()
    return made


@pytest.fixture
def many(template, tmp_path):
    """Yield three nodes that hold four vaults."""
    with closing(template.copied(tmp_path / "many")) as made:
        yield made


@pytest.fixture
def newcomer(make_world, many):
    """Return a world whose node a knows nothing, and whose coordinator has the vaults of `many`."""
    world = make_world("a")
    world.mailbox.requests = many.mailbox.requests
    return world


@pytest.fixture
def sent(monkeypatch):
    """Return the freezes that reach the coordinator, which refuses those of the second vault."""
    freezes = []

    def receive(transport, freeze):
        if freeze.vault_id == IDS[1]:
            raise TransportError("refused_by_coordinator", "no such vault", 404)
        freezes.append(freeze)

    monkeypatch.setattr(HttpTransport, "freeze", receive)
    return freezes


def count_queries(world, path, monkeypatch):
    browser, queries, run = Visitor(LinkedPage(world.nodes["a"])), [], SqliteDatabase._query
    with monkeypatch.context() as patch:
        patch.setattr(SqliteDatabase, "_query", lambda *query: queries.append(query) or run(*query))
        assert browser.get(path).status == 200
    return len(queries)


def test_a_page_that_lists_no_vaults_makes_no_query_for_each_vault(many, world, monkeypatch):
    create_vaults(world, 2)
    for path in ("/", "/log", "/backup", "/repairs", "/rules", "/freeze-all"):
        assert count_queries(world, path, monkeypatch) == count_queries(many, path, monkeypatch), path


def connect(world, monkeypatch):
    monkeypatch.setattr(SignerNode, "transport", world.nodes["a"].transport)


def listed(many):
    keys = (many.nodes["a"].anchor(each).vault_fingerprint_hash() for each in IDS)
    return [ListedVault(IDS[number], f"Unit {number}", key) for number, key in enumerate(keys)]


def propose(world, vaults, other=None):
    first, *more = vaults
    entries = entry_of("a", world.card("a")), other or stranger("Dora")
    proposal = PairingProposal(*vars(first).values(), "main", 2, entries, tuple(more))
    world.mailbox.pairing.shown[world.node_id("a")] = proposal
    return proposal


def test_r37_the_command_pins_and_names_all_vaults_after_one_code(many, newcomer, monkeypatch):
    propose(newcomer, listed(many))
    connect(newcomer, monkeypatch)
    result = newcomer.command("a", "pair", input="y\ny\n2\n")
    assert result.exit_code == 0, result.output
    assert f'{IDS[3]} "Unit 3" (new name)' in result.output
    assert [*map(newcomer.nodes["a"].anchor, IDS)] == [*map(many.nodes["a"].anchor, IDS)]
    assert newcomer.store("a").vault_names.all() == {each: f"Unit {n}" for n, each in enumerate(IDS)}


def test_r37_the_page_pins_all_vaults_after_one_code(many, newcomer):
    propose(newcomer, listed(many))
    with closing(Browser(newcomer)) as browser:
        browser.open()
        assert "4 vaults, Main group" in words(browser.get("/pairing")[1])
        browser.post("/pairing", **browser.hidden("/pairing", "/pairing"))
        page = browser.get("/pairing")[1]
        assert "My node vouches for all 4 listed vaults" in words(page)
        assert all(each in page for each in IDS)
        browser.post(
            "/pairing/confirm", **hidden_fields(page, "/confirm") | {"entry-2": "on", "voucher": "2"}
        )
    assert sorted(newcomer.store("a").anchors.vault_ids()) == IDS


def test_r37_every_listed_vault_is_checked(many, newcomer):
    *others, last = listed(many)
    forged = [*others, replace(last, vault_fingerprint=others[0].vault_fingerprint)]
    assert (
        propose(many, forged, other := stranger("Dora")).hash() != propose(many, listed(many), other).hash()
    )
    for world, code in ((many, "anchor_known"), (newcomer, "bad_anchor")):
        assert refusal_code(NodeError, PairingRun, world.nodes["a"], propose(world, forged)) == code


def test_r37_a_node_that_was_replaced_in_any_listed_vault_is_refused(many, monkeypatch):
    revoked = lambda each: frozenset([many.node_id("b")] * (each == IDS[2]))  # noqa: E731
    monkeypatch.setattr(many.store("a").anchors, "revoked", revoked)
    proposal = propose(many, listed(many), entry_of("b", many.card("b")))
    assert refusal_code(NodeError, PairingRun, many.nodes["a"], proposal) == "revoked_node"


def test_r37_a_node_vouches_only_if_it_holds_every_listed_vault(many):
    vaults = listed(many)
    assert PairingRun(many.nodes["a"], propose(many, vaults)).vouches
    many.run(open_key_gen(many, 9, "bc"))
    key = many.nodes["b"].anchor(vault_id(9)).vault_fingerprint_hash()
    assert not PairingRun(
        many.nodes["a"], propose(many, [*vaults, ListedVault(vault_id(9), "X", key)])
    ).vouches


def test_a_list_with_a_repeated_vault_or_with_new_and_existing_vaults_is_malformed(many):
    first, second, *_ = listed(many)
    for extra, message in (
        (first, "same vault twice"),
        (replace(second, vault_fingerprint=b""), "must not mix"),
    ):
        with pytest.raises(WireError, match=message):
            PairingProposal.from_json(propose(many, [first, extra]).to_json())


def test_r37_pairing_renames_no_vault_and_gives_no_name_twice(many):
    many.store("a").vault_names.set(IDS[1], "Treasury")
    claims = ("TREASURY", "Payroll", "Unit", "unit")
    vaults = [replace(each, vault_name=name) for each, name in zip(listed(many), claims, strict=True)]
    run = PairingRun(many.nodes["a"], propose(many, vaults))
    assert [line.partition(" ")[2] for line in list_vaults(many.nodes["a"], run.proposal)] == [
        '"Treasury" (TELL THE OTHERS: the coordinator calls it "Payroll")',
        "has no usable name",
        '"Unit" (new name)',
        "has no usable name",
    ]
    run.advance()
    run.confirm([2], 0, "", "ann")
    assert many.store("a").vault_names.all() == {IDS[1]: "Treasury", IDS[2]: "Unit"}


def test_one_confirmation_names_the_unnamed_vaults_that_the_node_knows(many, monkeypatch):
    many.store("a").vault_names.set(IDS[0], "Treasury")
    claims = ("Payroll", "One", "Two", "Tw\u043e")
    many.mailbox.vault_names = dict(zip(IDS, claims, strict=True)) | {vault_id(9): "Unknown"}
    connect(many, monkeypatch)
    assert many.command("a", "anchor", "names", input="n\n").exit_code == 1
    assert many.store("a").vault_names.all() == {IDS[0]: "Treasury"}
    assert f'{IDS[1]} "One"' in many.command("a", "anchor", "names", input="y\n").output
    assert many.store("a").vault_names.all() == {IDS[0]: "Treasury", IDS[1]: "One", IDS[2]: "Two"}


def test_r6_one_file_pins_all_anchors_unless_one_contradicts_the_node(many, newcomer, tmp_path, monkeypatch):
    connect(newcomer, monkeypatch)
    exported, file = many.command("a", "anchor", "export", "--all"), tmp_path / "anchors.json"
    node, last = newcomer.nodes["a"], many.nodes["a"].anchor(IDS[-1])
    node.pin_anchor(last, checked_how="test", pinned_by="ann")
    forged = json.loads(exported.stdout)
    forged["anchors"][-1]["certificate_hash"] = "00" * 32
    file.write_text(json.dumps(forged))
    assert "anchor_known" in newcomer.command("a", "anchor", "pin", str(file), "--checked-how", "call").output
    assert [*node.store.anchors.vault_ids()] == IDS[-1:]
    file.write_text(exported.stdout)
    pinned = newcomer.command("a", "anchor", "pin", str(file), "--checked-how", "call")
    assert "Pinned 3 new of the 4" in pinned.output
    assert pinned.stdout.partition("\n")[2] == exported.stderr.partition("\n")[2]
    assert [*map(node.anchor, IDS)] == [*map(many.nodes["a"].anchor, IDS)]


@pytest.mark.parametrize(
    "command",
    [
        ("freeze",),
        ("anchor", "export"),
        ("vault-policy", "confirm"),
        *(("erasures", each) for each in ("pause", "resume", "release")),
    ],
)
def test_a_command_needs_either_a_vault_or_all(world, command):
    for arguments in ((), (IDS[0], "--all")):
        assert "either a VAULT or --all" in world.command("a", *command, *arguments).output


def test_r12_a_policy_is_confirmed_only_for_the_vaults_that_have_it(many):
    many.run(open_key_gen(many, 9, rules={"erase_grace": 1}))
    many.store("a").database.execute("DELETE FROM facts")
    many.store("b").database.execute("DELETE FROM facts")
    result = many.command("b", "vault-policy", "confirm", "--all", input="y\nn\n")
    assert result.output.count("The same in vault") == 3
    assert list_unread_vaults(many.store("b")) == [vault_id(9)]
    with closing(Browser(many)) as browser:
        browser.open()
        page = browser.get(path := f"/policy/{IDS[2]}")[1].partition("<h1>")[2]
        assert [each in page for each in (*IDS, vault_id(9))] == [True] * 4 + [False]
        browser.post(path, **hidden_fields(page))
    assert list_unread_vaults(many.store("a")) == [vault_id(9)]


def test_one_command_freezes_all_vaults_although_some_fail(many, sent):
    many.run(open_key_gen(many, 9, "bc"))
    many.nodes["a"].pin_anchor(many.nodes["b"].anchor(vault_id(9)), checked_how="test", pinned_by="ann")
    result = many.command("a", "freeze", "--all", "--reason", "theft", input="y\n")
    assert result.exit_code == 3
    assert f"not_a_holder: vault with the id {vault_id(9)}" in result.output
    assert "frozen 4 of 5 vaults" in result.output
    store = many.store("a")
    assert len({(each.time, each.reason) for each in store.freezes.all_active()}) == 1
    assert {each.vault_id for each in sent} == {*IDS} - {IDS[1]}
    assert [each.vault_id for each in store.freezes.all_active() if store.freezes.is_unsent(each)] == [IDS[1]]


def test_all_vaults_are_frozen_on_the_node_after_one_try_of_an_unreachable_coordinator(many, monkeypatch):
    tries = []

    def fail(transport, freeze):
        tries.append(freeze)
        raise TransportError("unreachable", "no route")

    monkeypatch.setattr(HttpTransport, "freeze", fail)
    assert many.command("a", "freeze", "--all", "--yes").exit_code == 3
    assert (len(tries), len(many.store("a").freezes.all_active())) == (1, 4)


def test_one_form_freezes_all_vaults_and_the_undelivered_freeze_keeps_its_banner(many, sent):
    with closing(Browser(many)) as browser:
        browser.open()
        assert "/freeze-all" in browser.get("/vaults")[1]
        browser.post("/freeze-all", **browser.hidden("/freeze-all"))
        assert sorted(each.vault_id for each in many.store("a").freezes.all_active()) == IDS
        with pytest.raises(TransportError):
            many.nodes["a"].send_freezes()
        text = words(browser.get("/")[1])
    assert text.count("FROZEN.") == 3
    assert text.count("the other nodes have not been told") == 1
    assert "There are 2 more freezes." in text


def test_a_node_that_was_not_stolen_is_cleared_in_all_vaults(many, monkeypatch):
    replaced = {IDS[0]: {"x"}, IDS[1]: {"x", "y"}}
    monkeypatch.setattr(many.store("a").anchors, "revoked", lambda each: frozenset(replaced.get(each, ())))
    retired_shares.record_not_stolen(store := many.store("a"), IDS[0])
    replaced[IDS[2]] = {"x"}
    assert [retired_shares.list_possibly_stolen(store, each) for each in IDS[:3]] == [set(), {"y"}, {"x"}]


def test_r41_the_page_approves_only_the_requests_that_it_listed(world):
    equal = [open_key_gen(world, number) for number in range(130)]
    apart = open_key_gen(world, 130, threshold=3)
    world.sync("a")
    world.store("a").vault_names.set(IDS[0], "<b>Treasury")
    with closing(Browser(world)) as browser:
        browser.open()
        assert "Review equal requests together" in browser.get("/")[1]
        page = browser.get("/bulk")[1]
        assert words(page).count("Generate key in 130 vaults") == 1
        assert ("<b>" in page, "&lt;b&gt;Treasury" in page) == (False, True)
        assert f"/request/{apart.digest}" in page
        open_key_gen(world, 131)
        world.sync("a")
        world.nodes["a"].decisions.reject(equal[0].digest, "no")
        form = hidden_fields(page, "/bulk/approve")
        assert browser.post("/bulk/reject", **form | {"requests": "x"})[0].status == 409
        result = browser.post("/bulk/approve", **form)[1]
    assert "You have approved 129 of 130 requests" in result
    assert f"/request/{equal[0].digest}" in result
    assert list_approved(world) == {each.digest for each in equal[1:]}


def test_r37_swapped_names_are_shown_again_beside_the_code(many, monkeypatch):
    for each, name in zip(IDS, ("Unit 1", "Unit 0", "Unit 2"), strict=False):
        many.store("a").vault_names.set(each, name)
    propose(many, listed(many))
    with closing(Browser(many)) as browser:
        browser.open()
        browser.post("/pairing", **browser.hidden("/pairing", "/pairing"))
        spoken = browser.get("/pairing")[1].partition("Read this out")[2].partition("Listen to the others")[0]
    assert [each in spoken for each in IDS] == [True, True, False, False]
    connect(many, monkeypatch)
    propose(many, listed(many))
    spoken = many.command("a", "pair", input="y\ny\n").output.partition("Read this out")[2]
    assert [each in spoken for each in IDS] == [True, True, False, False]


def test_a_freeze_of_all_vaults_takes_two_notices(many, monkeypatch):
    phone = NotificationInbox(many, monkeypatch)
    phone.news()
    many.nodes["b"].freeze_all("theft")
    shown = [{"freeze": x.to_json(), "certificates": []} for x in many.store("b").freezes.all_active()]
    many.mailbox.tamper = lambda _, answer: answer.update(freezes=shown)
    assert sorted("FROZEN ALL VAULTS" in each for each in phone.news()) == [False, True]
    assert len(many.store("a").freezes.all_active()) == len(IDS)


def test_r41_equal_requests_without_a_code_take_two_notifications_and_delay_no_other(world, monkeypatch):
    phone = NotificationInbox(world, monkeypatch)
    equal = [open_key_gen(world, number) for number in range(30)]
    apart = open_key_gen(world, 99, threshold=3)
    texts = phone.news()
    assert sorted("SEVERAL REQUESTS" in each for each in texts) == [False, False, True]
    assert any(apart.intent.request_id in each for each in texts)
    for each in equal:
        world.approve(each, "a")
    open_key_gen(world, 30)
    assert ["SEVERAL REQUESTS" in each for each in phone.news()] == [False]


def test_r33_each_equal_request_with_a_code_gets_its_own_notification(world, monkeypatch):
    world.nodes["a"].add_passkey(Authenticator().credential("blue key"))
    phone = NotificationInbox(world, monkeypatch)
    vaults = create_vaults(world, 4)
    phone.news()
    for each in vaults:
        each.refresh(each.main)
    assert ["enter this code" in each for each in phone.news()] == [True] * 4


def test_one_command_pauses_and_resumes_the_erasures_of_all_vaults(many):
    def list_paused():
        return [retired_shares.is_paused(many.store("a"), each) for each in IDS]

    assert many.command("a", "erasures", "pause", "--all").exit_code == 0
    many.command("a", "erasures", "resume", IDS[0])
    assert list_paused() == [False, True, True, True]
    assert many.command("a", "erasures", "resume", "--all").exit_code == 0
    assert not any(list_paused())


def test_a_turn_examines_the_old_shares_of_a_few_vaults_and_the_next_turn_continues(many, monkeypatch):
    def examine(store, shares, now):
        turns.append(sorted(each.vault_id for each in shares))
        return []

    turns, shares = [], many.store("a").shares
    monkeypatch.setattr(shares, "retired", lambda due_by: shares.active())
    monkeypatch.setattr(retired_shares, "examine", examine)
    monkeypatch.setattr(share_lifecycle, "_VAULTS_PER_TURN", 3)
    for _ in range(2):
        many.nodes["a"].runner.lifecycle.erase_due(lambda _: None)
    assert turns == [IDS[:3], [*IDS[:2], IDS[3]]]
