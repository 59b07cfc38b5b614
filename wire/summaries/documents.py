"""Types that all summaries share: the parsed documents of a request, its vault context, and a change row."""

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import NamedTuple

from chains.erc7730.outline import FormatOutline
from wire.codec.fields import WireError
from wire.holders.manifest import Manifest
from wire.intents.intent import REFRESH, RESHARE, Intent
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook
from wire.policy.default_policy import default_policy
from wire.policy.vault_policy import VaultPolicy


@dataclass(frozen=True)
class ChangeRow:
    """One row of the list of changes that approvers see.

    `alarm` means that the key is less protected afterwards. `in_book` means that the row is an entry of the
    address book. `descriptor` is the hash of a contract's new descriptor in hex, and `preview` is its outline
    (`wire.summaries.descriptor_previews`). `to_verify` is what approvers must compare with another source.
    """

    what: str
    before: str
    after: str
    alarm: bool = False
    in_book: bool = False
    descriptor: str = ""
    preview: tuple[FormatOutline, ...] = ()
    to_verify: str = ""


class GroupQuorum(NamedTuple):
    """The threshold and size of a group. `services` is the number of its known service signers."""

    threshold: int
    participants: int
    services: int = 0

    @classmethod
    def of(cls, roster: Manifest) -> GroupQuorum:
        return cls(roster.threshold, roster.participants, roster.count_service_signers())


@dataclass(frozen=True)
class VaultContext:
    """Facts about the vault that the request's documents do not contain.

    `old_main` is the quorum of the Main group that a Recovery or RoleChange replaces, or None if it is
    unknown. `lifts_freeze` means that the request lifts a freeze that is in force. `vault_name` is the name
    that a holder has confirmed on their node. `recovery` has the voters of each known Recovery group.
    `earlier_policy` is that of a side which the request overrules, if it differs from the request's policy.
    `is_policy_unknown` means that a switch keeps another policy than the one that the node enforces.
    `known_main_id` is the Main group that the node knows, if the request is a switch. `in_bulk` means that
    the summary stands for equal requests in several vaults, so it names no vault, group, epoch or key.
    """

    old_main: GroupQuorum | None = None
    lifts_freeze: bool = False
    vault_name: str = ""
    recovery: tuple[GroupQuorum, ...] = ()
    earlier_policy: VaultPolicy | None = None
    old_main_holders: tuple[str, ...] = ()
    is_policy_unknown: bool = False
    known_main_id: str = ""
    in_bulk: bool = False


@dataclass(frozen=True)
class ParsedDocuments:
    """The parsed documents of a request.

    The caller is responsible for checking that the intent names their hashes (`check_hashes`).
    """

    intent: Intent
    manifest: Manifest
    source: Manifest | None
    policy: VaultPolicy
    new_policy: VaultPolicy | None
    context: VaultContext = VaultContext()

    def check_hashes(self) -> None:
        """Check that the intent names exactly these documents. Raises WireError."""
        intent = self.intent
        matches = {
            "target.manifest_hash": self.manifest.hash() == intent.target.manifest_hash,
            "source.manifest_hash": (self.source.hash() if self.source else None)
            == (intent.source.manifest_hash if intent.source else None),
            "policy_hash": self.policy.hash() == intent.policy_hash,
            "new_policy_hash": (self.new_policy.hash() if self.new_policy else b"") == intent.new_policy_hash,
        }
        for name, matching in matches.items():
            if not matching:
                raise WireError(
                    f"intent.{name}", "is not the hash of the document that was sent with the intent"
                )

    @property
    def book(self) -> AddressBook:
        return verified_book(self.intent, self.policy)

    @property
    def policy_before(self) -> VaultPolicy:
        """Return the policy that holders know. Before a vault's first key, that is the built-in default.

        So it is for a switch whose voters may have missed changes, who are then shown the whole policy.
        """
        is_unknown = self.context.is_policy_unknown or self.intent.rule_type != self.intent.type
        return self.policy if self.intent.source and not is_unknown else default_policy(self.policy.vault_id)

    def compare_policies(
        self, compare: Callable[[VaultPolicy, VaultPolicy], Iterable[ChangeRow]]
    ) -> list[ChangeRow]:
        """Return how the resulting policy differs from the current one, and from one that is overruled.

        Neither comparison is enough alone, because the result may equal either policy.
        """
        result, overruled = self.new_policy or self.policy, self.context.earlier_policy
        own = dict.fromkeys(compare(self.policy_before, result))
        others = [row for row in compare(overruled, result) if row not in own] if overruled else []
        side = "your node's policy" if self.intent.is_switch else "the overruled side"
        return [*own, *(replace(row, what=f"Compared with {side}: {row.what}") for row in others)]

    @property
    def current_roster(self) -> Manifest | None:
        """Return the target group's current manifest, if it has shares and the documents include it."""
        return self.source if self.intent.type in (REFRESH, RESHARE) else None

    @property
    def vault_phrase(self) -> str:
        if self.context.in_bulk:
            return "each listed vault"
        if self.context.vault_name:
            return f'vault "{self.context.vault_name}"'
        # The coordinator chooses the id, and could make it look like a name that the holder has confirmed.
        start = short_id(self.intent.vault_id)
        return (
            f"vault {start}"
            if re.fullmatch("[0-9a-f]{8}", start)
            else f"an unnamed vault with the id {start}"
        )

    @property
    def target_phrase(self) -> str:
        group = f"{ROLE_NAMES[self.manifest.role]} group"
        return f"a {group}" if self.context.in_bulk else f"{group} {short_id(self.intent.target.group_id)}"

    @property
    def quorum_phrase(self) -> str:
        """Return the target group's quorum as a phrase, such as "any 2 of its 3 holders"."""
        return f"any {self.manifest.threshold} of its {self.manifest.participants} holders"

    @property
    def curves_phrase(self) -> str:
        return " and ".join(self.intent.curves)


def verified_book(intent: Intent, policy: VaultPolicy) -> AddressBook:
    """Return the policy's address book, or an empty one if the intent names another policy.

    An unverified address book could give a thief's address a trusted name.
    """
    return policy.book if policy.hash() == intent.policy_hash else EMPTY_ADDRESS_BOOK


def describe_history_change(intent: Intent) -> str:
    """Return what a request does to the vault's history, apart from adding to it, or "" if nothing."""
    if intent.is_switch:
        return "Switch to a proved history"
    return "Settle a conflict" if intent.history is not None and intent.history.settles else ""


def short_id(identifier: str) -> str:
    """Return the first part of a UUID, which is enough for people to tell a coordinator's objects apart."""
    return identifier.split("-")[0]


ROLE_NAMES = {"main": "Main", "signing": "Signing", "recovery": "Recovery"}
