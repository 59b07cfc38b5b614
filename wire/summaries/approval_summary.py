"""The summary at the top of an approval page, which the web console and the node's page lay out alike.

It comes from the signed documents. The caller supplies only the names of the requester and of the nodes.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from wire.intents.intent import Intent
from wire.summaries.changes import JOINS, LEAVES, list_changes, member_changes
from wire.summaries.descriptor_previews import MAX_SUMMARY_PREVIEWS, add_previews
from wire.summaries.documents import ChangeRow, ParsedDocuments
from wire.summaries.facts import Fact, FactSection, SummaryWarning
from wire.summaries.headlines import describe_intent
from wire.summaries.sign_facts import RECIPIENT, SPENDER, sign_sections
from wire.summaries.titles import intent_title
from wire.summaries.warnings import loss_warnings, request_warnings


@dataclass(frozen=True)
class ApprovalSummary:
    """Everything that a person approves, in the order in which pages show it.

    `sentence` and `changes` describe a change of keys or policy, and are empty for a Sign request.
    """

    title: str
    sentence: str
    changes: tuple[ChangeRow, ...]
    sections: tuple[FactSection, ...]
    warnings: tuple[SummaryWarning, ...]


def summarize_for_approval(
    documents: ParsedDocuments, requester: Fact, node_name: Callable[[str], str]
) -> ApprovalSummary:
    """Build the summary of a request. `node_name` returns the display name for a node id.

    Raises `MPCError` if the key that would sign cannot be derived.
    """
    intent = documents.intent
    title = intent_title(intent, documents.policy)
    severe = [*_blind_signing_warnings(intent), *loss_warnings(documents)]
    warnings = (
        *(SummaryWarning(text, severe=True) for text in severe),
        *(SummaryWarning(text) for text in request_warnings(documents) if text not in severe),
    )
    if intent.sign is None:
        section = FactSection("", (*_holder_facts(documents, node_name), requester))
        loader = (documents.new_policy or documents.policy).book.loader
        changes = add_previews(list_changes(documents), loader, MAX_SUMMARY_PREVIEWS)
        return ApprovalSummary(title, describe_intent(documents), changes, (section,), warnings)
    sections = sign_sections(intent, documents.book, requester)
    return ApprovalSummary(title, "", (), sections, (*warnings, *_unknown_recipient_warnings(sections)))


def _blind_signing_warnings(intent: Intent) -> Iterator[str]:
    for reason in intent.sign.blind_signing_reasons if intent.sign else ():
        yield f"BLIND SIGNING. Nobody can check the effect of signing {reason}."


def _unknown_recipient_warnings(sections: Sequence[FactSection]) -> Iterator[SummaryWarning]:
    """Yield the number of unknown recipients in a long summary, where one row's warning is easy to miss."""
    rows = [fact for section in sections for fact in section.facts if fact.label in (RECIPIENT, SPENDER)]
    unknown = len({fact.address for fact in rows if fact.warning})
    if unknown and (len(rows) > 1 or len(sections) > 1):
        subject = "1 recipient is" if unknown == 1 else f"{unknown:,} recipients are"
        yield SummaryWarning(f"{subject} not in the address book.")


def _holder_facts(documents: ParsedDocuments, node_name: Callable[[str], str]) -> Iterator[Fact]:
    """Yield the rows that say who gets or loses a share, and who provides or receives the private key."""
    intent, members = documents.intent, member_changes(documents)
    for fate, label in ((JOINS, "Gets a share"), (LEAVES, "Loses its share")):
        names = [
            node_name(member.node_id) + " (service signer)" * member.service
            for member in members
            if member.fate == fate
        ]
        if names:
            yield Fact(label, ", ".join(names))
    if intent.importer:
        yield Fact("Imported from", node_name(intent.importer.node_id), intent.importer.node_id)
    if intent.export:
        yield Fact("Exported to", node_name(intent.export.node_id), intent.export.node_id)
        advice = "Ask that node's operator to read this key out to you"
        yield Fact("Encrypted to", address=intent.export.key.hex(), warning=advice)
