"""A sample vault with real documents for every request type, including ceremonies, approvals and
certificates.
"""

import base64
import json
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any

from mpc import schemes
from mpc.certificate import Certificate
from mpc.curves import curve_named
from mpc.session import Sign
from tests.mpc.ceremony import Ceremony
from tests.wire.builders import (
    EXPECTED,
    ORGANISATION,
    VAULT,
    approval,
    card,
    intent,
    manifest,
    policy,
    reference,
    signer,
)
from wire.ceremonies.ceremony_context import dealing_source, session_context, signing_context
from wire.holders.manifest import Manifest
from wire.intents.intent import (
    KEY_GEN,
    REQUEST_TYPES,
    ExpectedKey,
    GroupReference,
    Intent,
    NodeReplacement,
    RetiredSets,
)
from wire.policy.required_approvals import all_voters, required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor

NAMES = {
    card(name).node_id: name
    for name in (
        "alice",
        "bob",
        "carol",
        "dave",
        "erin",
        "frank",
        "grace",
        "heidi",
        "ivan",
        "judy",
        "mallory",
    )
}
FIRST_POLICY = policy(creators=dict.fromkeys(REQUEST_TYPES, ("admin", "robot")), export_approvals=3)
SECOND_POLICY = replace(FIRST_POLICY, required_approvals=3, predecessor=FIRST_POLICY.hash())

Document = dict[str, Any]


class NamedCeremony(Ceremony):
    """A ceremony among the named holders of tests/wire/builders.py."""

    def signer(self, index: int) -> Sign:
        return signer(NAMES[self.context.participants[index - 1].node_id])


def node_id(name: str) -> str:
    return card(name).node_id


def b64(certificate: Certificate) -> str:
    return base64.b64encode(certificate.encode()).decode()


@dataclass
class GroupState:
    """A group's roster, the ceremony that made its share set, and its certificate chain."""

    roster: Manifest
    ceremony: NamedCeremony
    path: tuple[Certificate, ...]

    @property
    def certificate(self) -> Certificate:
        return self.path[-1]

    def reference(self) -> GroupReference:
        return reference(self.roster, self.certificate.hash())

    def retired(self) -> tuple[RetiredSets, ...]:
        return (RetiredSets(self.roster.group_id, self.roster.epoch, self.certificate.hash()),)


@dataclass
class Vault:
    """A vault that runs requests and stores their documents by name."""

    documents: dict[str, Document] = field(default_factory=dict)
    groups: dict[str, GroupState] = field(default_factory=dict)
    keys: tuple[ExpectedKey, ...] = ()

    def run(
        self,
        name: str,
        type: str,
        target: Manifest,
        source: GroupState | None = None,
        before: GroupState | None = None,
        dealers: Sequence[str] = (),
        private_keys: tuple[bytes, ...] = (),
        **changes: Any,
    ) -> GroupState:
        """Run a request that makes a share set.

        `source` is the set that deals, and `before` is the target group's previous set. `private_keys` are
        for an Import.
        """
        wanted = self._intent(type, reference(target, _hash(before)), source, **changes)
        ids = [node_id(each) for each in dealers]
        source_roster = source.roster if source else None
        context = session_context(wanted, target, source_roster, 1, ids)
        start = dealing_source(wanted, source.certificate if source else None)
        held = (
            {each.index: source.ceremony.shares[each.source_index] for each in context.dealers}
            if source
            else {}
        )
        ceremony = NamedCeremony(context, start, held, private_keys)
        ceremony.run_until(4)
        path = (*(source.path if source else ()), ceremony.certificate)
        made = GroupState(target, ceremony, path)
        if source is None:
            curves = ceremony.statement.curves
            self.keys = tuple(ExpectedKey(each.curve, each.root_key, each.chain_code) for each in curves)
        self._keep(name, wanted, target, source, before, ceremony.certificate, dealers)
        self.groups[target.group_id] = made
        return made

    def add_request_without_new_shares(
        self, name: str, type: str, target: GroupState, source: GroupState, **changes: Any
    ) -> None:
        """Record a request that makes no share set, approved by the first t holders of `source`."""
        wanted = self._intent(type, target.reference(), source, **changes)
        approving = [NAMES[each] for each in source.roster.node_ids[: source.roster.threshold]]
        self._keep(name, wanted, target.roster, source, target, None, approving)

    def erase(self, target: GroupState, main: GroupState, **changes: Any) -> None:
        """Record an Erase, with the proof that the first t holders of the Main group make."""
        self.add_request_without_new_shares(
            "Erase", "Erase", target, main, retires=target.retired(), **changes
        )
        wanted = Intent.parse(self.documents["Erase"]["canonical"].encode())
        context = signing_context(wanted, main.roster, 1, main.roster.node_ids[: main.roster.threshold])
        shares = main.ceremony.shares
        started = {i: schemes.start(context, i, shares[i], main.ceremony.signer(i)) for i in context.indices}
        nonces = {index: step.outgoing[0].body for index, (_, step) in started.items()}
        parts = {
            index: machine.receive({i: nonces[i] for i in context.others(index)}).outgoing[0].body
            for index, (machine, _) in started.items()
        }
        made = schemes.combine(context, main.certificate.statement, {0: nonces, 1: parts})
        proof = b"".join(each.signature for each in made)
        self.documents["Erase"]["proof"] = base64.b64encode(proof).decode()

    def anchor(self) -> TrustAnchor:
        first = next(iter(self.documents.values()))
        return TrustAnchor(
            organisation_id=ORGANISATION,
            vault_id=VAULT,
            certificate_hash=Certificate.parse(base64.b64decode(first["certificate"])).hash(),
            root_keys=self.keys,
            policy_hash=FIRST_POLICY.hash(),
            main_group_id=json.loads(first["manifest"])["group_id"],
            main_since=first["intent"]["not_before"],
        )

    def _intent(self, type: str, target: GroupReference, source: GroupState | None, **changes: Any) -> Intent:
        return intent(
            type,
            target=target,
            source=source.reference() if source else None,
            expected=() if type == KEY_GEN else self.keys,
            eligible=source.roster.node_ids if source else (),
            policy_hash=FIRST_POLICY.hash(),
            **({"replaces": (), "retires": ()} | changes),
        )

    def _keep(
        self,
        name: str,
        wanted: Intent,
        target: Manifest,
        source: GroupState | None,
        before: GroupState | None,
        certificate: Certificate | None,
        dealers: Sequence[str],
    ) -> None:
        new_policy = SECOND_POLICY if wanted.new_policy_hash else None
        self.documents[name] = {
            "intent": wanted.to_json(),
            "canonical": wanted.encode().decode(),
            "digest": wanted.digest().hex(),
            "manifest": target.encode().decode(),
            "source_manifest": source.roster.encode().decode() if source else "",
            "policy": FIRST_POLICY.encode().decode(),
            "new_policy": new_policy.encode().decode() if new_policy else "",
            "approvals": approvals(wanted, target, FIRST_POLICY, dealers),
            "certificate": b64(certificate) if certificate else "",
            "certificates": ancestors(source, before),
        }


