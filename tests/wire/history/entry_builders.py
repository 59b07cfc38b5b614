"""Builders for valid entries that need no node and no ceremony, because all sets share one known key.

Holders are named by single letters, and every threshold is 2.
"""

import secrets
from base64 import b64encode
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from mpc import pop
from mpc.certificate import Certificate, CurveResult, Statement, activated_message, prepared_message
from mpc.curves import curve_named
from mpc.encoding import tagged_hash
from mpc.keyshare import KeyShare
from mpc.session import PairSetup
from tests.wire import builders
from wire.ceremonies.ceremony_context import session_context
from wire.history import proofs
from wire.history.state import Entry
from wire.holders.manifest import Manifest
from wire.intents.intent import ExpectedKey, GroupReference, HistoryLink, Intent, RetiredSets
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import NodeApproval

_CURVE = curve_named("secp256k1")
# These are the values of a line at 0, 1, 2 and so on: the root key, and then the shares.
_SECRETS = [(5 + 2 * index).to_bytes(32, "big") for index in range(6)]
_POINTS = [_CURVE.base_multiply(each) for each in _SECRETS]
_NAMES = {builders.card(name).node_id: name for name in "abcdefghxyz"}
KEY = ExpectedKey("secp256k1", _POINTS[0].encoded, bytes(32))


def encode(data: bytes) -> str:
    return b64encode(data).decode()


def certify(statement: Statement) -> Certificate:
    signers = [builders.signer(_NAMES[each.node_id]) for each in statement.context.participants]
    prepared = tuple(sign(prepared_message(statement)) for sign in signers)
    activated = tuple(sign(activated_message(statement, prepared)) for sign in signers)
    return Certificate(statement, prepared, activated)


@dataclass(frozen=True, repr=False)
class Built:
    """A completed request, which also stands for the share set that it has created.

    `source` has created the source set, whose first two holders deal. `named` has the sets of a switch, or
    the promoted set.
    """

    intent: Intent
    manifest: Manifest
    policy: VaultPolicy
    source: Built | None = None
    new_policy: VaultPolicy | None = None
    named: tuple[Built, ...] = ()

    def but(self, **changes: Any) -> Built:
        """Return a copy with changed intent fields."""
        return replace(self, intent=replace(self.intent, **changes))

    def settling(self, *overruled: Built, **changes: Any) -> Built:
        """Return a copy that is a settlement. `changes` override the fields of its link."""
        link = self.intent.history
        settles = tuple(each.digest for each in overruled) or (link.after,)
        return self.but(history=replace(link, **{"settles": settles, "approvals": 2, **changes}))

    @property
    def digest(self) -> bytes:
        return self.intent.digest()

    @property
    def group_id(self) -> str:
        return self.manifest.group_id

    @property
    def set_hash(self) -> bytes:
        return self.certificate.hash() if self.intent.makes_shares else b""

    @property
    def reference(self) -> GroupReference:
        return GroupReference.of(self.manifest, self.set_hash)

    @property
    def retired(self) -> tuple[RetiredSets]:
        return (RetiredSets(self.group_id, self.manifest.epoch, self.set_hash),)

    @property
    def entry(self) -> Entry:
        return Entry(self.intent, self.set_hash, self.new_policy or self.policy)

    @cached_property
    def certificate(self) -> Certificate:
        source = self.source and self.source.manifest
        context = session_context(self.intent, self.manifest, source, 1, self.intent.eligible[:2])
        # The result must not depend on whether the previous test was marked `paired`.
        context = replace(context, pair_setup=PairSetup.NONE)
        public = tuple(_POINTS[index].encoded for index in context.receiver_indices)
        result = CurveResult(KEY.curve, KEY.root_key, public, KEY.chain_code)
        return certify(Statement(context, bytes(32), (result,), bytes(32)))

    def share(self, index: int) -> KeyShare:
        return KeyShare(index, self.certificate.statement, (_SECRETS[index],))

    def vote(self, name: str, **changes: Any) -> NodeApproval:
        """Return a holder's approval, with a share proof if the request's type needs that."""
        vote = builders.approval(name, **{"digest": self.digest, "time": self.intent.not_before, **changes})
        is_decided_by_votes = self.intent.type in ("PolicyChange", "RoleChange", "Export")
        if self.intent.history and is_decided_by_votes and vote.node_id in self.source.manifest.node_ids:
            share = self.source.share(self.source.manifest.index_of(vote.node_id))
            vote = replace(vote, proof=proofs.prove_vote(share, vote.digest))
        if (
            self.intent.history
            and self.intent.type == "RoleChange"
            and vote.node_id in self.manifest.node_ids
        ):
            share = self.named[0].share(self.manifest.index_of(vote.node_id))
            vote = replace(vote, target_proof=proofs.prove_vote(share, vote.digest))
        return vote

    def to_json(self) -> dict[str, Any]:
        """Return the wire form, with the approvals of all holders."""
        source = self.source and self.source.manifest
        documents = {name: getattr(self, name) for name in ("intent", "manifest", "policy", "new_policy")}
        documents["source_manifest"] = source
        value = {name: each.encode().decode() if each else "" for name, each in documents.items()}
        voters = sorted({_NAMES[each] for each in (*self.manifest.node_ids, *self.intent.eligible)})
        value["decisions"] = [self.vote(name).to_json() for name in voters]
        value["certificate"] = encode(self._prove_completion())
        if source and self.intent.history:
            value["named"] = [encode(each.certificate.encode()) for each in (self.source, *self.named)]
            if self.intent.makes_shares:
                value["proofs"] = [encode(each) for each in self.prove_shares(self.certificate.statement)]
        return value

    def prove_shares(self, dealt: Statement) -> list[bytes]:
        dealers = (self.source.share(each.source_index) for each in dealt.context.dealers)
        receivers = (KeyShare(index, dealt, (_SECRETS[index],)) for index in dealt.context.receiver_indices)
        dealings = [proofs.prove_dealing(share, dealt) for share in dealers]
        return dealings + [proofs.prove_holding(share, dealt) for share in receivers]

    def _prove_completion(self) -> bytes:
        if self.intent.type == "Erase":
            context = tagged_hash("quorate/key-proof/v1", self.digest)
            return pop.prove(_CURVE, context, 0, _SECRETS[0], _POINTS[0], _SECRETS[1])
        return self.certificate.encode() if self.intent.makes_shares else b""


