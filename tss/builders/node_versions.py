"""Version compatibility of signer nodes: which software version each protocol and feature requires.

A node refuses an intent, policy, card or manifest that contains an unknown feature, even before it reads
`min_software`. Every feature of these documents is therefore listed in `FEATURE_VERSIONS`, and
`RequestVoters` checks whether the voters' nodes support it.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from foundation.app_settings import app_settings
from mpc.signing import (
    EXPORT,
    KEY_PROOF,
    SIGN_BIP340,
    SIGN_ECDSA,
    SIGN_ECDSA_1,
    SIGN_ED25519,
    SIGN_ED25519_COBO,
)
from tss.models import Refusal
from vaults import upgrades
from vaults.errors import ServiceError, wrong_state
from vaults.models import Group, Holder, HolderStatus, Node, Vault
from vaults.policies import OPTIONS_SINCE, current_policy
from wire.ceremonies.ceremony_context import IMPORT_PROTOCOL, KEYGEN_PROTOCOL, RESHARE_PROTOCOL
from wire.history.state import VaultState
from wire.holders.manifest import Manifest
from wire.holders.passkey_credential import RS256
from wire.intents.intent import ERASE, NAMED_FREEZES_SINCE, PROVED_HISTORY_SINCE, Intent
from wire.intents.payloads import DecodedPayload
from wire.intents.sign_batch import EVM_USER_OPERATION, SignBatch
from wire.policy.required_approvals import (
    CORRECTED_DECODING_SINCE,
    DECODING_SINCE,
    FORMER_DECODING_SINCE,
    RequiredVote,
    all_voters,
    tier_approvals,
    tier_approvals_of_0_3,
    tier_approvals_of_0_4,
)
from wire.policy.vault_policy import OPTIONS, VaultPolicy
from wire.software_version import parse_version

_RS256, _PAYLOADS = "manifest.credentials.RS256", "intent.payloads"
# This feature stands for a passkey whose id has more than `_SHORT_ID_SIZE` bytes.
_LONG_PASSKEY_ID, _SHORT_ID_SIZE = "manifest.credentials.long_id", 255
# These features stand for a transaction whose spending tier requires a different number of approvals than
# nodes of release 0.2.0, of release 0.3.0, or of releases 0.4.0 and 0.5.0 count.
_DECODING, _FORMER_DECODING = "policy.spending.decoding", "policy.spending.decoding.2"
_NEWEST_DECODING = "policy.spending.decoding.3"
# Older nodes can sign the PSBT of a Bitcoin transfer, but do not bind its external id to its anchor coin.
BITCOIN_TRANSFERS, LARGE_PSBT = "signed_request.bitcoin", f"{_PAYLOADS}.psbt.large"
# Older nodes cannot verify an order to send everything, or to consolidate coins.
BITCOIN_WITHOUT_AMOUNT = f"{BITCOIN_TRANSFERS}.kind"
# Older nodes do not bind the external ids of outputs.
BITCOIN_OUTPUT_IDS = f"{BITCOIN_TRANSFERS}.output_ids"
_ERASE, _ATTACHED_BOOK = f"policy.{ERASE}", "policy.book.hash"
_CALLS, _USER_OPERATION = "policy.calls", f"{_PAYLOADS}.{EVM_USER_OPERATION}"
NAMED_FREEZES, PROVED_HISTORY = "intent.lifts", "intent.history"
GAS_MARK = "intent.gas_for"
UNANIMOUS_ERASE, ERASE_AFTER_BACKUP = f"intent.history.approvals.{ERASE}", "policy.erase_after_backup"
REQUESTER_VOTES = "policy.requester_votes"
POLICY_OPTIONS = {f"policy.{name}": name for name in OPTIONS}

# This is the first node version that supports each feature. A key is a protocol, or the path of a document
# field such as `policy.spending`. The empty key stands for no particular feature.
FEATURE_VERSIONS = {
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
    _LONG_PASSKEY_ID: "0.3.0",
    _PAYLOADS: "0.2.0",
    "policy.book": "0.2.0",
    "policy.spending": "0.2.0",
    _DECODING: CORRECTED_DECODING_SINCE,
    _FORMER_DECODING: FORMER_DECODING_SINCE,
    _NEWEST_DECODING: DECODING_SINCE,
    BITCOIN_TRANSFERS: "0.6.0",
    LARGE_PSBT: "0.6.0",
    BITCOIN_WITHOUT_AMOUNT: "0.7.0",
    BITCOIN_OUTPUT_IDS: "0.7.0",
    KEY_PROOF: "0.3.0",
    _ERASE: "0.3.0",
    _ATTACHED_BOOK: "0.3.0",
    _CALLS: "0.3.0",
    _USER_OPERATION: "0.3.0",
    GAS_MARK: "0.5.0",
    NAMED_FREEZES: NAMED_FREEZES_SINCE,
    PROVED_HISTORY: PROVED_HISTORY_SINCE,
    UNANIMOUS_ERASE: "0.6.0",
    **dict.fromkeys(POLICY_OPTIONS, OPTIONS_SINCE),
}

# These texts tell holders what they can do instead of upgrading, or why they must upgrade.
_UPGRADE_ALTERNATIVES = {
    _RS256: " Alternatively, remove the RS256 passkey from its holder's card.",
    _LONG_PASSKEY_ID: " Alternatively, remove the passkey whose id exceeds 255 bytes from its holder's card.",
    "policy.book": " Alternatively, leave the address book (`book`) out of the vault policy.",
    "policy.spending": " Alternatively, leave the spending limits (`spending`) out of the vault policy.",
    _DECODING: " Older nodes decode this transaction incorrectly and would require too few approvals.",
    _FORMER_DECODING: " Older nodes count too low a fee and would require too few approvals.",
    _NEWEST_DECODING: " Older nodes take a payment for change and would require too few approvals.",
    LARGE_PSBT: " Older nodes cannot read a PSBT of more than 96 KiB.",
    _ERASE: f" Alternatively, leave {ERASE} out of `creators` in the vault policy.",
    _CALLS: " Alternatively, leave the contract calls (`calls`) out of the vault policy.",
    _USER_OPERATION: " Older nodes cannot decode user operations.",
    NAMED_FREEZES: " Older nodes cannot read the policy change that unfroze this vault.",
    PROVED_HISTORY: " Older nodes cannot take part in the proved history of this vault.",
    UNANIMOUS_ERASE: " Older nodes cannot read an Erase request in the history of this vault.",
    ERASE_AFTER_BACKUP: " Older nodes cannot hold shares of a vault that has ever had `erase_after_backup`.",
    REQUESTER_VOTES: " Older nodes cannot hold shares of a vault that has ever had `requester_votes`.",
    _ATTACHED_BOOK: (
        " Alternatively, leave contracts and memos out, and limit the address book to 100 recipients with one"
        " address each. Their names need at most 40 characters of one alphabet, words of at most 20, and no"
        " punctuation other than -_.&'+."
    ),
}
# These texts describe the features that the nodes of all groups must support.
_VAULT_WIDE_FEATURES = {
    _ERASE: f"allows {ERASE} requests",
    _ATTACHED_BOOK: "has this address book",
    ERASE_AFTER_BACKUP: "waits for backups",
    REQUESTER_VOTES: "counts the requester's approval",
}
_POLICY_FEATURES = {
    "policy.book": "book",
    "policy.spending": "spending",
    _CALLS: "calls",
    **POLICY_OPTIONS,
}


def find_newest_feature(
    batch: SignBatch | None, manifests: Iterable[Manifest | None], policies: Iterable[VaultPolicy | None]
) -> str:
    """Return the newest feature in `FEATURE_VERSIONS` that these documents use, or "" if they use none."""
    cards = (card for each in manifests if each for card in each.holders)
    features = [_passkey_feature(each.algorithm, len(each.id)) for card in cards for each in card.credentials]
    if batch is not None and batch.payloads:
        features.append(LARGE_PSBT if batch.is_large else _PAYLOADS)
        features += [_USER_OPERATION for each in batch.payloads if each.kind == EVM_USER_OPERATION]
    for policy in filter(None, policies):
        features += _list_policy_features(policy)
    return pick_newest(*features)


def find_entry_feature(intent: Intent, policy: VaultPolicy | None) -> str:
    """Return a feature of a request, with the policy after it, that is newer than proved histories, or ""."""
    if intent.type == ERASE and intent.history and intent.history.approvals:
        return UNANIMOUS_ERASE
    return next((each for each, name in POLICY_OPTIONS.items() if policy and getattr(policy, name)), "")


def find_history_feature(state: VaultState | None) -> str:
    """Return the newest result of `find_entry_feature` for the entries of a history."""
    entries = state.entries.values() if state else ()
    return pick_newest(*sorted({find_entry_feature(each.intent, each.policy) for each in entries}))


def pick_newest(*features: str) -> str:
    """Return the first of the features that need the newest node version, or "" if none is given."""
    return max(features, key=lambda feature: parse_version(FEATURE_VERSIONS[feature]), default="")


def _list_policy_features(policy: VaultPolicy) -> list[str]:
    features = [feature for feature, name in _POLICY_FEATURES.items() if getattr(policy, name)]
    features += [_ERASE] if ERASE in policy.creators else []
    return features + ([_ATTACHED_BOOK] if policy.attachment_hashes else [])


def find_decoding_feature(
    policy: VaultPolicy, payloads: Sequence[DecodedPayload], threshold: int, nodes: Iterable[Node]
) -> str:
    """Return the feature that keeps nodes with older decoders out of a Sign request, or "" if none is needed.

    Nodes that would demand too few approvals are always kept out. Nodes that would demand too many take part
    as long as a holder runs such a node, and the request then collects their higher number
    (`wire.policy.required_approvals`).
    """
    current, legacy = tier_approvals(policy, payloads)
    # A tier has no effect if it requires no more approvals than every request needs.
    counts = current, tier_approvals_of_0_4(policy, payloads), tier_approvals_of_0_3(policy, payloads), legacy
    steps = pairwise(max(each, threshold, policy.required_approvals) for each in counts)
    versions = [parse_version(node.software) for node in nodes]
    for feature, (newer, older) in zip((_NEWEST_DECODING, _FORMER_DECODING, _DECODING), steps, strict=True):
        upgraded = all(version >= parse_version(FEATURE_VERSIONS[feature]) for version in versions)
        # A coordinator of 0.3.0 counts like the nodes of 0.3.0.
        if newer > older or (newer < older and upgraded and upgrades.is_finished(FEATURE_VERSIONS[feature])):
            return feature
    return ""


def can_parse_card(node: Node, card: Mapping[str, Any]) -> bool:
    """Return whether the node's software can parse another node's holder card."""
    features = (
        _passkey_feature(each["algorithm"], len(each["id"]) // 2) for each in card["card"]["credentials"]
    )
    return all(
        parse_version(node.software) >= parse_version(FEATURE_VERSIONS[feature])
        for feature in features
        if feature
    )


def _passkey_feature(algorithm: str, id_size: int) -> str:
    """Return the newest feature that a passkey uses, or "" if every node can read it."""
    if id_size > _SHORT_ID_SIZE:
        return _LONG_PASSKEY_ID
    return _RS256 if algorithm == RS256 else ""


def supports(node: Node, feature: str) -> bool:
    """Return whether the node's software can read a feature of `FEATURE_VERSIONS`."""
    return parse_version(node.software) >= parse_version(FEATURE_VERSIONS[feature])


