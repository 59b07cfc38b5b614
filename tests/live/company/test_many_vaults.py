"""A company sets up many vaults and replaces a holder in all of them, with the same effort for any number.

The nodes have the example policy, and know nothing of each other. An action is one API call of the
administrator, or one command with which a holder pairs, approves or saves a backup.
"""

import json
import os
import shutil
import subprocess
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from client import Quorate
from quickstart.nodes import DemoNode, in_parallel
from quickstart.processes import ROOT
from tests.live.stack import Stack

MAIN, SIGNING, RECOVERY = ["alice", "bob", "carol"], ["server1", "server2"], ["dave", "erin", "frank"]
LEAVER, SUCCESSOR = "carol", "grace"
PREPARE = """
import json, sys, django
django.setup()
from vaults import services
from vaults.actors import Actor
from vaults.models import Organisation
from vaults.scopes import KNOWN_SCOPES
own = {"actor": Actor.system("tests"), "organisation": Organisation.objects.get()}
made = {"secret": services.generate_api_key(**own, name="admin", scopes=KNOWN_SCOPES).secret}
for name in sys.argv[1:]:
    user = services.create_user(actor=own["actor"], username=name, password="a long password")
    member = services.add_member(**own, user=user, role="approver", name=name)
    code = services.create_enrolment_code(**own, name=name, owner=member)
    made[name] = {"id": str(member.pk), "code": code}
print(json.dumps(made))
"""


class Company:
    """Nine people with enrolled nodes, and the count of their actions."""

    def __init__(self, stack, size):
        self.stack, self.size, self.actions, self._patience = stack, size, Counter(), 60 + 30 * size
        names = [*MAIN, *SIGNING, *RECOVERY, SUCCESSOR]
        self.members = json.loads(stack.python("-c", PREPARE, *names))
        self.api = Quorate(f"{stack.url}/v2", self.members.pop("secret"), stack.response_key)
        stack.nodes = {name: DemoNode(name, stack.folder / "nodes" / name) for name in names}
        self.ids = dict(zip(names, in_parallel(self._enrol, names), strict=True))
        for name in names:
            stack.start_node(name)
        self.wait_for(lambda: all(x["online"] for x in self.api.get("/nodes")["data"]), "the nodes")

    def _enrol(self, name):
        node = self.stack.nodes[name]
        node.run_command("init", "--kind", "api")
        shutil.copy(ROOT / "signers/checks/policy.example.toml", node.folder / "policy.toml")
        node.run_command("enrol", self.stack.url, self.members[name]["code"])
        return json.loads(node.run_command("info", "--json"))["card"]["node_id"]

    def wait_for(self, probe, what):
        return self.stack.wait_for(probe, what, self._patience)

    def group(self, names):
        return {"tss_node_ids": [self.ids[name] for name in names], "threshold": 2}

    def call(self, path, body):
        self.actions["call"] += 1
        return self.api.post(path, body)

    def type_in(self, name, command, answers):
        done = subprocess.run(
            self.stack.nodes[name].command(*command),
            input="".join(f"{each}\n" for each in answers),
            cwd=ROOT,
            capture_output=True,
            text=True,
            timeout=self._patience,
            check=False,
        )
        assert done.returncode == 0, (name, done.stdout[-3000:], done.stderr[-3000:])
        return done.stdout

    def pair(self, names, voucher):
        """Hold one call. A joining holder names the number of the current holder who vouches."""
        self.actions["pair"] += len(names)
        with ThreadPoolExecutor(len(names)) as people:
            list(people.map(lambda name: self.type_in(name, ["pair"], ["y"] * len(names) + [voucher]), names))

    def approve(self, names):
        """Let each holder answer one question, when their node has verified all requests of the stage."""
        for name in names:
            listed = f"In these {self.size} vaults:"
            self.wait_for(
                lambda x=name, y=listed: y in self.type_in(x, ["bulk", "list"], []), f"{name}'s list"
            )
            self.actions["approve"] += 1
            assert f"approved {self.size} of {self.size}" in self.type_in(name, ["bulk", "approve"], ["y"])

    def back_up(self, names, epochs):
        """Let each holder save one backup, when their node has the given epoch in every vault."""
        for name in names:
            node = self.stack.nodes[name]
            self.wait_for(
                lambda x=node: [key["epoch"] for key in x.held_keys()] == [epochs] * self.size, name
            )
            self.actions["backup"] += 1
            node.back_up(self.stack.folder / f"{name}-{epochs}.quorate")

    def await_stage(self, change_id, stage, state):
        def is_reached():
            items = self.api.get(f"/bulk_changes/{change_id}")["items"]
            assert not any(each["state_reason"] for each in items), [x for x in items if x["state_reason"]]
            return [each["state"] for each in items if each["stage"] == stage] == [state] * self.size

        self.wait_for(is_reached, f"stage {stage} to be {state}")

    def take_actions(self, what, began):
        actions, self.actions = self.actions, Counter()
        print(f"{what} of {self.size} vaults: {time.monotonic() - began:.0f} s, {dict(actions)}")
        return actions