def roster(group_id: str, names: str, role: str, epoch: int = 1) -> Manifest:
    return replace(builders.manifest(*names, role=role, epoch=epoch), group_id=group_id)


def build(
    type: str, after: Built | None, source: Built | None, target: Manifest, held: bytes = b"", **changes: Any
) -> Built:
    """Return a request that follows the governance entry `after`, or without `after` an unproved request.

    `held` is the hash of the set that the target group has before the request.
    """
    policy = (after.new_policy or after.policy) if after else builders.policy()
    fields = {
        "source": source and source.reference,
        "target": GroupReference.of(target, held),
        "curves": (KEY.curve,),
        "expected": () if type == "KeyGen" else (KEY,),
        "eligible": source.manifest.node_ids if source else (),
        "replaces": (),
        "retires": (),
        "policy_hash": policy.hash(),
        "nonce": secrets.token_bytes(32),
        "history": after and HistoryLink(after.digest),
    }
    return Built(builders.intent(type, **(fields | changes)), target, policy, source)


def first_key(**changes: Any) -> Built:
    return build("KeyGen", None, None, roster("main", "abc", "main"), **changes)


def new_group(after: Built | None, source: Built, group_id: str, names: str, role: str = "signing") -> Built:
    return build("KeyGenFromKeyGroup", after, source, roster(group_id, names, role))


def reshare(after: Built | None, old: Built, names: str = "", **changes: Any) -> Built:
    """Return a Reshare to these holders, or without `names` a Refresh."""
    holders = tuple(map(builders.card, names)) or old.manifest.holders
    target = replace(old.manifest, epoch=old.manifest.epoch + 1, holders=holders)
    type = "Reshare" if names else "Refresh"
    return build(type, after, old, target, old.set_hash, retires=old.retired, **changes)


def recover(after: Built | None, source: Built, old: Built, names: str, into: str = "") -> Built:
    """Return a Recovery of the Main set `old`, in place or into the new group `into`."""
    target = roster(into or old.group_id, names, "main", 1 if into else old.manifest.epoch + 1)
    return build("Recovery", after, source, target, b"" if into else old.set_hash, retires=old.retired)


def promote(after: Built | None, source: Built, group: Built, **changes: Any) -> Built:
    return replace(
        build("RoleChange", after, source, group.manifest, group.set_hash, **changes), named=(group,)
    )


def erase(after: Built | None, source: Built, group: Built) -> Built:
    return build("Erase", after, source, group.manifest, group.set_hash, retires=group.retired)


def change_policy(after: Built | None, source: Built, **changes: Any) -> Built:
    built = build("PolicyChange", after, source, source.manifest, source.set_hash)
    new = replace(built.policy, **{"predecessor": built.policy.hash(), **changes})
    return replace(built, new_policy=new).but(new_policy_hash=new.hash())


def switch(main: Built, *others: Built) -> Built:
    link = HistoryLink(sets=tuple(each.reference.named_set for each in (main, *others)))
    return replace(change_policy(None, main), named=others).but(history=link)


def keep(after: Built, source: Built, winner: Built) -> Built:
    """Return a settlement in favour of one of a group's rival sets."""
    return change_policy(after, source).settling(keeps=(winner.entry.created_set,))