def list_outdated_holders(vault: Vault, feature: str, without: Group | None = None) -> list[str]:
    """Return the names and versions of the holders in the vault's groups whose nodes lack a feature."""
    holders = Holder.objects.filter(group__vault=vault, group__retired_at=None, status=HolderStatus.VALID)
    rows = (holders.exclude(group=without) if without else holders).select_related("node")
    old = (each for each in rows if not supports(each.node, feature))
    return sorted({f"{each.name} ({each.node.software or 'unknown'})" for each in old})


def require_upgraded_holders(vault: Vault, feature: str) -> None:
    """Raise ServiceError 2029 unless the nodes of all of the vault's groups support a feature."""
    if outdated := list_outdated_holders(vault, feature):
        raise _report_too_old(FEATURE_VERSIONS[feature], outdated)


def _report_too_old(version: str, holders: Iterable[str], hint: str = "") -> ServiceError:
    return wrong_state(
        f"software_too_old: This request needs node version {version} or newer. Upgrade the nodes of "
        f"these holders: {', '.join(holders)}.{hint}"
    )


def check_all_can_read(vault: Vault, policy: VaultPolicy) -> None:
    """Refuse a new policy with a new feature that a node of any group in use could not read.

    Only the Main group votes on a policy, but every later request of every group carries it. Raises
    ServiceError 2029.
    """
    added = set(_list_policy_features(policy)) - set(_list_policy_features(current_policy(vault)))
    for feature in (feature for feature in _VAULT_WIDE_FEATURES if feature in added):
        version = FEATURE_VERSIONS[feature]
        if old := list_outdated_holders(vault, feature):
            raise wrong_state(
                f"software_too_old: A vault policy that {_VAULT_WIDE_FEATURES[feature]} needs version "
                f"{version} or newer on the nodes of all groups. These holders' nodes are older: "
                f"{', '.join(old)}. Upgrade or replace these nodes, or delete their group."
                f"{_UPGRADE_ALTERNATIVES[feature]}"
            )


