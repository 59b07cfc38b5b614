"""The changes that a request makes to quorum, shares, roles and holders, and what it preserves."""

from collections.abc import Iterable
from dataclasses import dataclass

from wire.intents.intent import (
    CONVERTED,
    ERASE,
    EXPORT,
    IMPORT,
    KEY_CREATION_TYPES,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
    HistoryLink,
    Intent,
)
from wire.policy.vault_policy import VaultPolicy
from wire.summaries.documents import (
    ROLE_NAMES,
    ChangeRow,
    GroupQuorum,
    ParsedDocuments,
    describe_history_change,
    short_id,
)
from wire.summaries.policy_changes import policy_changes

SHARE_EPOCH = "Share epoch"
JOINS, LEAVES, STAYS = "joins", "leaves", "stays"
# The default rules of a node delay a Recovery by this time (R17).
_RECOVERY_DELAY_MS = 24 * 3600 * 1000
_NEEDS_SERVICE = ChangeRow("The group can act without its service signers", "yes", "no", alarm=True)


@dataclass(frozen=True)
class MemberChange:
    """What happens to one holder of the target group.

    `fate` is `JOINS`, `LEAVES` or `STAYS`, and `service` is true for a service signer.
    """

    node_id: str
    service: bool
    fate: str


def list_changes(documents: ParsedDocuments) -> Iterable[ChangeRow]:
    """Yield everything that the request would change."""
    intent, manifest = documents.intent, documents.manifest
    yield from _list_history_changes(intent)
    if intent.type == POLICY_CHANGE:
        if (known := documents.context.known_main_id) not in ("", intent.target.group_id):
            yield ChangeRow("Main group", short_id(known), short_id(intent.target.group_id), alarm=True)
        rules = list(policy_changes(documents))
        yield from rules
        yield from _list_service_changes(documents, GroupQuorum.of(manifest))
        yield from _list_recovery_changes(documents)
        # A PolicyChange that changes nothing can only be meant to lift a freeze, even if no freeze is known
        # here.
        if documents.context.lifts_freeze or intent.lifts or not (rules or describe_history_change(intent)):
            before = "frozen" if documents.context.lifts_freeze else "possibly frozen by another holder"
            yield ChangeRow("Vault freeze", before, "lifted", alarm=True)
        return
    if documents.context.earlier_policy is not None:
        yield from policy_changes(documents)
    old_quorum = _quorum_before(documents)
    after = f"{manifest.threshold} of {manifest.participants}"
    if old_quorum is not None:
        is_lower = manifest.threshold < old_quorum.threshold
        before = f"{old_quorum.threshold} of {old_quorum.participants}"
        if intent.type == KEY_GEN_FROM_KEY_GROUP:
            after = f"{before} in the Main group, or {after} in the {ROLE_NAMES[manifest.role]} group"
        yield ChangeRow("Holders needed to use the key", before, after, is_lower)
    elif intent.type in KEY_CREATION_TYPES:
        yield ChangeRow("Holders needed to use the key", "no key yet", after)
        if not documents.policy.creators.get(POLICY_CHANGE):
            yield ChangeRow("The vault policy can be changed later", "yes", "never", alarm=True)
        yield from _list_first_policy_changes(documents)
    elif _replaces_main(documents):
        yield ChangeRow("Holders needed to use the key", "unknown, possibly more", after, alarm=True)
    yield from _list_service_changes(documents, old_quorum)
    if intent.makes_shares and not documents.context.in_bulk:
        epoch = intent.target.epoch
        yield ChangeRow(SHARE_EPOCH, str(epoch - 1) if epoch > 1 else "none", str(epoch))
    if intent.type == EXPORT:
        yield ChangeRow(
            "Who can use the key",
            documents.quorum_phrase,
            "also the recipient of the export, alone",
            alarm=True,
        )
    if intent.type == ROLE_CHANGE:
        yield ChangeRow("Group role", "Signing", "Main")
    if erases_last_recovery(intent):
        yield ChangeRow(
            "Recovery group", "can recover a lost Main group", "no Recovery group remains", alarm=True
        )
    for retired in intent.retires:
        what, before = f"Shares of group {short_id(retired.group_id)}", f"in use, up to epoch {retired.epoch}"
        if documents.context.in_bulk:
            is_own = retired.group_id == intent.target.group_id
            what, before = "The group's old shares" if is_own else "Shares of the replaced group", "in use"
        yield ChangeRow(what, before, "retired, and erased after the grace period at the earliest")


