"""Checks of a roster: pins, cards, revoked nodes and the service's share (R1, R5, R6, R7, R29)."""

from collections.abc import Collection
from dataclasses import dataclass

from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.identity import Fingerprint
from signers.store.tables.cards import SeenCards
from signers.store.tables.pins import Pin, PinStore
from wire.codec.canonical_json import CanonicalError, Json, parse_canonical
from wire.codec.fields import WireError
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import HolderCard, identity_hash
from wire.holders.manifest import MAX_PARTICIPANTS, Manifest
from wire.intents.intent import GroupReference, Intent
from wire.intents.key_import_export import ExportRecipient
from wire.policy.vault_policy import VaultPolicy

UNPINNED = "unpinned_node"


@dataclass(frozen=True)
class TrustedPeers:
    """The keys that a node trusts directly, which are its own card and its operator's pins, and the checks
    against them.
    """

    own: HolderCard
    pins: PinStore
    cards: SeenCards
    data_key: DataKey

    def verify_manifest(self, text: str, intent: Intent, reference: GroupReference) -> Manifest:
        """Parse a roster, check it against the intent's `reference` and this node's pins, and return it.

        Raises RefusalError: pin_mismatch, own_card_mismatch, bad_manifest, manifest_hash_mismatch, or a code
        such as epoch_mismatch for a field in which roster and intent disagree.
        """
        data = text.encode()
        try:
            manifest = Manifest.parse(data)
        except (CanonicalError, WireError) as error:
            # The parser reports only an invalid card. The cause may be keys that were swapped under a pinned
            # node id, which deserves its own refusal.
            if isinstance(error, WireError):
                self._check_swapped_keys(parse_canonical(data))
            raise RefusalError("bad_manifest", str(error)) from None
        if manifest.hash() != reference.manifest_hash:
            raise RefusalError("manifest_hash_mismatch", "the roster does not match the hash in the intent")
        _check_matches_intent(intent, reference, manifest)
        self._check_matches_pins(manifest)
        return manifest

    def check_all_pinned(self, manifest: Manifest, introduced: Collection[str]) -> None:
        """Refuse a roster that contains an unpinned node, and show the fingerprints to compare (R5).

        The nodes in `introduced` need no pin, because other holders vouch for them, unless the operator has
        unpinned them.
        """
        vouched_for = {*introduced} - self.pins.removed()
        unpinned = [
            card
            for card in manifest.holders
            if self._find_trusted(card.node_id) is None and card.node_id not in vouched_for
        ]
        if unpinned:
            raise RefusalError(
                UNPINNED,
                "these nodes are not pinned on this node: " + "; ".join(map(_describe_card, unpinned)),
            )

    def check_recipient(self, recipient: ExportRecipient, vault_id: str) -> None:
        """Check that an Export goes to a pinned node, and to a key that the recipient has signed.

        Raises RefusalError: unpinned_node, service_has_key, forged_recipient.
        """
        trusted = self._find_trusted(recipient.node_id)
        if trusted is None:
            fingerprint = Fingerprint.from_keys(recipient.signing_key, recipient.encryption_key)
            raise RefusalError(
                UNPINNED,
                "the private keys would go to a node that is not pinned on this node:"
                f" {_describe_fingerprint(fingerprint)}",
            )
        if trusted.kind == "service":
            raise RefusalError("service_has_key", "the private keys would go to a service signer")
        if not recipient.verify(vault_id):
            raise RefusalError(
                "forged_recipient", "the export's encryption key is not signed by the recipient"
            )

    def check_cards_are_current(self, manifest: Manifest) -> None:
        """Check that the roster has no older card of a holder than the newest one that this node knows (R7).

        Raises RefusalError: own_card_mismatch, card_rolled_back, card_conflict.
        """
        for card in manifest.holders:
            if card.node_id != self.own.node_id:
                self.cards.check(card)
            elif card != self.own:
                raise RefusalError(
                    "own_card_mismatch",
                    f"the roster has version {card.version} of this node's card, which is at version"
                    f" {self.own.version}: create the request again",
                )

    def remember_cards(self, manifest: Manifest) -> None:
        """Store the other holders' cards from a roster that has passed the pin checks."""
        for card in manifest.holders:
            if card.node_id != self.own.node_id:
                self.cards.remember(card)

    def _find_trusted(self, node_id: str) -> HolderCard | Pin | None:
        """Return this node's own card or the authenticated pin for a node id, or None if it is not pinned."""
        return self.own if node_id == self.own.node_id else self.pins.get(node_id, self.data_key)

    def _check_swapped_keys(self, manifest: Json) -> None:
        """Raise RefusalError pin_mismatch if the JSON of an invalid roster has other keys for a pinned
        node.
        """
        holders = manifest.get("holders", []) if isinstance(manifest, dict) else []
        for holder in holders[:MAX_PARTICIPANTS] if isinstance(holders, list) else []:
            card = holder.get("card") if isinstance(holder, dict) else None
            if not isinstance(card, dict) or not isinstance(card.get("node_id"), str):
                continue
            pinned = self._find_trusted(card["node_id"])
            if pinned is None or not pinned.signing_key:
                continue
            try:
                shown = (
                    bytes.fromhex(card.get("signing_key", "")),
                    bytes.fromhex(card.get("encryption_key", "")),
                )
            except TypeError, ValueError:
                continue
            if shown != (pinned.signing_key, pinned.encryption_key):
                raise RefusalError(
                    "pin_mismatch",
                    f"the coordinator shows keys for {card['node_id']} that differ from the pinned keys: "
                    f"shown {grouped_code(identity_hash(*shown))}, "
                    f"pinned {grouped_code(identity_hash(pinned.signing_key, pinned.encryption_key))}",
                )

    def _check_matches_pins(self, manifest: Manifest) -> None:
        """Check that the cards of this node and of pinned nodes match what this node knows. Others are
        skipped.
        """
        for card in manifest.holders:
            pinned = self._find_trusted(card.node_id)
            if isinstance(pinned, HolderCard) and not _is_version_of(card, pinned):
                raise RefusalError(
                    "own_card_mismatch", "the roster's card for this node differs from this node's own card"
                )
            if isinstance(pinned, Pin) and not pinned.matches(card):
                raise RefusalError(
                    "pin_mismatch",
                    f"the keys or the kind of {card.node_id} differ from its pin on this node (its kind is"
                    f" {card.kind} in the roster and {pinned.kind} in the pin)",
                )


