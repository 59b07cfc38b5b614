"""The headline of each request type: one or two sentences that state what the request would do."""

from collections.abc import Callable

from wire.intent import (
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
from wire.summaries.changes import JOINS, LEAVES, member_changes
from wire.summaries.documents import ParsedDocuments
from wire.summaries.effects import summary


def sentence(documents: ParsedDocuments) -> str:
    """Return one or two sentences that state what the request would do."""
    return _SENTENCES[documents.intent.type](documents)


def _describe_key_gen(documents: ParsedDocuments) -> str:
    return (
        f"Make a new root key ({documents.curves}) for {documents.vault}, held by {documents.target}:"
        f" {documents.quorum} will be able to use it."
    )


def _describe_key_gen_from_key_group(documents: ParsedDocuments) -> str:
    return (
        f"Give shares of the root key of {documents.vault} to the {documents.manifest.participants} holders"
        f" of {documents.target}: {documents.quorum} will be able to use the key. The Main group keeps its"
        " own shares."
    )


def _describe_recovery(documents: ParsedDocuments) -> str:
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


def _describe_refresh(documents: ParsedDocuments) -> str:
    return (
        f"Replace the shares of {documents.target} of {documents.vault} by new ones, for the same holders:"
        f" {documents.quorum} can use the key, as before."
    )


def _describe_reshare(documents: ParsedDocuments) -> str:
    members = member_changes(documents)
    joining, leaving = (sum(each.fate == fate for each in members) for fate in (JOINS, LEAVES))
    return (
        f"Change who holds the root key of {documents.vault} in {documents.target}: {joining} of its holders"
        f" will be new, {leaving} will be gone, and {documents.quorum} will be able to use the key."
    )


def _describe_role_change(documents: ParsedDocuments) -> str:
    old = "becomes a Signing group" if documents.intent.original_main == CONVERTED else "is retired"
    return (
        f"Make {documents.target} the Main group of {documents.vault}; the old Main group {old}. The Main"
        " group alone gives other groups shares and decides the rules."
    )


def _describe_policy_change(documents: ParsedDocuments) -> str:
    return f"Change the rules of {documents.vault}, for every request after this one."


def _describe_sign(documents: ParsedDocuments) -> str:
    batch = documents.intent.sign
    number = len(batch.items) if batch else 0
    return (
        f"{summary((each.effects for each in documents.intent.readings), documents.book)} This signs {number}"
        f" message{'s' * (number != 1)} with the key of {documents.vault}"
        f" ({batch.scheme if batch else ''}), by {documents.manifest.threshold} of the"
        f" {documents.manifest.participants} holders of {documents.target}. A signature cannot be taken back."
    )


def _describe_import(documents: ParsedDocuments) -> str:
    importer = documents.intent.importer
    return (
        f"Make a private key that the operator of {importer.node_id if importer else ''} has the key"
        f" ({documents.curves}) of {documents.vault}, held by {documents.target}: {documents.quorum} will be"
        " able to use it, and so can whoever has it today."
    )


def _describe_export(documents: ParsedDocuments) -> str:
    recipient = documents.intent.export
    return (
        f"Give the whole private key of {documents.vault} ({documents.curves}) to"
        f" {recipient.node_id if recipient else ''}, who can then sign alone, for ever."
    )


def _describe_erase(documents: ParsedDocuments) -> str:
    former = "the former " * (documents.manifest.role == "main")
    seconds = documents.policy.erase_grace // 1000
    count, unit = (seconds // 3600, "hour") if seconds and not seconds % 3600 else (seconds, "second")
    return (
        f"Erase all shares of {former}{documents.target} of {documents.vault}. The Main group first proves"
        f" that it can still use the key. The {documents.manifest.participants} nodes of the erased group"
        f" then stop using their shares, and erase them {count} {unit}{'s' * (count != 1)} later."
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
