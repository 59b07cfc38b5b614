"""What a request would do, in words: from its intent and the signed documents that the intent names (R8).

Nothing here comes from free text, and what the documents do not prove is not said. The coordinator's pages
and each node find the same words, each from the documents that it has (R10), so that people can compare them.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import NamedTuple

from wire import lasting
from wire.amounts import spoken, within
from wire.book import EMPTY, Book, Payee
from wire.canonical import Json
from wire.effects import chains
from wire.effects.words import cautions, summary
from wire.fields import WireError
from wire.intent import (
    CONVERTED,
    ERASE,
    EXPORT,
    FIRST_TYPES,
    IMPORT,
    KEY_GEN,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
    Intent,
)
from wire.manifest import Manifest
from wire.policy import Spending, VaultPolicy

JOINS, LEAVES, STAYS = "joins", "leaves", "stays"
# This text marks a recipient whose address resembles a known address.
LOOKALIKE = "MIND: this looks like"


@dataclass(frozen=True)
class MemberChange:
    """What happens to one holder of the target group.

    `fate` is `JOINS`, `LEAVES` or `STAYS`, and `service` is true for a service signer.
    """

    node_id: str
    service: bool
    fate: str


@dataclass(frozen=True)
class Change:
    """One row of the list of changes that approvers see.

    `alarm` means that the key is less protected afterwards. `in_book` means that the row is an entry of the
    address book.
    """

    what: str
    before: str
    after: str
    alarm: bool = False
    in_book: bool = False


class Quorum(NamedTuple):
    threshold: int
    participants: int


@dataclass(frozen=True)
class Context:
    """Facts about the vault that the request's documents do not contain.

    `old_main` is the quorum of the Main group that a Recovery or RoleChange replaces, or None if it is
    unknown. `lifts_freeze` means that a freeze is in force that is older than the request.
    """

    old_main: Quorum | None = None
    lifts_freeze: bool = False


@dataclass(frozen=True)
class Meaning:
    """The summary of an intent that approvers see.

    `digest` is recomputed from the intent, in hex. `beside_service` is the number of holders that are needed
    in addition to the service signers (R1). `operators_needed` is the smallest number of operators who could
    use the key afterwards (R29).
    """

    intent: Intent
    digest: str
    sentence: str
    changes: tuple[Change, ...]
    members: tuple[MemberChange, ...]
    stays: tuple[str, ...]
    cautions: tuple[str, ...]
    beside_service: int
    operators_needed: int


def meaning(documents: "Documents") -> Meaning:
    """Build the complete summary of a request: headline, changes, holders, guarantees and warnings."""
    intent, manifest = documents.intent, documents.manifest
    return Meaning(
        intent=intent,
        digest=intent.digest().hex(),
        sentence=sentence(documents),
        changes=tuple(changes(documents)),
        members=_members(documents),
        stays=tuple(_stays(documents)),
        cautions=tuple(_cautions(documents)),
        beside_service=max(0, manifest.threshold - manifest.service_members()),
        operators_needed=intent.operators_needed,
    )


def sentence(documents: "Documents") -> str:
    """Return one or two sentences that state what the request would do."""
    return _SENTENCES[documents.intent.type](documents)


@dataclass(frozen=True)
class Documents:
    """The parsed documents of a request.

    The caller is responsible for checking that the intent names their hashes (`check_hashes`).
    """

    intent: Intent
    manifest: Manifest
    source: Manifest | None
    policy: VaultPolicy
    new_policy: VaultPolicy | None
    context: Context = Context()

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
                raise WireError(f"intent.{name}", "is not the hash of the document that came with the intent")

    @property
    def book(self) -> Book:
        """Return the policy's address book, or an empty one if the intent names another policy.

        An unverified address book could give a thief's address a trusted name.
        """
        return self.policy.book if self.policy.hash() == self.intent.policy_hash else EMPTY

    @property
    def before(self) -> Manifest | None:
        """Return the target group's current manifest, if it has shares and the documents include it."""
        return self.source if self.intent.type in (REFRESH, RESHARE) else None

    @property
    def vault(self) -> str:
        return f"vault {short(self.intent.vault_id)}"

    @property
    def target(self) -> str:
        return f"{_ROLES[self.manifest.role]} group {short(self.intent.target.group_id)}"

    @property
    def quorum(self) -> str:
        return f"any {self.manifest.threshold} of its {self.manifest.participants} holders"

    @property
    def curves(self) -> str:
        return " and ".join(self.intent.curves)