def _is_version_of(card: HolderCard, own: HolderCard) -> bool:
    """Return whether `card` is this node's card, an earlier version, or a later one that a restore lost."""
    return card == own if card.version == own.version else card.kind == own.kind


def check_thresholds(manifest: Manifest) -> None:
    """Refuse a roster in which one holder alone, or the service signers alone, reach the threshold."""
    if manifest.threshold < 2:
        raise RefusalError(
            "threshold_too_low", "the threshold is below 2, so one holder alone would control the key"
        )
    # R1: the service signers and the coordinator count as one party that holds all their shares.
    if manifest.count_service_signers() >= manifest.threshold:
        raise RefusalError(
            "service_has_threshold",
            f"{manifest.count_service_signers()} holders are service signers and the threshold is"
            f" {manifest.threshold}, so the coordinator's operator alone would control the key",
        )


def check_operators(intent: Intent, manifest: Manifest, source: Manifest | None) -> None:
    """Refuse an intent that overstates how many independent operators are needed to use the key (R29).

    Only the coordinator knows who owns which node, but each holder has at most one owner. So a key cannot
    need more operators than holders, and all service signers count as one operator (R1).
    """
    rosters = [manifest]
    # A source group that is not retired can still use the key.
    if source is not None and source.group_id not in {manifest.group_id, *_retired_group_ids(intent)}:
        rosters.append(source)
    at_most = min(roster.threshold - max(0, roster.count_service_signers() - 1) for roster in rosters)
    if intent.operators_needed > at_most:
        raise RefusalError(
            "operators_overstated",
            f"the request says that {intent.operators_needed} operators will be needed to use the key, but"
            f" {at_most} would be enough",
        )


def check_overlap(intent: Intent, manifest: Manifest, main: Collection[str]) -> None:
    """Refuse a Recovery group with nearly the same holders as Main, unless the requester accepted that (R29).

    Such a group cannot recover what these holders lose together. `main` holds the node ids of the Main group,
    as far as this node knows them.
    """
    others = [node_id for node_id in manifest.node_ids if node_id not in main]
    if manifest.role == "recovery" and main and len(others) <= 1 and not intent.overlap_accepted:
        raise RefusalError(
            "overlap_not_accepted",
            f"{manifest.participants - len(others)} of {manifest.participants} holders of the Recovery group"
            " are also in the Main group, and the requester has not accepted this overlap",
        )


def check_shared_nodes(
    intent: Intent,
    policy: VaultPolicy,
    manifest: Manifest,
    source: Manifest | None,
    own_id: str,
    held: Collection[str],
) -> None:
    """Refuse a node that would be in two groups of the vault, if the vault policy forbids that.

    `held` holds the ids of the vault's groups in which this node has shares.
    """
    if policy.shared_nodes:
        return
    exempt_groups = {manifest.group_id, *_retired_group_ids(intent)}
    in_other_groups = (
        set(source.node_ids) if source is not None and source.group_id not in exempt_groups else set()
    )
    if own_id in manifest.node_ids and set(held) - exempt_groups:
        in_other_groups.add(own_id)
    shared = sorted(in_other_groups & set(manifest.node_ids))
    if shared:
        raise RefusalError(
            "node_shared",
            f"{shared[0]} already holds a share in another group of this vault, which the vault policy"
            " forbids",
        )


def check_not_revoked(manifest: Manifest, revoked: Collection[str]) -> None:
    """Refuse a roster that contains a node that was replaced in this vault (R6)."""
    revoked_members = [node_id for node_id in manifest.node_ids if node_id in revoked]
    if revoked_members:
        raise RefusalError(
            "revoked_node",
            f"{revoked_members[0]} was replaced in this vault and cannot receive a share again",
        )


def _retired_group_ids(intent: Intent) -> set[str]:
    return {retired.group_id for retired in intent.retires}


def _check_matches_intent(intent: Intent, reference: GroupReference, manifest: Manifest) -> None:
    """Check that the roster agrees with the intent on organisation, vault, group, role, epoch, threshold and
    size.
    """
    pairs = (
        ("organisation", intent.organisation_id, manifest.organisation_id),
        ("vault", intent.vault_id, manifest.vault_id),
        ("group", reference.group_id, manifest.group_id),
        ("role", reference.role, manifest.role),
        ("epoch", reference.epoch, manifest.epoch),
        ("threshold", reference.threshold, manifest.threshold),
        ("participants", reference.participants, manifest.participants),
    )
    for name, named, listed in pairs:
        if named != listed:
            raise RefusalError(
                f"{name}_mismatch",
                f"the intent and the roster disagree about the {name}: the intent has {named}, and the"
                f" roster has {listed}",
            )


def _describe_card(card: HolderCard) -> str:
    return _describe_fingerprint(Fingerprint.from_keys(card.signing_key, card.encryption_key))


def _describe_fingerprint(fingerprint: Fingerprint) -> str:
    return f"{fingerprint.node_id} with fingerprint {fingerprint.code}"
