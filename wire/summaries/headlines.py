"""The headline of each request type: one or two sentences that state what the request would do."""

from collections.abc import Callable

from wire.intents.intent import (
    CONVERTED,
    ERASE,
    EXPORT,
    IMPORT,
    KEY_GEN,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
)
from wire.policy.required_approvals import keeps_policy
from wire.summaries.changes import JOINS, LEAVES, member_changes
from wire.summaries.documents import ParsedDocuments, describe_history_change
from wire.summaries.effects import summarize_effects


def describe_intent(documents: ParsedDocuments) -> str:
    """Return one or two sentences that state what the request would do."""
    return _SENTENCES[documents.intent.type](documents)


def _describe_key_gen(documents: ParsedDocuments) -> str:
    return (
        f"Generate a new root key ({documents.curves_phrase}) for {documents.vault_phrase}, held by"
        f" {documents.target_phrase}: {documents.quorum_phrase} will be able to use the key."
    )


def _describe_key_gen_from_key_group(documents: ParsedDocuments) -> str:
    effect = ", but the coordinator no longer asks it to sign payments" * (
        documents.manifest.role == "signing"
    )
    return (
        f"Create shares of the root key of {documents.vault_phrase} for the"
        f" {documents.manifest.participants} holders of {documents.target_phrase}: {documents.quorum_phrase}"
        f" will be able to use the key. The Main group keeps its own shares{effect}."
    )


def _describe_recovery(documents: ParsedDocuments) -> str:
    source = documents.source
    dealers = f"the Recovery group ({source.threshold} of {source.participants})" if source else "a group"
    if documents.intent.replaces:
        number = len(documents.intent.replaces)
        what = f"and permanently replace {number} lost node{'s' * (number > 1)}"
    else:
        what = "which replaces the old Main group"
    return (
        f"Use {dealers} to create new shares of the root key of {documents.vault_phrase} for"
        f" {documents.target_phrase}, {what}: {documents.quorum_phrase} will be able to use the key."
    )


def _describe_refresh(documents: ParsedDocuments) -> str:
    return (
        f"Rotate the key shares of {documents.target_phrase} of {documents.vault_phrase}. The same holders"
        f" get new shares, and {documents.quorum_phrase} can use the key, as before."
    )


def _describe_reshare(documents: ParsedDocuments) -> str:
    members = member_changes(documents)
    joining, leaving = (sum(each.fate == fate for each in members) for fate in (JOINS, LEAVES))
    return (
        f"Change the holders of {documents.target_phrase} of {documents.vault_phrase}: {joining} will join,"
        f" {leaving} will leave, and {documents.quorum_phrase} will be able to use the key."
    )


def _describe_role_change(documents: ParsedDocuments) -> str:
    old = "becomes a Signing group" if documents.intent.original_main == CONVERTED else "is retired"
    return (
        f"Make {documents.target_phrase} the Main group of {documents.vault_phrase}. The old Main group"
        f" {old}. Only the Main group creates shares for other groups and approves the vault policy."
    )


def _describe_policy_change(documents: ParsedDocuments) -> str:
    if purpose := describe_history_change(documents.intent):
        policy = "stays the same" if keeps_policy(documents.intent, documents.policy) else "also changes"
        policy = "differs from that of the overruled side" if documents.context.earlier_policy else policy
        policy = (
            "differs from the one that your node knows" if documents.context.is_policy_unknown else policy
        )
        text = f"{purpose} in {documents.vault_phrase}. Its policy {policy}."
        if documents.intent.rule_type == RECOVERY:
            text += " A Recovery group decides this, because the Main group is said to be lost."
        return text
    if keeps_policy(documents.intent, documents.policy):
        return f"Lift the freeze of {documents.vault_phrase}. Its policy stays the same."
    return f"Change the policy of {documents.vault_phrase}. The new policy applies to all later requests."


def _describe_sign(documents: ParsedDocuments) -> str:
    batch = documents.intent.sign
    number = len(batch.items) if batch else 0
    effects = (payload.effects for payload in documents.intent.decoded_payloads)
    return (
        f"{summarize_effects(effects, documents.book)} This request signs {number}"
        f" message{'s' * (number != 1)} with the key of {documents.vault_phrase}"
        f" ({batch.scheme if batch else ''}), using {documents.manifest.threshold} of the"
        f" {documents.manifest.participants} holders of {documents.target_phrase}. A signature cannot be"
        " revoked."
    )


def _describe_import(documents: ParsedDocuments) -> str:
    importer = documents.intent.importer
    return (
        f"Import a private key ({documents.curves_phrase}) from the operator of node"
        f" {importer.node_id if importer else ''} as the key of {documents.vault_phrase}, held by"
        f" {documents.target_phrase}: {documents.quorum_phrase} will be able to use the key. Anyone who has"
        " the private key today can also still use it."
    )


def _describe_export(documents: ParsedDocuments) -> str:
    recipient = documents.intent.export
    return (
        f"Export the complete private key of {documents.vault_phrase} ({documents.curves_phrase}) to node"
        f" {recipient.node_id if recipient else ''}. The operator of that node can then sign alone,"
        " permanently."
    )


def _describe_erase(documents: ParsedDocuments) -> str:
    former = "the former " * (documents.manifest.role == "main")
    seconds = documents.policy.erase_grace // 1000
    count, unit = (seconds // 3600, "hour") if seconds and not seconds % 3600 else (seconds, "second")
    return (
        f"Erase all shares of {former}{documents.target_phrase} of {documents.vault_phrase}. The Main group"
        f" first proves that it can still use the key. The {documents.manifest.participants} nodes of the"
        f" erased group then stop using their shares, and erase them {count} {unit}{'s' * (count != 1)}"
        " later."
    )


_SENTENCES: dict[str, Callable[[ParsedDocuments], str]] = {
    KEY_GEN: _describe_key_gen,
    KEY_GEN_FROM_KEY_GROUP: _describe_key_gen_from_key_group,
    RECOVERY: _describe_recovery,
    REFRESH: _describe_refresh,
    RESHARE: _describe_reshare,
    ROLE_CHANGE: _describe_role_change,
    POLICY_CHANGE: _describe_policy_change,
    SIGN: _describe_sign,
    IMPORT: _describe_import,
    EXPORT: _describe_export,
    ERASE: _describe_erase,
}
