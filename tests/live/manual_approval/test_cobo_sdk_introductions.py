"""Node introductions when Cobo's SDK is the only client and nodes have the policy that `join` writes.

Holders compare fingerprints as rarely as that policy allows: two of them for each new node (R5), and the new
node's operator with one holder (R6).
"""

import re
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from quickstart.nodes import DemoNode, DemoNodeError
from signers.checks.rules import local_policy
from tests.live.sdk_runner import NEWEST, assert_documented, assert_keys, python_sdk, run_on_stack
from tests.live.stack import Stack

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

MAIN, JOINING = ("alice", "bob", "carol"), ("frank", "gina")
# Who compares whose fingerprint; bob is in no group that recovers the key.
COMPARE = {"alice": JOINING, "bob": JOINING, "frank": ("bob",)}
EXAMPLE = Path(local_policy.__file__).parent.with_name("policy.example.toml").read_text()
# But for the day that passes before a Recovery.
RULES = EXAMPLE.replace("# introductions", "introductions").replace("delay = 86400", "delay = 0")


@pytest.fixture
def nodes(stack: Stack) -> Iterator[dict[str, DemoNode]]:
    """The nodes that create the key, which have pinned each other, and two unknown nodes."""
    found = {name: stack.nodes[name] for name in MAIN}
    for name in JOINING:
        found[name] = DemoNode(name, stack.folder / "nodes" / name)
        code = stack.manage("create_enrolment_code", "--name", name)["code"]
        stack.node_ids[name] = found[name].create(
            coordinator=stack.url, code=code, service=False, action="ask"
        )
    with _set_manual_policy(found):
        for name in JOINING:
            stack.processes.start(f"node-{name}", found[name].command("run"))
        yield found
        for name in JOINING:
            stack.processes.kill(f"node-{name}")
            del stack.node_ids[name]


@contextmanager
def _set_manual_policy(nodes: dict[str, DemoNode]) -> Iterator[None]:
    for node in nodes.values():
        (node.folder / "policy.toml").write_text(RULES)
    yield
    for node in nodes.values():
        node.write_policy("ask")


class NodeOperators:
    """The operators of the nodes, who act on what their own nodes display."""

    def __init__(self, stack: Stack, nodes: dict[str, DemoNode]) -> None:
        self.nodes = nodes
        self.names = {stack.node_ids[name]: name for name in nodes}
        # (who, whose fingerprint): a node takes a moment to look again at what it refused.
        self.compared = set[tuple[str, str]]()

    def look(self) -> None:
        """Each of them, once."""
        for name, node in self.nodes.items():
            for line in node.run_command("requests").splitlines():
                request_id, _, status = line.split(maxsplit=2)
                if status.startswith("awaiting your approval"):
                    self.approve(node, request_id)
                elif status.startswith("refused: no_anchor"):
                    self.join(name, re.findall(r"anchor join ([\w-]+)", status)[0])
                elif status.startswith("refused: unpinned_node"):
                    self.compare(name, status)

    def approve(self, node: DemoNode, request_id: str) -> None:
        """The request is over, or already forgotten, if others were enough while this person was reading."""
        try:
            node.run_command("approve", request_id, "--yes")
        except DemoNodeError as error:
            if not re.search(r"unknown_request|already_ended.*Succeeded", str(error)):
                raise

    def compare(self, name: str, refusal: str) -> None:
        """Compare the fingerprints in the refusal that this holder is responsible for, and pin them."""
        for node_id, code in re.findall(r"(quo\w+) with fingerprint ([0-9a-f ]{79})", refusal):
            other = self.names[node_id]
            if other in COMPARE.get(name, ()) and self.is_new(name, other):
                assert code in self.nodes[other].run_command("info")
                card = str(self.nodes[other].card_path())
                said = self.nodes[name].run_command("pin", card, "--checked-how", "telephone")
                assert ("your node tells the other holders" in said) == bool(self.nodes[name].held_keys())

    def join(self, name: str, vault_id: str) -> None:
        """Ask alice for the vault's fingerprint."""
        if not self.is_new(name, vault_id):
            return
        line = self.nodes[name].command("anchor", "join", vault_id, "--checked-how", "telephone")
        joined = subprocess.run(line, input="y\n", capture_output=True, text=True, check=False)
        assert joined.returncode == 0, joined.stderr
        (code,) = re.findall(r"Vault \S+:\n +fingerprint +([0-9a-f ]{79})\n", joined.stdout)
        assert code in self.nodes["alice"].run_command("anchor", "list")

    def is_new(self, name: str, other: str) -> bool:
        """Return whether this fingerprint is still to be compared, and record it as compared."""
        known = (name, other) in self.compared
        self.compared.add((name, other))
        return not known


def test_r5_introduced_nodes_get_from_key_gen_to_recovery_without_pinning_every_peer(
    stack: Stack, nodes: dict[str, DemoNode]
) -> None:
    people = NodeOperators(stack, nodes)
    with ThreadPoolExecutor(1) as pool:
        story = pool.submit(run_on_stack, stack, python_sdk(NEWEST, "introduce"), wait_s=150)
        while not story.done():
            people.look()
            time.sleep(0.5)
    seen = story.result()
    assert_documented(seen)
    for step in ("key_gen", "signing_key", "recovery_key", "recovered"):
        assert seen.results[f"{step}_end"]["status"] == "Success"
    assert_keys(stack, seen.results["vault_at_the_end"], MAIN)
    # Nobody has compared more than that, and each node tells who has.
    known = {name: node.run_command("pins") for name, node in nodes.items()}
    assert "checked:" not in known["gina"]
    for name, other, by in (("carol", "frank", ("alice", "bob")), ("gina", "bob", ("alice", "frank"))):
        (line,) = [each for each in known[name].splitlines() if each.startswith(stack.node_ids[other])]
        assert "NOT PINNED  (compared by " in line
        # Whom it has pinned itself a node calls by name.
        assert all(each in line or stack.node_ids[each] in line for each in by)