@dataclass(frozen=True)
class RequestVoters:
    """The votes that a request needs, with the voters' nodes and display names by node id."""

    votes: tuple[RequiredVote, ...]
    nodes: Mapping[str, Node]
    names: Mapping[str, str]

    def choose_protocol(self, protocols: Iterable[str], feature: str = "") -> tuple[str, str]:
        """Choose one of several equivalent protocols, and return it with the node version that it requires.

        `protocols` is ordered newest first. The chosen protocol excludes the fewest nodes as too old, unless
        a voter has refused a downgrade. The remaining nodes must be able to win every vote. The request
        uses `feature` whichever protocol is chosen.

        Raises ServiceError 2029, naming the outdated nodes, if no protocol is possible.
        """
        base_version = max(app_settings.MIN_SOFTWARE, FEATURE_VERSIONS[feature], key=parse_version)
        choices = [
            (protocol, max(base_version, FEATURE_VERSIONS[protocol], key=parse_version))
            for protocol in protocols
        ]
        possible = [
            (protocol, version)
            for protocol, version in choices
            if self._can_win_without(self._find_older_nodes(version))
        ]
        if not possible:
            # The feature is not the reason if `MIN_SOFTWARE` demands more.
            hint = _UPGRADE_ALTERNATIVES.get(feature, "") if base_version == FEATURE_VERSIONS[feature] else ""
            raise self._build_too_old_error(choices[-1][1], hint)
        best = min(possible, key=lambda choice: len(self._find_older_nodes(choice[1])))
        return possible[0] if best != possible[0] and self._has_refused_downgrade() else best

    def all_support(self, feature: str) -> bool:
        """Return whether the nodes of all voters can read a feature."""
        return not self._find_older_nodes(FEATURE_VERSIONS[feature])

    def _has_refused_downgrade(self) -> bool:
        """Return whether a voter has refused an older protocol. Nodes do not report their rules."""
        return Refusal.objects.filter(node__in=all_voters(self.votes), code="protocol_downgrade").exists()

    def _find_older_nodes(self, version: str) -> set[str]:
        """Return the ids of the voters whose nodes last reported a version older than `version`."""
        return {
            node_id
            for node_id in all_voters(self.votes)
            if parse_version(self.nodes[node_id].software) < parse_version(version)
        }

    def _can_win_without(self, node_ids: set[str]) -> bool:
        """Return whether every vote can still be won if these nodes do not approve."""
        return all(len(set(vote.node_ids) - node_ids) >= vote.needed for vote in self.votes)

    def _build_too_old_error(self, version: str, hint: str) -> ServiceError:
        holders = sorted(
            f"{self.names[node_id]} ({self.nodes[node_id].software or 'unknown'})"
            for node_id in self._find_older_nodes(version)
        )
        return _report_too_old(version, holders, hint)