def short(identifier: str) -> str:
    """Return the first part of a UUID, which is enough for people to tell a coordinator's objects apart."""
    return identifier.split("-")[0]


_ROLES = {"main": "Main", "signing": "Signing", "recovery": "Recovery"}


def _key_gen(documents: Documents) -> str:
    return (
        f"Make a new root key ({documents.curves}) for {documents.vault}, held by {documents.target}:"
        f" {documents.quorum} will be able to use it."
    )


def _key_gen_from_key_group(documents: Documents) -> str:
    return (
        f"Give shares of the root key of {documents.vault} to the {documents.manifest.participants} holders"
        f" of {documents.target}: {documents.quorum} will be able to use the key. The Main group keeps its"
        " own shares."
    )


def _recovery(documents: Documents) -> str:
    source = documents.source
    dealers = f"the Recovery group ({source.threshold} of {source.participants})" if source else "a group"
    if documents.intent.replaces:
        number = len(documents.intent.replaces)
        what = f"and {number} lost node{'s are' if number > 1 else ' is'} replaced for ever"
    else:
        what = "which takes the old Main group's place"
    return (
        f"Let {dealers} give new shares of the root key of {documents.vault} to {documents.target}, {what}:"
        f" {documents.quorum} will be able to use the key."
    )


def _refresh(documents: Documents) -> str:
    return (
        f"Replace the shares of {documents.target} of {documents.vault} by new ones, for the same holders:"
        f" {documents.quorum} can use the key, as before."
    )


def _reshare(documents: Documents) -> str:
    members = _members(documents)
    joining, leaving = (sum(each.fate == fate for each in members) for fate in (JOINS, LEAVES))
    return (
        f"Change who holds the root key of {documents.vault} in {documents.target}: {joining} of its holders"
        f" will be new, {leaving} will be gone, and {documents.quorum} will be able to use the key."
    )


def _role_change(documents: Documents) -> str:
    old = "becomes a Signing group" if documents.intent.original_main == CONVERTED else "is retired"
    return (
        f"Make {documents.target} the Main group of {documents.vault}; the old Main group {old}. The Main"
        " group alone gives other groups shares and decides the rules."
    )


def _policy_change(documents: Documents) -> str:
    return f"Change the rules of {documents.vault}, for every request after this one."


def _sign(documents: Documents) -> str:
    batch = documents.intent.sign
    number = len(batch.items) if batch else 0
    return (
        f"{summary((each.effects for each in documents.intent.readings), documents.book)} This signs {number}"
        f" message{'s' * (number != 1)} with the key of {documents.vault}"
        f" ({batch.scheme if batch else ''}), by {documents.manifest.threshold} of the"
        f" {documents.manifest.participants} holders of {documents.target}. A signature cannot be taken back."
    )


def _import(documents: Documents) -> str:
    importer = documents.intent.importer
    return (
        f"Make a private key that the operator of {importer.node_id if importer else ''} has the key"
        f" ({documents.curves}) of {documents.vault}, held by {documents.target}: {documents.quorum} will be"
        " able to use it, and so can whoever has it today."
    )


def _export(documents: Documents) -> str:
    recipient = documents.intent.export
    return (
        f"Give the whole private key of {documents.vault} ({documents.curves}) to"
        f" {recipient.node_id if recipient else ''}, who can then sign alone, for ever."
    )


