"""A vault whose two servers pay small amounts, and whose people approve large ones (R42).

Alice, Bob and Carol hold the Main group, and East and West the Signing group. Olga and Omar are listed
approvers without a node. A payment above 10 ETH needs two outside approvals. A test that signs needs the
marker `paired`. For example:

    request = pay(company, 50)
    approve_on_node(company, "Alice", request)
    touch("Olga", request)
    assert settle(company, request) == "Succeeded"
"""

import time
from hashlib import sha256

import pytest
from django.contrib.auth.models import User

from foundation.audit import throttle
from quorate.accounts.models import Passkey
from signers.checks.governance import seen_policies
from signers.workflow.history.policy_description import describe_policy
from tests.chains.evm_builders import ETH, PAYEE, PAYEE_TEXT, transaction
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.world import ASK_POLICY, DEMO_POLICY
from tests.tss.real_nodes import NAMES, CoordinatorWithRealNodes
from tests.tss.real_vaults import current_main_group
from tests.tss.simulation import SYSTEM
from tests.wire.batch_builders import evm_batch
from tss.models import TssRequest
from tss.voting.passkey_votes import accept_approver_vote
from vaults import services as vaults
from vaults.actors import Actor
from vaults.models import Member, Node

SERVERS, OFFICERS = ("East", "West"), ("Olga", "Omar")
TIER = {"above": {"ETH": "10"}, "outside_approvals": 2}
RULE = '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\nrequesters = ["*"]\naction = "auto"\n'
SMALL = f'{RULE}most = {{ ETH = "2" }}\nper_day = {{ ETH = "5" }}\n'
# Only a rule with `to` and `most` counts passkeys.
BY_HOLDERS = f'{RULE}outside_approvals = 2\nper_day = {{ ETH = "120" }}\n'
LARGE = f'{BY_HOLDERS}to = ["payroll"]\nmost = {{ ETH = "100" }}\n'


def device_of(name):
    return Authenticator(id=sha256(f"id {name}".encode()).digest(), seed=sha256(name.encode()).digest())


def member(name):
    return Member.objects.get(name=name)


def add_person(company, name, role="approver"):
    """Add a member who has an e-mail address and the passkey `device_of(name)`."""
    user = User.objects.create(username=name.lower(), email=f"{name.lower()}@example.org")
    credential = device_of(name).credential()
    Passkey.objects.create(user=user, credential_id=credential.id.hex(), credential=credential.to_json())
    return vaults.add_member(actor=SYSTEM, organisation=company.organisation, user=user, role=role, name=name)


def listing(*names):
    return [{"id": str(member(name).pk)} for name in names]


def node_id(company, name):
    return company.nodes[name].identity.node_id


def give_node(company, name, owner):
    Node.objects.filter(pk=node_id(company, name)).update(owner=member(owner))


def write_rules(company, text, *names):
    for name in names:
        (company.folder / name / "policy.toml").write_text(text)


def set_server_rules(company, *rules):
    write_rules(company, "".join(("version = 7\n", *rules)), *SERVERS)


def read_policy(company, *names):
    """Let these holders confirm the vault's policy, as `vault-policy confirm` does."""
    for node in map(company.nodes.__getitem__, names):
        description = describe_policy(node.store, node.anchor(str(company.vault.pk)))
        seen_policies.record_read(node.store, description.policy, description.shown)


def sync(company, *names):
    for _ in range(2):
        for name in names or company.nodes:
            company.nodes[name].sync_once(0)


def settle(company, request):
    """Let the nodes and workers do what they can for a request that may go on waiting. Return its state."""
    for _ in range(4):
        company.step(request)
    return company.run(request).state if request.state != "AwaitingApproval" else request.state


def change(company, type, group=None, **changes):
    """Carry out a change of the vault, which all holders approve, and restore the nodes' rules."""
    rules = {name: (company.folder / name / "policy.toml").read_text() for name in company.nodes}
    write_rules(company, DEMO_POLICY, *rules)
    request = company.succeed(type, group, **changes)
    sync(company)
    for name, text in rules.items():
        write_rules(company, text, name)
    return request


def add_servers(company):
    for name in (*NAMES, *OFFICERS):
        add_person(company, name, "operator")
    for name in NAMES:
        give_node(company, name, name)
    anchor = company.nodes["Alice"].anchor(str(company.vault.pk))
    for name in SERVERS:
        company.join(name)
        company.nodes[name].pin_anchor(anchor, checked_how="test", pinned_by="tester")
    signing = company.group(*SERVERS, type="SigningGroup")
    company.succeed("KeyGenFromKeyGroup", signing, source_group_id=str(current_main_group(company).pk))


def add_tier(company):
    book = {"payees": [{"name": "payroll", "chain": "Ethereum", "address": PAYEE_TEXT}]}
    change(
        company, "PolicyChange", policy={"book": book, "spending": [TIER], "approvers": listing(*OFFICERS)}
    )
    read_policy(company, *company.nodes)
    write_rules(company, ASK_POLICY, *NAMES)
    set_server_rules(company, SMALL, LARGE)


@pytest.fixture
def company(db, template, tmp_path):
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", add_servers, add_tier)
    yield made
    made.close()


def pay(company, ether, to=PAYEE, nonce=None, **changes):
    """Request a payment, and let the nodes receive it."""
    nonce = TssRequest.objects.count() if nonce is None else nonce
    request = company.ask("Sign", batch=evm_batch(transaction(to, value=ether * ETH, nonce=nonce)), **changes)
    sync(company)
    request.refresh_from_db()
    return request


def record_on(company, name, request):
    return company.nodes[name].store.requests.get(request.digest)


def approve_on_node(company, name, request):
    decision = company.nodes[name].approve(record_on(company, name, request))
    company.nodes[name].sync_once(0)
    return decision


def sign_vote(name, request, decision="approve", voter_id=""):
    return device_of(name).vote(
        digest=bytes.fromhex(request.digest),
        node_id=voter_id or str(member(name).pk),
        time=time.time_ns() // 1_000_000,
        decision=decision,
    )


def touch(name, request, decision="approve"):
    """Vote as a listed approver."""
    accept_approver_vote(
        actor=Actor.of_member(member(name)),
        request=TssRequest.objects.get(pk=request.pk),
        approval=sign_vote(name, request, decision),
        on_counted=lambda counter: None,
    )
    request.refresh_from_db()
