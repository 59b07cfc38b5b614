"""The node says who holds each key and what protects it, in words, on its page and its command line."""

import json
import re
from dataclasses import replace

import pytest

from signers.backups.saved_copy import SavedCopy
from signers.checks.holders.holdings import describe_removal
from signers.store.identity import NodeIdentity
from signers.store.store import RESTORED_UNTIL
from signers.store.tables import NEVER
from signers.store.tables.shares import Quarantine
from signers.web.form_routes import FORMS
from tests.chains.evm_builders import BOOK
from tests.signers.backup_files import PASSWORD, back_up, confirm_copy, restore_from
from tests.signers.desktop.pages import LinkedPage, Visitor
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import change_policy, freeze, write_policies
from tests.signers.sign_requests import approved_then_closed, pay, sync_until_ended, text_to_sign
from tests.signers.web.page_client import LIMIT, buttons, hidden_fields, words
from tests.signers.world import ASK_POLICY, DAY, VAULT
from wire.policy.address_book import AddressBook

SECRET, OTHER = PASSWORD.value.decode(), f"0{VAULT[1:]}"
INTERNALS = re.compile(
    r"millisecond|\b\d{8,13}\b|\brobot\b|rule\[\d|member:|Unsatisfiable|\b[a-z]+(_[a-z]+)+\b"
    r"|KeyGen|PolicyChange|RoleChange|Reshare"
)


def visit(world, name="a"):
    world.nodes[name].unpinned_peers = list
    return Visitor(LinkedPage(world.nodes[name]))


def read(world, path, name="a"):
    return words(visit(world, name).get(path).text)


def save_limit(visitor):
    review = visitor.post("/rules/review", **LIMIT).text
    assert visitor.post("/rules/save", **hidden_fields(review, "save")).status == 303
    return words(review)


@pytest.fixture
def recovered(make_world):
    """Return a world in which a Recovery has replaced c by d, whom a has pinned only after its arrival."""
    world = make_world(*"abcdef")
    world.keygen("abc")
    recovery_id = world.group_id("ef", "recovery")
    world.run(world.ask.share_to("ef", role="recovery"))
    world.announce()
    for name in world.names:
        world.store(name).vault_names.set(VAULT, "Payroll")
    world.store("a").database.execute("DELETE FROM pins WHERE label = 'd'")
    world.recovery = world.ask.recovery({"c": "d"}, recovery_id)
    world.sync()
    world.pin("a", world.card("d"), "d")
    world.run(world.recovery)
    world.announce()
    return world


@pytest.mark.core
def test_after_a_recovery_the_node_names_the_holders_and_the_replaced_node(recovered):
    groups = "Main group, any 2 of 3: you, b, d. Recovery group, any 2 of 2: e, f. Replaced: c."
    assert f"Vault Payroll {groups}" in read(recovered, "/vaults")
    assert groups in " ".join(recovered.command("a", "anchor", "list").output.split())
    for text in (read(recovered, "/holders"), recovered.command("a", "pins").output):
        assert text.count('In the Main group of vault "Payroll"') == 2
        assert text.count('REPLACED in vault "Payroll"') == 1
    history = read(recovered, "/history")
    assert ("Gets a share: d Loses" in history, "NOT PINNED" in history) == (True, False)
    assert "Gets a new share too this node, b" in read(recovered, f"/request/{recovered.recovery.digest}")


def test_the_alert_names_the_replaced_node_until_the_holder_says_that_it_was_not_stolen(recovered):
    visitor, path = visit(recovered), f"/erasures/{VAULT}"
    assert "the node of c was replaced" in visitor.get("/").text
    form = re.search(r'name="shown" value="(\w+)">\s*<input[^>]*"no theft"', visitor.get(path).text)
    kept = recovered.command("a", "erasures", "list").output.splitlines()[0]
    assert visitor.post(path, shown=form[1], confirmed="no theft").status == 303
    assert "was replaced" not in visitor.get("/").text
    assert recovered.command("a", "erasures", "list").output.splitlines() == [kept]


def test_the_replaced_holder_is_told_so_and_is_offered_no_freeze(recovered):
    for path in ("/", "/vaults", "/backup"):
        text = read(recovered, path, "c")
        assert "no longer hold a share. Keep your recovery kits" in text
        assert not re.search("If it was stolen|no key share yet|Freeze in an", text)
    assert "no longer hold a share" in recovered.command("c", "anchor", "list").output
    assert "no longer hold" not in read(recovered, "/vaults") + read(recovered, "/vaults", "e")
    response = visit(recovered, "c").post(f"/freeze/{VAULT}")
    assert (response.status, "Call the holders" in response.text, buttons(response.text)) == (409, True, [])


def test_a_removed_holder_who_has_other_shares_is_told_to_keep_the_kits(recovered):
    assert "until the other holders have saved theirs" in describe_removal(recovered.store("c"))
    assert "have your shares of other vaults too" in describe_removal(recovered.store("a"))


