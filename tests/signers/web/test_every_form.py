"""Each form in the route map does what it showed, once. A new form fails here until it has a case."""

import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from html import unescape
from json import dumps
from pathlib import Path
from urllib.parse import quote

import pytest

from signers.backups.automatic import AutomaticBackups
from signers.backups.saved_copy import SavedCopy
from signers.coordinator.responses import ListedPeer
from signers.desktop.node_page import AppControls, DesktopPage
from signers.desktop.welcome import WelcomePage
from signers.errors import NodeError
from signers.store.identity import NodeIdentity
from signers.store.tables.shares import Quarantine
from signers.web.form_routes import FORMS, find_form
from signers.web.rendering import TEMPLATES, PageResponse
from signers.workflow.notifications import notification_transport
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.backup_files import PASSWORD, back_up
from tests.signers.desktop.pages import ORIGIN, LinkedPage, Visitor
from tests.signers.holder_actions import (
    approve_and_withhold,
    change_policy,
    freeze,
    list_payroll,
    write_policies,
)
from tests.signers.many_vaults import open_key_gen
from tests.signers.pairing_relay import entry_of, origin_of, stranger
from tests.signers.sign_requests import request_payment
from tests.signers.web.page_client import LIMIT
from tests.signers.world import ASK_POLICY, VAULT
from tests.wire.outside_builders import approver
from wire.holders.pairing import PairingProposal

TYPED, SECRET = "typed by me", PASSWORD.value.decode()
ADDRESS = "http://127.0.0.1:1/topic"


class Scene:
    """Node a with a key, and a browser that is logged in to its page."""

    def __init__(self, world, monkeypatch, make_world):
        self.world, self.node, self.store = world, world.nodes["a"], world.store("a")
        self.patch, self.make_world, self.outside = monkeypatch.setattr, make_world, []
        self.peers = [ListedPeer("Dora", NodeIdentity.generate().card("api"))]
        self.patch(self.node, "unpinned_peers", lambda: self.peers)
        self.patch(self.node, "_send_freezes", lambda freezes: None)
        self.patch(notification_transport, "make_sender", lambda address: self.outside.append)
        self.visitor = Visitor(LinkedPage(self.node))

    def get(self, path):
        return self.visitor.get(path).text

    def send(self, page, path, **typed):
        """Submit the page's first form that fits the route, as a browser does."""
        action, fields = self.fill(page, path, typed)
        return self.submit(action, fields)

    def submit(self, action, fields):
        if "file" in fields:
            return self.visitor.upload(action, **fields)
        return self.visitor.post(action, **fields)

    def fill(self, page, path, typed):
        action = re.escape(self.visitor.prefix) + f"({path.replace('*', '[^/]+?')})"
        form = re.search(rf'<form method="post" action="{action}"[^>]*>(.*?)</form>', page, re.DOTALL)
        hidden = re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)">', form[2])
        return form[1], {name: unescape(value) for name, value in hidden} | typed

    def state(self):
        """Return everything that a form can change."""
        database = self.store.database
        tables = {name for (name,) in database.rows("SELECT name FROM sqlite_master WHERE type = 'table'")}
        rows = {x: database.rows(f"SELECT * FROM {x}") for x in tables - {"sqlite_sequence"}}  # noqa: S608
        # A restore test and the clock leave traces that are no effect of a form.
        rows["settings"] = [x for x in rows["settings"] if not re.search("high_water|tested|attempts", x[0])]
        rows["page_sessions"] = self.visitor.get("/log").status == 403
        run = getattr(getattr(self.visitor.page, "_pairing", None), "_run", None)
        files = self.node.policy_path.read_text(), sorted(self.world.folder.glob("a.backups/*"))
        return rows, files, list(self.outside), id(run), run and run.has_ended

    def request(self, *approvers):
        self.other, request = request_payment(self.world, 1), request_payment(self.world, 2)
        self.world.sync("a")
        if approvers:
            self.world.approve(request, *approvers)
        return self.get(f"/request/{request.digest}")

    def bulk(self):
        for number in range(2):
            open_key_gen(self.world, number)
        self.world.sync("a")
        return self.get("/bulk")

    def suggest_name(self, name="Payroll"):
        self.world.mailbox.vault_names = {VAULT: name}

    def refresh(self):
        self.world.run(self.world.ask.refresh())

    def after(self, prepare, path):
        prepare()
        return self.get(path)

    def desktop(self, path):
        record = self.outside.append
        stop = lambda: record("quit") or PageResponse(200, "")  # noqa: E731
        self.patch("signers.desktop.node_page.describe_overrides", lambda folder: "a proxy")
        self.patch("signers.desktop.node_page.forget_overrides", record)
        self.visitor = Visitor(
            DesktopPage(self.node, AppControls((ORIGIN,), 0, Path("log"), list, record, stop))
        )
        return self.get(path)

    def welcome(self, path):
        def create(*arguments):
            if self.outside:
                raise NodeError("already_initialised", "this folder already contains a node")
            self.outside.append(arguments)

        self.visitor = Visitor(WelcomePage(create, create, None))
        return self.get(path)

    def set_password(self, password=SECRET):
        AutomaticBackups(self.node).set_password(password.encode())

    def kit(self):
        return {"file": back_up(self.world).read_bytes(), "password": SECRET}

    def make_kit(self):
        shutil.rmtree(self.world.folder / "a.backups", ignore_errors=True)
        assert self.visitor.post("/backup/save", password=SECRET, again=SECRET).status == 200

    def set_address(self, address=ADDRESS):
        self.node.notifier.address = address

    def quarantine(self, epoch=2):
        self.store.shares.set_quarantine(
            Quarantine(VAULT, "main", epoch, "rolled_back", "a set is missing", 1)
        )

    def propose(self, name="Payroll"):
        entries = entry_of("a", self.world.card("a")), stranger("Dora")
        key = self.node.anchor(VAULT).vault_fingerprint_hash()
        proposal = PairingProposal(VAULT, name, key, "main", 2, entries)
        self.world.mailbox.pairing.shown = {self.world.node_id("a"): proposal}

    def pair(self):
        self.send(self.after(self.propose, "/pairing"), "/pairing")
        return self.get("/pairing")

    def offer_vault(self):
        other = self.make_world("p", "q")
        request = other.run(other.open_request(manifest=other.manifest(vault_id="other", group_id="group")))
        self.world.mailbox.pairing.origin = origin_of(request)

    def review(self, **changes):
        return self.visitor.post("/rules/review", **LIMIT | changes).text

    def save_rule(self):
        self.send(self.review(), "/rules/save")

    def withhold(self):
        self.change = approve_and_withhold(self.world, change_policy(self.world, required_approvals=3), "a")

    def unread_policy(self):
        self.world.approve(change := change_policy(self.world, required_approvals=2), "b", "c")
        self.world.announce()
        self.world.ask.policy = change.new_policy
        self.store.database.execute("DELETE FROM facts")

    def list_approver(self):
        self.world.approve(change_policy(self.world, approvers=(approver("Olga"),)), "a", "b")
        self.world.announce()

    def obsolete_kit(self):
        self.patch(SavedCopy, "is_obsolete", True)
        return self.desktop("/app")

    def password_page(self):
        self.desktop("/app")
        self.password = self.visitor.read_password()
        return self.get("/setup/password")