@pytest.fixture
def empty_stack(tmp_path):
    stack = Stack(tmp_path, proxied=False)
    stack.nodes = {}
    try:
        stack.start()
        yield stack
    finally:
        stack.close()


@pytest.mark.parametrize(
    "size",
    [
        pytest.param(20, marks=[pytest.mark.story, pytest.mark.timeout(1800)], id="story"),
        pytest.param(
            int(os.environ.get("QUORATE_CAMPAIGN_VAULTS", "200")),
            marks=[pytest.mark.campaign, pytest.mark.timeout(14400)],
            id="campaign",
        ),
    ],
)
def test_the_effort_of_a_set_up_and_of_a_departure_does_not_grow_with_the_vaults(empty_stack, size):
    company, began = Company(empty_stack, size), time.monotonic()
    groups = {"main": MAIN, "signing": SIGNING, "recovery": RECOVERY}
    body = {
        "type": "CreateVaults",
        "external_id": "company",
        "names": [f"Unit {number}" for number in range(size)],
        "policy": {"erase_grace": 0},
        **{name: company.group(holders) for name, holders in groups.items()},
    }
    change_id = company.call("/bulk_changes", body)["bulk_change_id"]
    for stage, holders in enumerate(groups.values(), start=1):
        company.await_stage(change_id, stage, "AwaitingApproval")
        on_call = holders if stage == 1 else [*holders, *MAIN]
        company.pair(on_call, voucher=len(on_call))
        company.approve(holders if stage == 1 else [*holders, *MAIN[:2]])
        company.await_stage(change_id, stage, "Succeeded")
    company.back_up([*MAIN, *SIGNING, *RECOVERY], 1)
    actions = company.take_actions("The set-up", began)
    # A backup is needed once for each node, however its shares came about.
    assert actions.pop("backup") == 8
    assert actions.total() <= 30

    began, path = time.monotonic(), f"/members/{company.members[LEAVER]['id']}/offboarding"
    empty_stack.kill(f"node-{LEAVER}")
    pair = {"tss_node_id": company.ids[LEAVER], "new_tss_node_id": company.ids[SUCCESSOR]}
    started, staying = company.call(path, {"replacements": [pair]}), [*MAIN[:2], SUCCESSOR]
    assert started["missing"]["replacements"] == size
    company.await_stage(started["bulk_change_ids"][0], 1, "AwaitingApproval")
    company.pair(staying, voucher=1)
    company.approve(staying)
    company.await_stage(started["bulk_change_ids"][0], 1, "Succeeded")
    assert company.api.get(path)["missing"]["erasures"] == size
    company.back_up(staying, 2)
    company.wait_for(lambda: company.api.get(path)["state"] == "Finished", "the erasure of the old shares")
    company.call(f"/nodes/{company.ids[LEAVER]}/retire", {})
    assert company.take_actions("The departure", began).total() <= 15
    assert len(keys := empty_stack.stored_keys(SUCCESSOR)) == 2 * size
    assert keys == empty_stack.stored_keys("server1") == empty_stack.stored_keys("frank")

    began = time.monotonic()
    company.type_in(MAIN[0], ["freeze", "--all"], ["y"])
    company.wait_for(
        lambda: company.type_in("server1", ["changes", "list"], []).count("FROZEN") == size, "the freezes"
    )
    company.take_actions("The freeze", began)
