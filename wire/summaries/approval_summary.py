"""The rows and warnings of a request, which the web console, the node's page and the terminal all show.

It comes from the signed documents. The caller supplies only the names of the requester and of the nodes.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from wire.intents.intent import Intent
from wire.summaries.changes import group_members
from wire.summaries.descriptor_previews import MAX_SUMMARY_PREVIEWS, add_previews
from wire.summaries.documents import ChangeRow
from wire.summaries.facts import Fact, FactSection, SummaryWarning
from wire.summaries.intent_summary import IntentSummary
from wire.summaries.sign_facts import RECIPIENT, SPENDER, sign_sections
from wire.summaries.titles import intent_title
from wire.summaries.warnings import loss_warnings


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
    summary: IntentSummary, requester: Fact, node_name: Callable[[str], str], *, previews: bool = True
) -> ApprovalSummary:
    """Arrange the summary of a request in rows. `node_name` returns the display name for a node id.

    `previews` outlines new descriptors. Raises `MPCError` if the key that would sign cannot be derived.
    """
    intent, documents = summary.intent, summary.documents
    title = intent_title(intent, documents.policy)
    severe = [*_blind_signing_warnings(intent), *loss_warnings(documents)]
    warnings = (
        *(SummaryWarning(text, severe=True) for text in severe),
        *(SummaryWarning(text) for text in summary.cautions if text not in severe),
    )
    if intent.sign is None:
        section = FactSection("", (*_holder_facts(summary, node_name), requester))
        loader = (documents.new_policy or documents.policy).book.loader
        changes = add_previews(summary.changes, loader, MAX_SUMMARY_PREVIEWS if previews else 0)
        return ApprovalSummary(title, summary.sentence, changes, (section,), warnings)
    sections = sign_sections(intent, documents.book, requester)
    return ApprovalSummary(title, "", (), sections, (*warnings, *_unknown_recipient_warnings(sections)))


def list_all_warnings(summary: IntentSummary) -> tuple[list[str], list[str]]:
    """Return the warnings of a page, for a text without rows: those about the request, and those in rows."""
    page = summarize_for_approval(summary, Fact(""), str, previews=False)
    of_rows = []
    for fact in (fact for section in page.sections for fact in section.facts):
        rows = (*fact.description.fields, *fact.description.omitted) if fact.description else ()
        of_rows += [f"{fact.label} {fact.address or fact.value}: {fact.warning}"] if fact.warning else []
        of_rows += [f"{row.value}: {row.warning}" for row in rows if row.warning]
    return [warning.text for warning in page.warnings], list(dict.fromkeys(of_rows))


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


def _holder_facts(summary: IntentSummary, node_name: Callable[[str], str]) -> Iterator[Fact]:
    """Yield the rows that say who gets or loses a share, and who provides or receives the private key."""
    intent = summary.intent
    for label, members in group_members(intent, summary.members).items():
        names = (node_name(member.node_id) + " (service signer)" * member.service for member in members)
        yield Fact(label, ", ".join(names))
    if intent.importer:
        yield Fact("Imported from", node_name(intent.importer.node_id), intent.importer.node_id)
    if intent.export:
        warning = "THE WHOLE PRIVATE KEY LEAVES THE VAULT. THIS CANNOT BE UNDONE"
        yield Fact("Exported to", node_name(intent.export.node_id), intent.export.node_id, warning)
        advice = "Ask that node's operator to read this key out to you"
        yield Fact("Encrypted to", address=intent.export.key.hex(), warning=advice)