@dataclass
class Case:
    """The page with a form, what the holder types, and a change after which the form must be refused.

    A form without `change` has no subject, so it must still work after the vault has changed.
    """

    page: Callable[[Scene], str]
    typed: dict | Callable[[Scene], dict] = field(default_factory=dict)
    change: Callable[[Scene], object] | None = None


def add_passkey(s):
    s.node.add_passkey(Authenticator().credential("Phone"))


def passkey_link(s):
    s.patch(s.node.transport, "account_passkeys", list, raising=False)
    return s.get(f"/passkeys/add?credential={quote(dumps(Authenticator().credential('Phone').to_json()))}")


OLD_RULES = ASK_POLICY.replace("version = 7", "version = 6")
CASES = {
    "/log-out": Case(lambda s: s.get("/")),
    "/log-out-all": Case(lambda s: s.get("/")),
    "/request/*/approve": Case(Scene.request, change=lambda s: s.world.approve(s.other, "a")),
    "/request/*/reject": Case(Scene.request, {"reason": TYPED}),
    "/request/*/withdraw": Case(lambda s: s.request("a")),
    "/bulk/approve": Case(
        Scene.bulk, change=lambda s: write_policies(s.world, ASK_POLICY.replace('"ask"', '"node"'))
    ),
    "/bulk/reject": Case(Scene.bulk, {"reason": TYPED}),
    "/holders": Case(
        lambda s: s.get("/holders"),
        {"how": "by video"},
        lambda s: s.peers.append(replace(s.peers.pop(), name="Eve")),
    ),
    "/holders/unpin": Case(lambda s: s.get("/holders")),
    "/holders/rename": Case(
        lambda s: s.get("/holders"),
        {"name": TYPED},
        lambda s: s.send(s.get("/holders"), "/holders/rename", name="from another tab"),
    ),
    "/passkeys/add": Case(passkey_link),
    "/passkeys/remove": Case(lambda s: s.after(lambda: add_passkey(s), "/passkeys")),
    "/messages": Case(lambda s: s.get("/messages"), {"address": ADDRESS}),
    "/messages/arrived": Case(
        lambda s: s.visitor.post("/messages", address=ADDRESS).text,
        change=lambda s: s.set_address(f"{ADDRESS}2"),
    ),
    "/messages/off": Case(
        lambda s: s.after(s.set_address, "/messages"), change=lambda s: s.set_address(f"{ADDRESS}2")
    ),
    "/pairing": Case(lambda s: s.after(s.propose, "/pairing"), change=lambda s: s.propose("Other")),
    "/pairing/cancel": Case(Scene.pair),
    "/pairing/mismatch": Case(Scene.pair),
    "/pairing/confirm": Case(
        Scene.pair, {"entry-2": "on", "vault_name": "Mine"}, lambda s: s.visitor.post("/pairing/cancel")
    ),
    "/vault/*": Case(
        lambda s: s.after(s.offer_vault, "/vault/other"),
        {"how": "by video"},
        lambda s: s.after(s.offer_vault, "/vault/other"),
    ),
    "/name/*": Case(
        lambda s: s.get("/vaults"), {"name": TYPED}, lambda s: s.store.vault_names.set(VAULT, "X")
    ),
    "/names": Case(lambda s: s.after(s.suggest_name, "/names"), change=lambda s: s.suggest_name("Other")),
    "/policy/*": Case(
        lambda s: s.after(s.unread_policy, f"/policy/{VAULT}"), change=lambda s: list_payroll(s.world)
    ),
    "/approver/*": Case(lambda s: s.after(s.list_approver, f"/policy/{VAULT}")),
    "/freeze/*": Case(lambda s: s.get(f"/freeze/{VAULT}"), {"reason": TYPED}),
    "/freeze-all": Case(lambda s: s.get("/freeze-all"), {"reason": TYPED}),
    "/erasures/*": Case(
        lambda s: s.after(
            lambda: s.visitor.post(f"/erasures/{VAULT}", confirmed="pause"), f"/erasures/{VAULT}"
        ),
        {"confirmed": "resume"},
        Scene.refresh,
    ),
    "/lift": Case(
        lambda s: s.after(s.withhold, "/vaults"),
        change=lambda s: s.store.pending_changes.lift(s.change.digest),
    ),
    "/backup/save": Case(
        lambda s: s.get("/backup"), {"password": SECRET, "again": SECRET}, Scene.set_password
    ),
    "/backup/download": Case(lambda s: s.after(s.set_password, "/backup"), {"password": SECRET}),
    "/backup/test": Case(lambda s: s.get("/backup"), Scene.kit, Scene.refresh),
    "/backup/confirm": Case(
        lambda s: s.after(s.make_kit, "/backup"), {"place": TYPED}, lambda s: (s.refresh(), s.make_kit())
    ),
    "/backup/destroyed": Case(Scene.obsolete_kit),
    "/repairs": Case(
        lambda s: s.after(s.quarantine, "/repairs"), {"confirmed": "quarantine"}, lambda s: s.quarantine(3)
    ),
    "/repairs/review": Case(
        lambda s: s.after(s.withhold, "/repairs"), lambda s: {"request": s.change.digest}
    ),
    "/rules/form": Case(Scene.review),
    "/rules/change": Case(
        lambda s: s.after(s.save_rule, "/rules"), change=lambda s: write_policies(s.world, ASK_POLICY)
    ),
    "/rules/review": Case(lambda s: s.get("/rules/form"), LIMIT),
    "/rules/save": Case(Scene.review, change=lambda s: write_policies(s.world, f"{ASK_POLICY}delay = 60\n")),
    "/rules/upgrade": Case(
        lambda s: s.after(lambda: write_policies(s.world, OLD_RULES), "/rules/upgrade"),
        change=lambda s: write_policies(s.world, f"{OLD_RULES}delay = 60\n"),
    ),
    "/setup/skip": Case(lambda s: s.desktop("/messages")),
    "/setup/password": Case(Scene.password_page, lambda s: {"password": s.password}, Scene.set_password),
    "/setup/new-password": Case(lambda s: s.desktop("/app"), change=Scene.set_password),
    "/app/start-at-login": Case(lambda s: s.store.set_setting("manual_start", "1") or s.desktop("/app")),
    "/app/manual-start": Case(lambda s: s.desktop("/app")),
    "/app/forget-network": Case(lambda s: s.desktop("/app")),
    "/quit": Case(lambda s: s.desktop("/app")),
    "/join": Case(lambda s: s.welcome("/"), {"link": TYPED}, lambda s: s.outside.append("a node")),
    "/restore": Case(
        lambda s: s.welcome("/restore"),
        lambda s: s.kit() | {"retired": "on"},
        lambda s: s.outside.append("a node"),
    ),
    "/recover": Case(lambda s: s.welcome("/recover"), lambda s: s.kit() | {"offline": "on"}),
}


