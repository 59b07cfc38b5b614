"""The software version that a new request demands of its voters' nodes.

The coordinator speaks the protocol of the previous release. A request with a newer feature demands the
release of that feature, and must wait for the end of a rolling upgrade (`vaults.upgrades`).
"""

from collections.abc import Mapping
from dataclasses import dataclass

from foundation.app_settings import app_settings
from product import PREVIOUS_VERSION
from vaults.errors import wrong_state
from vaults.models import Node
from wire.policy.required_approvals import RequiredVote, all_voters
from wire.software_version import parse_version


def find_min_software(*features: str) -> str:
    """Return the oldest node version for a new request. `features` are the releases of its features."""
    return max(PREVIOUS_VERSION, app_settings.MIN_SOFTWARE, *features, key=parse_version)


def supports(node: Node, version: str) -> bool:
    """Return whether the node last reported `version` or a newer one."""
    return parse_version(node.software) >= parse_version(version)


@dataclass(frozen=True)
class RequestVoters:
    """The votes that a request needs, with the voters' nodes and display names by node id."""

    votes: tuple[RequiredVote, ...]
    nodes: Mapping[str, Node]
    names: Mapping[str, str]

    def require_version(self, version: str) -> None:
        """Raise ServiceError 2029, naming the older nodes, if a vote cannot be won without them."""
        old = {each for each in all_voters(self.votes) if not supports(self.nodes[each], version)}
        if any(len(set(vote.node_ids) - old) < vote.needed for vote in self.votes):
            holders = sorted(f"{self.names[each]} ({self.nodes[each].software or 'unknown'})" for each in old)
            raise wrong_state(
                f"software_too_old: This request needs node version {version} or newer. Upgrade the nodes of "
                f"these holders: {', '.join(holders)}."
            )