def _hash(held: GroupState | None) -> bytes:
    return held.certificate.hash() if held else b""


def ancestors(*sets: GroupState | None) -> list[str]:
    """Return the certificates of these sets and all their predecessors, KeyGen first and without
    duplicates.
    """
    return list(dict.fromkeys(b64(each) for held in sets if held for each in held.path))


def approvals(
    wanted: Intent, target: Manifest, rules: VaultPolicy, source_names: Sequence[str]
) -> list[dict[str, Any]]:
    """Return the fewest approvals that win every vote. Of the source holders, only `source_names` approve."""
    everybody = all_voters(required_votes(wanted, target, rules))
    ids = {node_id(name) for name in source_names}
    if wanted.makes_shares:
        ids |= set(target.node_ids)
    elif wanted.type == "RoleChange":
        ids |= set(target.node_ids[: target.threshold])
    digest = wanted.digest()
    return [approval(NAMES[each], digest).to_json() for each in everybody if each in ids]


@cache
def vault() -> Vault:
    """Return a vault with one request of every type, each of which builds on the earlier share sets."""
    made = Vault()
    main = made.run("KeyGen", "KeyGen", manifest("alice", "bob", "carol"))
    signing = made.run(
        "KeyGenFromKeyGroup",
        "KeyGenFromKeyGroup",
        manifest("dave", "erin", role="signing"),
        source=main,
        dealers=("alice", "bob"),
    )
    recovery = made.run(
        "KeyGenFromKeyGroup (recovery)",
        "KeyGenFromKeyGroup",
        manifest("frank", "grace", "heidi", role="recovery"),
        source=main,
        dealers=("alice", "carol"),
    )
    main = made.run(
        "Recovery",
        "Recovery",
        manifest("alice", "bob", "ivan", epoch=2),
        source=recovery,
        before=main,
        dealers=("frank", "heidi"),
        replaces=(NodeReplacement(node_id("carol"), node_id("ivan")),),
        retires=main.retired(),
    )
    main = made.run(
        "Refresh",
        "Refresh",
        manifest("alice", "bob", "ivan", epoch=3),
        source=main,
        before=main,
        dealers=("bob", "ivan"),
        retires=main.retired(),
    )
    main = made.run(
        "Reshare",
        "Reshare",
        manifest("alice", "bob", "judy", "mallory", threshold=3, epoch=4),
        source=main,
        before=main,
        dealers=("bob", "ivan"),
        replaces=(NodeReplacement(node_id("ivan"), node_id("judy")),),
        retires=main.retired(),
    )
    made.add_request_without_new_shares(
        "PolicyChange", "PolicyChange", main, main, new_policy_hash=SECOND_POLICY.hash()
    )
    made.add_request_without_new_shares("Sign", "Sign", signing, signing)
    made.add_request_without_new_shares("Export", "Export", main, main)
    made.erase(signing, main)
    made.add_request_without_new_shares("RoleChange", "RoleChange", signing, main, original_main="retired")
    return made


@cache
def imported_vault() -> Vault:
    """Return a vault with an imported key. The private keys of `EXPECTED` are 1 on each curve."""
    made = Vault(keys=EXPECTED)
    ones = tuple(curve_named(key.curve).encode_int(1) for key in EXPECTED)
    made.run("Import", "Import", manifest("alice", "bob", "carol"), private_keys=ones)
    return made