def test_a_promoted_group_is_shown_as_main(keyed, make_world):
    world = make_world(*"abcd")
    world.keygen("ab")
    signing_id = world.group_id("cd")
    world.run(world.ask.share_to("cd"))
    world.approve(world.ask.role_change(signing_id, original_main="signing"))
    world.announce()
    assert "Main group, any 2 of 2: c, d. Signing group, any 2 of 2: you, b." in read(world, "/vaults")


@pytest.mark.core
def test_r30_a_kit_is_judged_against_the_newest_epoch_that_the_node_knows(keyed):
    kits = []
    for epoch in (1, 2):
        kits.append(back_up(keyed).rename(keyed.folder / f"{epoch}.quorate"))
        keyed.run(keyed.ask.refresh())
    restore_from(keyed, "a", kits[0])
    keyed.sync("a")
    keyed.announce("a")
    visitor = visit(keyed)
    old, newer = (words(visitor.upload("/backup/test", x.read_bytes(), password=SECRET).text) for x in kits)
    assert ("as outdated as your node" in old, "has your current key shares" in old) == (True, False)
    assert ("NEWER than this node, so keep it" in newer, "make a new backup" in newer) == (True, False)
    assert "restore your newest kit" in newer
    visitor.post("/backup/confirm", place="old stick")
    assert "Copies of your outdated shares: old stick" in read(keyed, "/backup")
    keyed.store("a").shares.lift_quarantine(VAULT)
    for text in (read(keyed, "/"), keyed.command("a", "requests").output):
        assert f"epoch 1 of vault with the id {VAULT}, whose group has reached epoch 3" in text
    keyed.run(keyed.ask.repair("a", eligible=tuple(map(keyed.node_id, "bca"))))
    assert ("OUTDATED" in (text := read(keyed, "/")), "no confirmed copy" in text) == (False, True)


@pytest.mark.parametrize(
    ("code", "epoch", "text"),
    [("rolled_back", 2, "has reached epoch 2"), ("behind_peers", 1, "that your node has not verified")],
)
def test_r30_a_quarantine_alone_makes_a_kit_outdated(keyed, code, epoch, text):
    keyed.store("a").shares.set_quarantine(Quarantine(VAULT, "main", epoch, code, "", 1))
    assert text in SavedCopy(keyed.store("a")).warning


def test_every_kind_of_node_warns_of_an_outdated_backup(keyed):
    def warnings():
        texts = read(keyed, "/"), *(keyed.command("a", *x).output for x in (["requests"], ["anchor", "list"]))
        return {"no confirmed copy" in text for text in texts}

    confirm_copy(keyed.nodes["a"], back_up(keyed))
    assert warnings() == {False}
    keyed.run(keyed.ask.refresh())
    assert warnings() == {True}
    assert read(keyed, "/backup").count("UTC, of outdated shares") == 2
    (folder := keyed.folder / "copied").mkdir()
    options = "--backup-password-file", str(keyed.folder / "a.password"), "--place", "the cloud"
    assert keyed.command("a", "backup", "keep", str(folder), *options).exit_code == 0
    assert warnings() == {False}


def test_a_suspended_rule_looks_suspended(keyed):
    keyed.store("a").set_setting(RESTORED_UNTIL, str(NEVER))
    for text in (save_limit(visit(keyed)), read(keyed, "/rules"), keyed.command("a", "policy").output):
        assert text.count("SUSPENDED after the restore, until you resume") == 1
    keyed.nodes["a"].resume_rules()
    assert "SUSPENDED" not in read(keyed, "/rules")
    keyed.store("a").shares.set_quarantine(Quarantine(VAULT, "main", 2, "rolled_back", "", 1))
    assert "until the quarantine ends" in read(keyed, "/rules")


@pytest.mark.paired
def test_a_limit_shows_how_much_is_used(keyed):
    save_limit(visit(keyed))
    assert "has signed 0 ETH in the last 24 hours" in read(keyed, "/rules")
    keyed.approve(request := pay(keyed, 2, 1), "b")
    sync_until_ended(keyed, request)
    waiting = pay(keyed, 2, 2)
    for text in (
        read(keyed, "/rules"),
        read(keyed, f"/request/{waiting.digest}"),
        keyed.command("a", "policy").output,
    ):
        assert re.search(r"has signed 2\.\d+ ETH in the last 24 hours", text)


def test_the_history_has_the_holders_own_freeze_and_its_end(keyed):
    keyed.store("a").vault_names.set(VAULT, "Payroll")
    freeze(keyed)
    (frozen,) = keyed.store("a").freezes.active(VAULT)
    lift = change_policy(keyed)
    lift.intent = replace(
        lift.intent,
        lifts=(frozen.reference(),),
        min_software="0.4.0",
        not_before=frozen.time,
        expires=frozen.time + DAY,
    )
    keyed.approve(lift, "a", "b")
    keyed.announce()
    assert re.search('lifted a freeze of vault "Payroll".*You froze vault "Payroll"', read(keyed, "/history"))
    page = read(keyed, f"/request/{lift.digest}")
    assert ("frozen lifted" in page, re.search("possibly frozen|never reached", page)) == (True, None)