@pytest.fixture
def scene(keyed, monkeypatch, make_world):
    return Scene(keyed, monkeypatch, make_world)


def load_form(scene, path):
    case = CASES[path]
    page = case.page(scene)
    return scene.fill(page, path, case.typed(scene) if callable(case.typed) else case.typed)


def test_the_route_map_has_the_forms_of_all_templates_and_no_other_path_accepts_one(scene):
    assert CASES.keys() == FORMS.keys()
    for name in set(TEMPLATES.list_templates()) - {"login.html"}:
        text = re.sub(
            r'" ~ [\w.|]+( ~ ")?',
            lambda x: "*" + '"' * (not x[1]),
            TEMPLATES.loader.get_source(TEMPLATES, name)[0],
        )
        paths = re.findall(r'(?:form\(|action="\{\{ prefix \}\})"?(/[^"]*)', text)
        assert [path for path in paths if not find_form(path)] == [], name
    assert scene.visitor.post("/rules/form").status == 200
    scene.patch("signers.web.form_routes.FORMS", {})
    assert scene.visitor.post("/rules/form").status == 405


@pytest.mark.parametrize("path", FORMS)
def test_a_repeated_form_does_nothing(scene, path):
    action, fields = load_form(scene, path)
    before = scene.state()
    assert scene.submit(action, fields).status < 400
    assert (scene.state() == before) == FORMS[path].reads
    before = scene.state()
    scene.submit(action, fields)
    assert scene.state() == before


