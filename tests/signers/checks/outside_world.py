"""Real nodes without a coordinator, in a vault whose large payments need outside approvals (R42).

The Main group is a, b and c, and c's card needs a passkey. The Signing group is d and e. The policy lists
Olga, Omar and Eve, but Eve's passkey is also on the card of e. A payment above 10 ETH needs two approvals.
The tests that use the fixtures need the marker `paired`.
"""

from contextlib import closing
from dataclasses import replace
from functools import cache
from pathlib import Path
from tempfile import mkdtemp

import pytest

from signers.checks.governance import seen_policies
from signers.coordinator.responses import StartOrder
from signers.errors import RefusalError
from tests.chains.evm_builders import BOOK, ETH, PAYEE, transaction
from tests.signers.builders import vault_policy
from tests.signers.group_ids import fixed_group_id
from tests.signers.holder_actions import write_policies
from tests.signers.main_proofs import with_main_proof
from tests.signers.world import ASK_POLICY, GROUP, VAULT, World, now_ms
from tests.wire.batch_builders import evm_batch
from tests.wire.outside_builders import approver, approver_vote, tier
from tests.wire.passkey_builders import authenticator
from wire.votes.approval import NodeApproval

SIGNING = fixed_group_id(VAULT, "de", "signing")
APPROVERS = tuple(map(approver, ("Olga", "Omar", "Eve")))
POLICY = vault_policy(book=BOOK, spending=(tier(10, 2),), approvers=APPROVERS)
RULE = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\nrequesters = ["*"]\naction = "auto"\n'
SMALL = f'{RULE}per_day = {{ ETH = "5" }}\n'
BY_HOLDERS = f'{RULE}outside_approvals = 2\nper_day = {{ ETH = "120", BTC = "1" }}\n'
LARGE = f'{BY_HOLDERS}to = ["payroll"]\nmost = {{ ETH = "100" }}\n'


@cache
def _template(base_folder):
    folder = Path(mkdtemp(prefix="outside", dir=base_folder))
    with closing(World(folder / "world", "abcde", is_fixed=True)) as made:
        made.nodes["e"].add_passkey(authenticator("Eve").credential())
        made.nodes["c"].add_passkey(authenticator("C").credential())
        made.nodes["c"].set_method("both")
        made.ask.policy = POLICY
        run(made, made.open_request(manifest=made.manifest("abc"), policy=POLICY))
        for name in "de":
            made.nodes[name].pin_anchor(made.nodes["a"].anchor(VAULT), checked_how="call", pinned_by="tester")
        run(made, made.ask.share_to("de"))
        made.announce()
        for node in made.nodes.values():
            while node.signing.pairwise_setup.finish_one():
                pass
    return made


def run(world, request):
    world.mailbox.vote(request, vote(world, request, "C"))
    world.run(request)


@pytest.fixture
def unread(tmp_path_factory, tmp_path):
    with closing(_template(tmp_path_factory.getbasetemp()).copied(tmp_path / "world")) as made:
        made.ask.policy = POLICY
        set_rules(made, SMALL, LARGE)
        yield made


@pytest.fixture
def world(unread):
    read_policy(unread)
    return unread


def read_policy(world, policy=POLICY):
    seen_policies.record_read(world.store("d"), policy, BOOK)


def set_rules(world, *rules, name="d"):
    write_policies(world, "".join(("version = 7\n", *rules)), name)


def vote(world, request, name, decision="approve", **changes):
    """Return a vote by a node, by a listed approver, or by the passkey "C" of node c."""
    digest, fields = request.intent.digest(), {"time": now_ms(), "decision": decision} | changes
    if name in world.nodes:
        unsigned = NodeApproval(digest=digest, node_id=world.node_id(name), **fields)
        return with_main_proof(world.nodes[name], unsigned.signed_by(world.nodes[name].identity.sign))
    return approver_vote(name, digest, **fields, **({"node_id": world.node_id("c")} if name == "C" else {}))


def present(world, request, name="d", on_approved=None):
    node = world.nodes[name]
    node.decisions.handle_presented(world.mailbox.shown(request), node.policy(), on_approved)
    return request


def pay(world, ether=50, group=SIGNING, name="d", on_approved=None, nonce=None):
    nonce = len(world.mailbox.requests) if nonce is None else nonce
    batch = evm_batch(transaction(PAYEE, value=ether * ETH, nonce=nonce))
    return present(world, world.ask.sign(batch, group), name, on_approved)


def show(world, request, *votes, name="d"):
    """Show votes, or the approvals of these names, to a node. Return whether it reports progress."""
    node, signed = world.nodes[name], (vote(world, request, x) if isinstance(x, str) else x for x in votes)
    return node.decisions.receive_outside_votes([each.to_json() for each in signed], node.policy())


def record_of(world, request, name="d"):
    return world.store(name).requests.get(request.digest)


def status(world, request, name="d"):
    """Return "approved", the code of a refusal, "ask", or "auto" if a rule waits."""
    record = record_of(world, request, name)
    is_approved = world.store(name).requests.own_decision(request.digest, world.node_id(name))
    return record.code or ("approved" if is_approved else record.verdict)


def verdict_on(world, request, name="d"):
    return world.nodes[name].check(record_of(world, request, name)).verdict


def start(world, request, *votes, signers="de"):
    """Run the first signer's checks of a start order with these votes, and return the checked request."""
    node, names = world.nodes[signers[0]], (signers[1], *votes)
    signed = (vote(world, request, x) if isinstance(x, str) else x for x in names)
    documents = replace(world.mailbox.shown(request), decisions=tuple(each.to_json() for each in signed))
    order = StartOrder("00" * 32, 1, tuple(map(world.node_id, signers)), documents)
    return node.checks.check_start(record_of(world, request, signers[0]), order, node.policy())


def by_holder(world, ether=50, **options):
    """Return a payment that the signer's holder has approved, so that only the tier is left."""
    name = options.get("name", "d")
    write_policies(world, ASK_POLICY, name)
    world.nodes[name].approve(record_of(world, request := pay(world, ether, **options), name))
    return request


def refusal(call, *arguments, **options):
    with pytest.raises(RefusalError) as raised:
        call(*arguments, **options)
    return f"{raised.value.code}: {raised.value.message}"


def sign(world, request):
    world.nodes["d"].checks.confirm(start(world, request), world.nodes["d"].policy())


def add_pending(world, change, name="d"):
    text = change.new_policy.encode().decode() if change.new_policy else ""
    world.store(name).pending_changes.add(change.intent, text, GROUP)
