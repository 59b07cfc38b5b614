"""Steps in a `VaultHistory`: proposals, promotions, freezes and erasures."""

import secrets
from collections.abc import Callable
from typing import Any

from mpc import pop
from mpc.curves import curve_named
from mpc.encoding import tagged_hash
from mpc.reconstruct import reconstruct
from signers.checks.checked_request import CheckedRequest
from signers.checks.rules.local_policy import LocalPolicy
from signers.coordinator.responses import ShownErasure
from signers.errors import RefusalError
from signers.store.store import NodeStore
from tests.refusals import refusal_code
from tests.signers.builders import now_ms
from tests.signers.vault_history import MAIN, RULES, SIGNING, SPARE, VAULT, Proposal, VaultHistory
from wire.votes.freeze import SignedFreeze

Ask = Callable[[VaultHistory], Proposal]
HONEST: dict[str, tuple[str, Ask]] = {
    "KeyGenFromKeyGroup": ("a", lambda vault: vault.share_to("xy", 2)),
    "Recovery": ("a", lambda vault: vault.recover({"c": "x"})),
    "Recovery into another group": ("x", lambda vault: vault.recover_into("axy", 2)),
    "Refresh": ("a", lambda vault: vault.refresh()),
    "Reshare": ("a", lambda vault: vault.reshare("abx", 3, replaces={"c": "x"})),
    "RoleChange": ("a", lambda vault: vault.change_role(SIGNING)),
    "RoleChange by Recovery": ("f", lambda vault: vault.change_role(SIGNING, source=SPARE)),
    "PolicyChange": ("a", lambda vault: vault.change_policy(required_approvals=3)),
}
EVERY = sorted(HONEST)


def proposal_of_kind(vault: VaultHistory, kind: str) -> tuple[str, Proposal]:
    name, ask = HONEST[kind]
    return name, ask(vault)


def record_governance_change(vault: VaultHistory, proposal: Proposal) -> None:
    """Record the governance change as successful, so that later requests include it."""
    vault.decrees.append(vault.decree(proposal))
    if proposal.new_policy is not None:
        vault.policy = proposal.new_policy


def promote(vault: VaultHistory, old_main: str, source: str = MAIN) -> None:
    """Make the Signing group Main, and let node a apply the change."""
    voters = "abde" if source == MAIN else "fgde"
    vault.decrees.append(vault.decree(vault.decide(vault.change_role(SIGNING, source, old_main), *voters)))
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.sign(SIGNING))) == "not_a_member"


def key_proof(vault: VaultHistory, proposal: Proposal) -> bytes:
    """Return the Main group's proof for this request that it can use the root keys."""
    main, proof = vault.sets[MAIN], b""
    context = tagged_hash("quorate/key-proof/v1", proposal.intent.digest())
    for key in proposal.intent.expected:
        curve = curve_named(key.curve)
        shares = {share.index: share.secret_share(key.curve) for share in main.shares.values()}
        secret = reconstruct(main.certificate.statement, key.curve, shares)
        nonce = curve.scalar_from_uniform(secrets.token_bytes(64))
        proof += pop.prove(curve, context, 0, secret, curve.parse_point(key.root_key), nonce)
    return proof


def verify(vault: VaultHistory, erase: Proposal, approvers: str = "ab") -> CheckedRequest:
    """Let node d of the Signing group verify the request, with a valid proof and these approvals."""
    shown = ShownErasure(vault.documents(vault.decide(erase, *approvers)), key_proof(vault, erase))
    return vault.members["d"].checks.check_erasure(shown)


def approve_on_node(vault: VaultHistory, name: str, proposal: Proposal) -> None:
    node = vault.node(name)
    node.decisions.handle_presented(vault.documents(proposal), RULES)
    node.decisions.approve(node.store.requests.get(proposal.intent.digest().hex()), RULES)


def withdraw(vault: VaultHistory, name: str, proposal) -> None:
    node = vault.node(name)
    node.withdraw(node.store.requests.get(proposal.intent.digest().hex()), "it was reported as failed")
    for change in node.store.pending_changes.all():
        node.lift_restriction(change)


def add_freeze(vault: VaultHistory, store: NodeStore) -> None:
    holder = vault.members["b"]
    store.freezes.add(SignedFreeze(VAULT, holder.card, now_ms(), "").signed_by(holder.identity.sign))


def proposal_refusal(
    vault: VaultHistory, name: str, proposal: Proposal, rules: LocalPolicy = RULES, **shown: Any
) -> str:
    return refusal_code(RefusalError, lambda: vault.judge(name, proposal, rules, **shown))
