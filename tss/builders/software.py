"""What the holders' nodes know.

A node refuses an intent, policy, card or manifest that holds something newer than itself, before it reads
`min_software`. So whatever is put into one stands in SINCE, and `Asked` says whether it may.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from django.conf import settings

from mpc.signing import (
    EXPORT,
    KEY_PROOF,
    SIGN_BIP340,
    SIGN_ECDSA,
    SIGN_ECDSA_1,
    SIGN_ED25519,
    SIGN_ED25519_COBO,
)
from vaults.errors import ServiceError, wrong_state
from vaults.models import Holder, HolderStatus, Node, Vault
from wire.batch import Batch
from wire.credential import RS256
from wire.electorate import DECODING_SINCE, Vote, tier_approvals, voters
from wire.intent import ERASE
from wire.manifest import Manifest
from wire.payloads import Reading
from wire.policy import VaultPolicy
from wire.session import IMPORT_PROTOCOL, KEYGEN_PROTOCOL, RESHARE_PROTOCOL
from wire.software import version_of

_RS256, _PAYLOADS = "manifest.credentials.RS256", "intent.payloads"
# A transaction for which the spending tiers require other approvals than older nodes count.
_DECODING = "policy.spending.decoding"
_ERASE = f"policy.{ERASE}"

# The first version whose nodes know it: a protocol, or a member as in `policy.limits`. "": leave it out.
SINCE = {
    "": "0.1.0",
    KEYGEN_PROTOCOL: "0.1.0",
    RESHARE_PROTOCOL: "0.1.0",
    IMPORT_PROTOCOL: "0.1.0",
    SIGN_ECDSA_1: "0.1.0",
    SIGN_ECDSA: "0.2.0",
    SIGN_BIP340: "0.1.0",
    SIGN_ED25519: "0.1.0",
    SIGN_ED25519_COBO: "0.2.0",
    EXPORT: "0.1.0",
    _RS256: "0.2.0",
    _PAYLOADS: "0.2.0",
    "policy.book": "0.2.0",
    "policy.spending": "0.2.0",
    _DECODING: DECODING_SINCE,
    KEY_PROOF: "0.3.0",
    _ERASE: "0.3.0",
}

# What holders can do about it beside an upgrade.
_WHY = {
    _RS256: "; or take the passkey of the kind RS256 off its holder's card",
    "policy.book": "; or leave `book` out of the vault's policy",
    "policy.spending": "; or leave `spending` out of the vault's policy",
    _DECODING: "; older nodes decode this transaction wrongly, and would demand too few approvals",
    _ERASE: f"; or leave {ERASE} out of `creators` in the vault's policy",
}
_IN_POLICIES = {"policy.book": "book", "policy.spending": "spending"}


def newer_in(
    batch: Batch | None, manifests: Iterable[Manifest | None], policies: Iterable[VaultPolicy | None]
) -> str:
    """The newest member of SINCE that nodes must know to read these documents, "" for none."""
    cards = (card for each in manifests if each for card in each.holders)
    found = [_RS256 for card in cards for each in card.credentials if each.algorithm == RS256]
    if batch is not None and batch.payloads:
        found.append(_PAYLOADS)
    for policy in filter(None, policies):
        found += [member for member, name in _IN_POLICIES.items() if getattr(policy, name)]
        found += [_ERASE] if ERASE in policy.creators else []
    return max(found, key=lambda member: version_of(SINCE[member]), default="")


def decoding_for(
    policy: VaultPolicy, signed: Sequence[Reading], threshold: int, nodes: Iterable[Node]
) -> str:
    """Return the member of SINCE that keeps older decoders out of a Sign request, or "".

    Nodes that would demand too few approvals are always kept out. Nodes that would demand too many take part
    as long as a holder runs one, and the request then collects their number (wire.electorate).
    """
    current, legacy = tier_approvals(policy, signed)
    # A tier that asks for no more than every request needs changes nothing.
    current, legacy = (max(each, threshold, policy.required_approvals) for each in (current, legacy))
    upgraded = all(version_of(each.software) >= version_of(DECODING_SINCE) for each in nodes)
    return _DECODING if current > legacy or (current < legacy and upgraded) else ""


def can_read(node: Node, card: Mapping[str, Any]) -> bool:
    """Whether the node's software knows all that the holder card of another says."""
    newer = any(each["algorithm"] == RS256 for each in card["card"]["credentials"])
    return not newer or version_of(node.software) >= version_of(SINCE[_RS256])


def can_erase(node: Node) -> bool:
    """Return whether the node's software knows the request type Erase."""
    return version_of(node.software) >= version_of(SINCE[_ERASE])


def check_all_know_erase(vault: Vault) -> None:
    """Refuse a policy that names Erase while a node of any group in use could not read it.

    Only the Main group votes on a policy, but every later request of every group carries it. Raises
    ServiceError 2029.
    """
    holders = Holder.objects.filter(group__vault=vault, group__retired_at=None, status=HolderStatus.VALID)
    old = {
        f"{each.name} ({each.node.software or 'unknown'})"
        for each in holders.select_related("node")
        if not can_erase(each.node)
    }
    if old:
        raise wrong_state(
            f"software_too_old: a policy that allows {ERASE} needs {SINCE[_ERASE]} or newer on the nodes of"
            f" all groups: {', '.join(sorted(old))}. Upgrade these nodes, replace them or delete their group"
        )


@dataclass(frozen=True)
class Asked:
    """Who votes on a request. nodes, names: by node id."""

    votes: tuple[Vote, ...]
    nodes: Mapping[str, Node]
    names: Mapping[str, str]

    def newest(self, values: Iterable[str], held: str = "") -> tuple[str, str]:
        """Of values that do the same job, the newest first: the one to take, and the version that it needs.

        That is the one that leaves out the fewest nodes as too old, as long as the others win every vote.
        held: what the request has in any case. Raises ServiceError 2029 that names them where they do not.
        """
        least = max(settings.QUORATE["MIN_SOFTWARE"], SINCE[held], key=version_of)
        choices = [(value, max(least, SINCE[value], key=version_of)) for value in values]
        possible = [(value, needed) for value, needed in choices if self._won_without(self._older(needed))]
        if not possible:
            raise self._too_old(choices[-1][1], _WHY.get(held, ""))
        return min(possible, key=lambda choice: len(self._older(choice[1])))

    def _older(self, version: str) -> set[str]:
        """The voters whose nodes are older than that, by what they reported last."""
        return {
            node_id
            for node_id in voters(self.votes)
            if version_of(self.nodes[node_id].software) < version_of(version)
        }

    def _won_without(self, node_ids: set[str]) -> bool:
        return all(len(set(vote.node_ids) - node_ids) >= vote.needed for vote in self.votes)

    def _too_old(self, version: str, why: str) -> ServiceError:
        holders = sorted(
            f"{self.names[node_id]} ({self.nodes[node_id].software or 'unknown'})"
            for node_id in self._older(version)
        )
        return wrong_state(
            f"software_too_old: it needs {version} or newer on the holders' nodes: {', '.join(holders)}{why}"
        )