def _list_first_policy_changes(documents: ParsedDocuments) -> Iterable[ChangeRow]:
    """Yield what a PolicyChange from the built-in default to the vault's first policy would show."""
    yield from policy_changes(documents)
    yield from _list_recovery_changes(documents)
    group = GroupQuorum.of(documents.manifest)
    if _find_blocked(group, documents.policy) - _find_blocked(group._replace(services=0), documents.policy):
        yield _NEEDS_SERVICE


def _list_history_changes(intent: Intent) -> Iterable[ChangeRow]:
    link = intent.history or HistoryLink()
    if link.sets:
        yield ChangeRow(
            "Changes of the vault need proofs of key shares", "no", "yes, and this cannot be undone"
        )
    for each in link.sets:
        yield ChangeRow(f"Group {short_id(each.group_id)}", f"epoch {each.epoch}", "stays in use")
    if link.settles:
        yield ChangeRow("Vault history", "in conflict", f"continues from {link.after.hex()[:16]}", alarm=True)


def _list_service_changes(documents: ParsedDocuments, old: GroupQuorum | None) -> Iterable[ChangeRow]:
    """Yield an alarm if a service signer takes a person's place, or can block the group afterwards (R1)."""
    new, policy, type = GroupQuorum.of(documents.manifest), documents.policy, documents.intent.type
    if type == RECOVERY and old is None:
        # Unless the old roster is known, every service signer may have replaced a person.
        old = documents.context.old_main or new._replace(services=0)
    if old is None or not new.services:
        return
    newly_blocked = _find_blocked(new, documents.new_policy or policy) - _find_blocked(old, policy)
    if newly_blocked and type != KEY_GEN_FROM_KEY_GROUP:
        yield _NEEDS_SERVICE
    # With no approvals counted, the numbers say how many people could use their shares directly.
    tiers = (tier.approvals for tier in policy.spending)
    for approvals in (0, policy.required_approvals, policy.export_approvals, *tiers):
        before, after = (max(each.threshold, approvals) - each.services for each in (old, new))
        if after < before and new.services > old.services:
            yield ChangeRow("People needed besides the service signers", str(before), str(after), alarm=True)
            return


def _find_blocked(group: GroupQuorum, policy: VaultPolicy) -> set[str]:
    """Return which of Sign, Reshare and PolicyChange the group's people cannot carry out by themselves."""
    types, people = (SIGN, RESHARE, POLICY_CHANGE), group.participants - group.services
    needed = {type: max(group.threshold, policy.approvals_for(type, group.participants)) for type in types}
    # A type that the policy forbids needs a PolicyChange first.
    return {type for type in types if needed[type if policy.creators.get(type) else POLICY_CHANGE] > people}


def _list_recovery_changes(documents: ParsedDocuments) -> Iterable[ChangeRow]:
    """Yield an alarm if a stricter policy prevents a Recovery. Nobody can undo that once Main is lost."""
    old, new = documents.policy_before, documents.new_policy or documents.policy
    what = "A Recovery group can recover the vault"
    if old.creators.get(RECOVERY) and not new.creators.get(RECOVERY):
        yield ChangeRow(what, "yes", "no, because nobody may request a Recovery", alarm=True)
    if documents.context.recovery and new.request_lifetime <= _RECOVERY_DELAY_MS < old.request_lifetime:
        yield ChangeRow(what, "yes", "not with the usual delay of one day", alarm=True)
    for group in documents.context.recovery:
        if old.required_approvals <= group.participants < new.required_approvals:
            outcome = "only with all of its" if documents.intent.history else "no, because it has only"
            yield ChangeRow(what, "yes", f"{outcome} {group.participants} holders", alarm=True)
        elif old.required_approvals <= group.participants - group.services < new.required_approvals:
            needs = (
                "its service signers or all of its people"
                if documents.intent.history
                else "its service signers"
            )
            yield ChangeRow(what, "yes", f"only with {needs}", alarm=True)


