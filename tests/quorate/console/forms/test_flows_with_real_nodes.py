"""Creating a key and replacing a lost holder with nothing but the console and the nodes' own pages.

The nodes are real and have the default rules. Each holder follows only the links of the progress view.
"""

import re
from contextlib import closing
from html import unescape
from pathlib import Path
from urllib.parse import urlencode

import pytest
from django.contrib.auth.models import User
from django.urls import reverse

from signers.checks.rules import local_policy
from signers.coordinator.transport import PEERS_PATH, HttpTransport
from signers.web.app import PageApp, PageRequest
from tests.quorate.console.browsing import preview_and_submit, response_text
from tests.quorate.console.conftest import browser_of
from tests.quorate.console.requests.live_progress import progress_html, step_states, tasks_by_holder
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.simulation import SYSTEM
from tss.nodes import handlers
from vaults import services as vaults
from vaults.models import Holder, Node

pytestmark = [pytest.mark.story, pytest.mark.django_db]

_ORIGIN = "http://127.0.0.1:47113"
_DEFAULT_RULES = Path(local_policy.__file__).parent.with_name("policy.example.toml")


class Person:
    """A holder who is logged in to the console and to their node's page."""

    def __init__(self, coordinator, name):
        coordinator.join(name, pinned=False)
        (coordinator.folder / name / "policy.toml").write_text(_DEFAULT_RULES.read_text())
        self.name, self.node = name, coordinator.nodes[name]
        self.node_id = self.node.identity.node_id
        Node.objects.filter(pk=self.node_id).update(owner=add_member(coordinator, name, "approver"))
        self.console = browser_of(name)
        self._app, self._cookie = PageApp(self.node, (_ORIGIN,)), ""
        login = self._send("POST", "/open", {"code": self._app.access_code})
        self._cookie = login.headers["Set-Cookie"].partition(";")[0]
        self._prefix = login.headers["Location"].rstrip("/")

    def _send(self, method, path, form=None):
        headers = {"Host": _ORIGIN.removeprefix("http://"), "Origin": _ORIGIN, "Cookie": self._cookie}
        headers |= {"Sec-Fetch-Site": "", "Sec-Fetch-Mode": ""}
        return self._app.respond(PageRequest(method, path, headers, urlencode(form or {}).encode()))

    def follow_tasks(self, request):
        """Open each link of the holder's tasks, and confirm every fingerprint or approval on its page."""
        tasks = tasks_by_holder(progress_html(self.console, request))[self.name]
        for path in re.findall(rf'href="{_ORIGIN}([^"]+)"', tasks):
            self.node.sync_once(0)
            page = self._send("GET", self._prefix + path)
            assert page.status == 200, page.text
            for action, body in re.findall(
                r'<form method="post" action="([^"]+)"[^>]*>(.*?)</form>', page.text, re.S
            ):
                if re.search("read out this fingerprint|>Approve<", body):
                    fields = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', body)
                    form = {name: unescape(value) for name, value in fields} | {"how": "by telephone"}
                    answer = self._send("POST", action, form)
                    assert answer.status == 303, answer.text


def add_member(coordinator, name, role):
    user = User.objects.create(username=name)
    return vaults.add_member(
        actor=SYSTEM, organisation=coordinator.organisation, user=user, role=role, name=name
    )


@pytest.fixture
def coordinator(tmp_path, monkeypatch):
    """An organisation without nodes. The requests of the nodes' pages reach the coordinator without HTTP."""

    def call(transport, path, body, wait_s):
        content, headers = transport._sign_request(path, body)
        node_id, time, signature = (headers[f"X-Quorate-{name}"] for name in ("Node", "Time", "Signature"))
        handle = handlers.handle_peers if path == PEERS_PATH else handlers.handle_anchor
        return handle(handlers.NodeRequest(node_id, path, int(time), bytes.fromhex(signature), content))

    monkeypatch.setattr(HttpTransport, "call", call)
    with closing(CoordinatorWithRealNodes(tmp_path)) as made:
        yield made


def complete(coordinator, request, people, problems):
    """Check the problems that the progress view reports, and let everybody follow it until the success."""
    for _ in range(3):
        coordinator.step(request)
    tasks = tasks_by_holder(progress_html(people[0].console, request))
    assert {name: re.findall(r'q-tag-warn">(.*?)<', html) for name, html in tasks.items()} == problems
    for person in people:
        person.follow_tasks(request)
    assert coordinator.run(request).state == "Succeeded", coordinator.logs()
    assert set(step_states(progress_html(people[0].console, request))) == {"done"}


def test_a_key_is_created_and_a_lost_holder_is_replaced_on_web_pages(coordinator):
    alice, bob, carol = people = [Person(coordinator, name) for name in ("Alice", "Bob", "Carol")]
    add_member(coordinator, "olga", "operator")
    olga, unpinned = browser_of("olga"), ["fingerprints not compared"]
    form = {"name": "Payroll", "key_share_holders": [each.node_id for each in people], "threshold": 2}
    request = preview_and_submit(olga, "new_vault", coordinator.organisation.id, **form)
    complete(coordinator, request, people, {"Alice": unpinned, "Bob": unpinned, "Carol": unpinned})

    coordinator.nodes.pop("Bob").store.close()
    dave, replace = Person(coordinator, "Dave"), reverse("desk:replace", args=[bob.node_id])
    (choice,) = re.findall(r'name="new_tss_node_id" value="(\w+)"', response_text(olga.get(replace)))
    page = response_text(olga.post(replace, {"new_tss_node_id": choice}, follow=True))
    reshare = re.search(r'href="([^"]+)">Change holders<', page)[1]
    checked = re.findall(r'value="(\w+)"[^>]* checked', response_text(olga.get(reshare)))
    ids = request.vault_id, request.target_group_id
    request = preview_and_submit(olga, "reshare", *ids, key_share_holders=checked, threshold=2)
    problems = {"Alice": unpinned, "Carol": unpinned, "Dave": ["has not joined the vault"]}
    complete(coordinator, request, [alice, carol, dave], problems)
    assert set(Holder.objects.values_list("node__name", flat=True)) == {"Alice", "Carol", "Dave"}
    assert "nothing to replace" in response_text(olga.get(replace))