def test_the_command_line_tells_vaults_apart_by_the_holders_names(keyed):
    request = text_to_sign(keyed)
    keyed.sync("a")
    assert keyed.command("a", "requests").stdout.endswith(f"[vault with the id {VAULT}]\n")
    assert keyed.command("a", "anchor", "name", OTHER, "Payroll").exit_code == 1
    assert keyed.command("a", "anchor", "name", VAULT, "Payroll").exit_code == 0
    for command in (
        "requests",
        f"show {request.digest}",
        "keys",
        "shares",
        "changes list",
        "vault-policy show",
    ):
        assert '"Payroll"' in keyed.command("a", *command.split()).stdout, command
    assert "holders: you, b, c" in keyed.command("a", "keys").stdout


def test_a_card_json_is_named_after_its_folder_or_its_node(world, tmp_path):
    cards = {name: NodeIdentity.generate().card("api") for name in ("dora", "erin", "node")}
    for name, card in cards.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / "card.json").write_text(json.dumps(card.to_json()))
    world.command("a", "pin", *(str(tmp_path / x / "card.json") for x in cards), "--checked-how", "in person")
    labels = world.store("a").pins.labels()
    assert [labels[card.node_id] for card in cards.values()] == ["dora", "erin", cards["node"].node_id]


@pytest.mark.core
@pytest.mark.parametrize("command", [f"anchor export {VAULT}", f"addresses {VAULT} --chain eth", "keys"])
def test_a_command_just_after_success_waits_for_the_busy_node(world, monkeypatch, command):
    world.approve(request := world.open_request())
    while request.state != SUCCEEDED:
        for name in world.names:
            if request.state != SUCCEEDED:
                world.sync(name)
    late = next(name for name in world.names if not world.store(name).anchors.all())
    monkeypatch.setattr("signers.cli.context.time.sleep", lambda _: world.sync(late))
    result = world.command(late, *command.split())
    assert (result.exit_code, bool(result.stdout), "Waiting" in result.stderr) == (0, True, True)
    assert "Waiting" not in world.command(late, "anchor", "export", OTHER).output


def test_a_native_coin_has_no_address_to_verify(keyed):
    coin = replace(BOOK.tokens[0], contract="", symbol="XYZ", chain="chain 777", decimals=18)
    change = change_policy(keyed, book=AddressBook(tokens=(coin,)))
    keyed.sync("a")
    page = read(keyed, f"/request/{change.digest}")
    assert ("verify the decimals" in page, "verify this address" in page) == (True, False)


def test_a_request_that_has_succeeded_gives_no_advice_about_its_earlier_refusal(keyed):
    request = keyed.run(keyed.ask.refresh())
    keyed.store("a").database.execute("UPDATE requests SET verdict = 'refused', code = 'quarantined'")
    assert "If you expect this request" not in read(keyed, f"/request/{request.digest}")


@pytest.mark.core
def test_no_page_of_a_busy_node_shows_internals(recovered):
    world, store = recovered, recovered.store("a")
    visitor = visit(world)
    save_limit(visitor)
    change_policy(
        world, request_lifetime=4 * DAY, book=BOOK, creators={**world.ask.policy.creators, "Sign": ("robot",)}
    )
    approved_then_closed(world, "Unsatisfiable")
    store.shares.delete_pairs()
    pay(world, 1, 1, "a")
    freeze(world)
    store.set_setting(RESTORED_UNTIL, str(NEVER))
    pages = {"hours": visitor.post("/rules/review", **LIMIT, hours="9 to 5").text}
    paths = ["/", "/addresses/unknown", *(x.page for x in FORMS.values() if "*" not in x.page)]
    for path in paths:
        pages[path] = visitor.get(path).text
        paths += {*re.findall(rf'<a [^>]*href="{visitor.prefix}([^"#]*)', pages[path])} - {*paths}
    write_policies(world, f'passkey_alone = ["KeyGen"]\n{ASK_POLICY}', "a")
    pages["passkey"] = visitor.get("/rules").text
    assert "passkey alone can approve" in pages["passkey"]
    write_policies(world, f'{ASK_POLICY}hours = "9 to 5"', "a")
    pages["bad rules"] = visitor.get("/rules").text
    assert sum(path.startswith("/request/") for path in pages) >= 5
    assert '"Hours" must be a time range' in words(pages["hours"])
    # The blocks quote the command line and the holder's file, and backticks mark what the holder must type.
    texts = {path: words(re.sub(r"(?s)<pre.*?</pre>|`[^`]*`", "", page)) for path, page in pages.items()}
    found = {
        path: x[0] for path, text in texts.items() if (x := INTERNALS.search(re.sub(r"\S*[-/]\S*", "", text)))
    }
    assert not found, found