@pytest.mark.parametrize("path", FORMS)
def test_a_form_whose_subject_has_changed_is_refused_and_keeps_what_was_typed(scene, path):
    action, fields = load_form(scene, path)
    if (change := CASES[path].change) is None:
        scene.store.vault_names.set(VAULT, "Renamed")
        freeze(scene.world, "a")
        assert scene.submit(action, fields).status < 400
        return
    change(scene)
    before, response = scene.state(), scene.submit(action, fields)
    after = scene.state()
    for each in (before, after):
        del each[0]["log"]  # A wrong password is logged.
    assert (response.status in (400, 409), after) == (True, before)
    assert (f'value="{TYPED}"' in response.text) == (TYPED in fields.values())


@pytest.mark.core
def test_an_old_form_does_not_undo_a_later_one_after_a_restart(scene):
    scene.desktop("/app")
    action, fields = load_form(scene, "/passkeys/add")
    scene.submit(action, fields)
    scene.send(scene.get("/passkeys"), "/passkeys/remove")
    scene.visitor.page = DesktopPage(scene.node, scene.visitor.page._controls)
    assert "Already done" in scene.submit(action, fields).text
    assert scene.store.card().credentials == ()


def test_a_rule_is_reviewed_again_if_a_name_in_it_stands_for_another_address(scene):
    list_payroll(scene.world)
    action, fields = scene.fill(scene.review(any_recipient="", to="payroll"), "/rules/save", {})
    book = scene.world.ask.policy.book
    payees = tuple(replace(x, address="0x" + "12" * 20) if x.name == "payroll" else x for x in book.payees)
    scene.world.approve(change_policy(scene.world, book=replace(book, payees=payees)), "a", "b")
    scene.world.announce()
    review = scene.submit(action, fields)
    assert (review.status, "12" * 20 in review.text, len(scene.node.policy().rules)) == (409, True, 1)
    assert scene.send(review.text, "/rules/save").status == 303


def test_a_failed_join_keeps_the_link_and_the_unticked_box(scene):
    page = scene.welcome("/")
    scene.outside.append("a node")
    assert ("checked" in page, "checked" in scene.send(page, "/join", link=TYPED).text) == (True, False)