def _replaces_main(documents: ParsedDocuments) -> bool:
    """Return whether a Recovery group makes another group Main, so that no document shows the old Main."""
    intent = documents.intent
    if intent.type == RECOVERY:
        return not intent.target.certificate_hash
    return intent.type == ROLE_CHANGE and intent.source is not None and intent.source.role == "recovery"


def _quorum_before(documents: ParsedDocuments) -> GroupQuorum | None:
    """Return the quorum with which the target group's quorum is compared, or None if there is none."""
    if _replaces_main(documents):
        return documents.context.old_main
    source = documents.source
    if source is not None and documents.intent.type in (RESHARE, ROLE_CHANGE, KEY_GEN_FROM_KEY_GROUP):
        return GroupQuorum.of(source)
    return None


def erases_last_recovery(intent: Intent) -> bool:
    """Return whether the intent erases the vault's last Recovery group."""
    return intent.type == ERASE and intent.target.role == "recovery" and not intent.remaining_recovery


def member_changes(documents: ParsedDocuments) -> tuple[MemberChange, ...]:
    """Return for each old and new holder of the target group whether it joins, leaves or stays."""
    intent, manifest = documents.intent, documents.manifest
    if intent.type == ERASE:
        return tuple(MemberChange(each.node_id, each.kind == "service", LEAVES) for each in manifest.holders)
    if intent.type in (POLICY_CHANGE, ROLE_CHANGE, REFRESH, SIGN, EXPORT):
        old = set(manifest.node_ids)
    elif documents.current_roster is not None:
        old = set(documents.current_roster.node_ids)
    elif intent.replaces:
        old = (set(manifest.node_ids) | {each.old for each in intent.replaces}) - {
            each.new for each in intent.replaces
        }
    else:
        old = set()
    services = {card.node_id for card in manifest.holders if card.kind == "service"}
    former = documents.context.old_main_holders if intent.original_main != CONVERTED else ()
    gone = [node_id for node_id in sorted({*old, *former}) if node_id not in manifest.node_ids]
    fates = {node_id: STAYS if node_id in old else JOINS for node_id in manifest.node_ids}
    return tuple(
        MemberChange(node_id, node_id in services, fate)
        for node_id, fate in (*fates.items(), *((node_id, LEAVES) for node_id in gone))
    )


def group_members(intent: Intent, members: tuple[MemberChange, ...]) -> dict[str, list[MemberChange]]:
    """Return the holders who get or lose a share under their labels, or nothing if the roster stays."""
    labels = {JOINS: "Gets a share", LEAVES: "Loses its share", STAYS: "Gets a new share too"}
    fates = {fate: [each for each in members if each.fate == fate] for fate in labels}
    if not (intent.makes_shares and (fates[JOINS] or fates[LEAVES])):
        del fates[STAYS]
    return {labels[fate]: listed for fate, listed in fates.items() if listed}


def list_guarantees(documents: ParsedDocuments) -> Iterable[str]:
    """Yield sentences about what the request leaves unchanged."""
    intent = documents.intent
    for key in intent.expected:
        value = "" if documents.context.in_bulk else f" {key.root_key.hex()}"
        yield f"The {key.curve} root key{value} and every address derived from it"
        # In other requests, the node compares the chain code with its trust anchor.
        if intent.type == IMPORT:
            yield f"The chain code {key.chain_code.hex()}, on which those addresses depend"
    if intent.type in (IMPORT, EXPORT):
        return
    if intent.type in (KEY_GEN_FROM_KEY_GROUP, ERASE):
        yield "The Main group, its shares and its threshold"
    if not intent.makes_shares and not intent.retires:
        yield "All key shares: no share is created, moved or erased"
    if intent.type == REFRESH:
        yield "The holders and the threshold"
    yield "Nobody receives the complete private key"