def _erase(documents: Documents) -> str:
    former = "the former " * (documents.manifest.role == "main")
    seconds = documents.policy.erase_grace // 1000
    count, unit = (seconds // 3600, "hour") if seconds and not seconds % 3600 else (seconds, "second")
    return (
        f"Erase all shares of {former}{documents.target} of {documents.vault}. The Main group first proves"
        f" that it can still use the key. The {documents.manifest.participants} nodes of the erased group"
        f" then stop using their shares, and erase them {count} {unit}{'s' * (count != 1)} later."
    )


_SENTENCES: dict[str, Callable[[Documents], str]] = {
    KEY_GEN: _key_gen,
    KEY_GEN_FROM_KEY_GROUP: _key_gen_from_key_group,
    RECOVERY: _recovery,
    REFRESH: _refresh,
    RESHARE: _reshare,
    ROLE_CHANGE: _role_change,
    POLICY_CHANGE: _policy_change,
    SIGN: _sign,
    IMPORT: _import,
    EXPORT: _export,
    ERASE: _erase,
}


def changes(documents: Documents) -> Iterable[Change]:
    """Yield everything that the request would change."""
    intent, manifest = documents.intent, documents.manifest
    if intent.type == POLICY_CHANGE:
        rules = list(_rules(documents))
        yield from rules
        # A PolicyChange that changes nothing can only be meant to lift a freeze, even if no freeze is known
        # here.
        if documents.context.lifts_freeze or not rules:
            before = "frozen" if documents.context.lifts_freeze else "may be frozen by another holder"
            yield Change("Freeze of the vault", before, "lifted", alarm=True)
        return
    compared = _quorum_before(documents)
    after = f"{manifest.threshold} of {manifest.participants}"
    if compared is not None:
        lower = manifest.threshold < compared.threshold
        before = f"{compared.threshold} of {compared.participants}"
        if intent.type == KEY_GEN_FROM_KEY_GROUP:
            after = f"{before} of Main, or {after} of the {_ROLES[manifest.role]} group"
        yield Change("Holders needed to use the key", before, after, lower)
    elif intent.type in FIRST_TYPES:
        yield Change("Holders needed to use the key", "no key yet", after)
    elif _replaces_main(documents):
        yield Change("Holders needed to use the key", "unknown here, and may be more", after, alarm=True)
    if intent.makes_shares:
        epoch = intent.target.epoch
        yield Change("Epoch of the shares", str(epoch - 1) if epoch > 1 else "none", str(epoch))
    if intent.type == EXPORT:
        yield Change("Who can use the key", documents.quorum, "also the recipient, alone", alarm=True)
    if intent.type == ROLE_CHANGE:
        yield Change("Role of the group", "Signing", "Main")
    if _erases_last_recovery(intent):
        yield Change("Recovery group", "can restore a lost Main group", "none is left", alarm=True)
    for retired in intent.retires:
        what = f"Shares of group {short(retired.group_id)}"
        yield Change(what, f"in use, up to epoch {retired.epoch}", "retired, erased after the time of grace")


def _replaces_main(documents: Documents) -> bool:
    """Return whether a Recovery group makes another group Main, so that no document shows the old Main."""
    intent = documents.intent
    if intent.type == RECOVERY:
        return not intent.target.certificate_hash
    return intent.type == ROLE_CHANGE and intent.source is not None and intent.source.role == "recovery"


def _quorum_before(documents: Documents) -> Quorum | None:
    """Return the quorum with which the target group's quorum is compared, or None if there is none."""
    if _replaces_main(documents):
        return documents.context.old_main
    source = documents.source
    if source is not None and documents.intent.type in (RESHARE, ROLE_CHANGE, KEY_GEN_FROM_KEY_GROUP):
        return Quorum(source.threshold, source.participants)
    return None


def _erases_last_recovery(intent: Intent) -> bool:
    return intent.type == ERASE and intent.target.role == "recovery" and not intent.remaining_recovery


def _rules(documents: Documents) -> Iterable[Change]:
    """Yield the differences between the current policy and the new policy."""
    policy, new_policy = documents.policy, documents.new_policy or documents.policy
    old, new = policy.to_json(), new_policy.to_json()
    for name in (*old, *(name for name in new if name not in old)):
        before, after = old.get(name), new.get(name)
        if name not in ("predecessor", "v", "creators", "book", "spending") and before != after:
            yield Change(_RULES.get(name, name), _value(before), _value(after), _looser(name, before, after))
    for type in dict.fromkeys((*policy.creators, *new_policy.creators)):
        old_creators, new_creators = (
            list[Json](each.creators.get(type, ())) for each in (policy, new_policy)
        )
        if old_creators != new_creators or (type in policy.creators) != (type in new_policy.creators):
            is_wider = any(creator not in old_creators for creator in new_creators)
            yield Change(f"Who may ask for {type}", _value(old_creators), _value(new_creators), is_wider)
    # Export approvals and spending tiers also protect the policy itself (VaultPolicy.approvals).
    holders = documents.manifest.participants
    needed, needed_after = (each.approvals(POLICY_CHANGE, holders) for each in (policy, new_policy))
    if needed_after < needed and needed > policy.required_approvals:
        yield Change("Approvals of a PolicyChange, at least", str(needed), str(needed_after), alarm=True)
    yield from _book(policy.book, new_policy.book)
    if policy.spending != new_policy.spending:
        yield Change(
            "Approvals of a payment",
            _spending(policy),
            _spending(new_policy),
            not _as_strict(new_policy.spending, policy.spending),
        )


def _book(old: Book, new: Book) -> Iterable[Change]:
    """Yield a change for each recipient and token that differs between two address books.

    A new or changed entry is an alarm, because nodes may then pay a new address or count amounts differently.
    """
    entries = (
        (
            "Payee",
            {each.name: _payee(each, old) for each in old.payees},
            {each.name: _payee(each, old) for each in new.payees},
        ),
        ("Token", _tokens(old), _tokens(new)),
    )
    for label, before, after in entries:
        for name in dict.fromkeys((*before, *after)):
            if before.get(name) != after.get(name):
                values = before.get(name, "none"), after.get(name, "none")
                yield Change(f"{label} {name}", *values, alarm=name in after, in_book=True)


def _payee(recipient: Payee, old: Book) -> str:
    """Describe a recipient, with a warning if its address resembles one in the `old` address book."""
    lookalike = old.alike(recipient.address)
    warning = f" ({LOOKALIKE} {lookalike.name}, which is {lookalike.address})" if lookalike else ""
    return f"{recipient.address} on {chains.spoken(recipient.chain)}{warning}"


def _tokens(book: Book) -> dict[str, str]:
    descriptions = {}
    for token in book.tokens:
        description = f"{token.contract or 'its own coin'}, {token.decimals} decimals"
        descriptions[f"{token.symbol} on {chains.spoken(token.chain)}"] = description
    return descriptions


def _spending(policy: VaultPolicy) -> str:
    tiers = (f"{tier.approvals} above {spoken(tier.above, 'or')}" for tier in policy.spending)
    return "; ".join(tiers) or "as every signature"


def _as_strict(new: Sequence[Spending], old: Sequence[Spending]) -> bool:
    """Return whether no payment needs fewer approvals under the `new` spending tiers than under the `old`."""
    return all(
        any(
            new_tier.approvals >= old_tier.approvals and within(new_tier.above, old_tier.above)
            for new_tier in new
        )
        for old_tier in old
    )


_RULES = {
    "request_lifetime": "Life of a request, milliseconds",
    "required_approvals": "Approvals of source holders, at least",
    "export_approvals": "Approvals of an Export, at least",
    "erase_grace": "Retired shares are kept for, milliseconds",
    "shared_nodes": "One node may be in several groups",
}


def _value(value: Json) -> str:
    if isinstance(value, list):
        return ", ".join(map(_value, value)) or "nobody"
    if value is None:
        return "none"
    return {True: "yes", False: "no"}[value] if isinstance(value, bool) else str(value)


def _looser(name: str, before: Json, after: Json) -> bool:
    """Return whether the changed value protects less. A setting that is not listed here counts as looser."""
    if name == "export_approvals" and None in (before, after):
        # This setting appears and disappears with the right to request an Export, which has its own row.
        return False
    if not isinstance(before, int) or not isinstance(after, int):
        return True
    if name in ("required_approvals", "export_approvals"):
        return after < before
    # Approvals and retired shares stay usable for longer, or one node may count in several groups.
    return name not in ("request_lifetime", "erase_grace", "shared_nodes") or after > before


def _members(documents: Documents) -> tuple[MemberChange, ...]:
    """Return for each old and new holder of the target group whether it joins, leaves or stays."""
    intent, manifest = documents.intent, documents.manifest
    if intent.type == ERASE:
        return tuple(MemberChange(each.node_id, each.kind == "service", LEAVES) for each in manifest.holders)
    if intent.type in (POLICY_CHANGE, ROLE_CHANGE, REFRESH, SIGN, EXPORT):
        old = set(manifest.node_ids)
    elif documents.before is not None:
        old = set(documents.before.node_ids)
    elif intent.replaces:
        old = (set(manifest.node_ids) | {each.old for each in intent.replaces}) - {
            each.new for each in intent.replaces
        }
    else:
        old = set()
    services = {card.node_id for card in manifest.holders if card.kind == "service"}
    gone = [node_id for node_id in sorted(old) if node_id not in manifest.node_ids]
    fates = {node_id: STAYS if node_id in old else JOINS for node_id in manifest.node_ids}
    return tuple(
        MemberChange(node_id, node_id in services, fate)
        for node_id, fate in (*fates.items(), *((node_id, LEAVES) for node_id in gone))
    )


def _stays(documents: Documents) -> Iterable[str]:
    """Yield sentences about what the request leaves unchanged."""
    intent = documents.intent
    for key in intent.expected:
        yield f"The {key.curve} root key {key.root_key.hex()} and every address below it"
    if intent.type in (IMPORT, EXPORT):
        return
    if intent.type in (KEY_GEN_FROM_KEY_GROUP, ERASE):
        yield "The Main group, its shares and its threshold"
    if not intent.makes_shares and not intent.retires:
        yield "Every share: none is made, moved or erased"
    if intent.type == REFRESH:
        yield "The holders and the threshold"
    yield "Nobody gets the whole private key"


def _erase_cautions(documents: Documents) -> Iterable[str]:
    if _erases_last_recovery(documents.intent):
        yield (
            "This is the LAST Recovery group. If the Main group loses too many holders afterwards, nobody can"
            " recover it. Create another Recovery group first."
        )
    enough = documents.manifest.participants - documents.manifest.threshold + 1
    yield (
        f"An Erase cannot be undone. The shares are worthless once {enough} of the group's holders have"
        " erased theirs, and have destroyed the backups that contain them (R28)."
    )


def _cautions(documents: Documents) -> Iterable[str]:
    """Yield the warnings that approvers should consider before they approve the request."""
    intent, manifest = documents.intent, documents.manifest
    if intent.type == ERASE:
        yield from _erase_cautions(documents)
        return
    if intent.type == EXPORT:
        yield "This cannot be taken back, and the key is marked as exported for ever."
        yield "Whoever has one private key below the root and the root extended public key has it all (R19)."
    if intent.type == POLICY_CHANGE:
        yield "This lifts every freeze that is older than this request, even one that is not known here."
    if intent.type == IMPORT:
        yield "Whoever had the whole private key before still has it. New shares do not change that."
    yield from cautions(chain.from_iterable(each.effects for each in intent.readings))
    if intent.sign:
        yield from lasting.notes(intent.sign)
    if intent.type not in (POLICY_CHANGE, SIGN, EXPORT) and intent.operators_needed < 2:
        yield "ONE operator alone could use the key afterwards (R29)."
    if manifest.service_members() > 0 and manifest.threshold - manifest.service_members() < 2:
        yield "With the service's own signers one single holder could use the key afterwards (R1)."
    if intent.overlap_accepted:
        yield "The Recovery holders are nearly those of Main; the requester says that this is meant (R29)."
    if intent.replaces:
        yield "A replaced node never comes back. Its other shares stay of use until changed too (R28)."
    if intent.retires:
        old = documents.before or (manifest if intent.replaces else None)
        enough = f"{old.participants - old.threshold + 1}" if old else "n - t + 1"
        yield f"An old share is worthless only once {enough} of the old holders have erased theirs (R28)."
