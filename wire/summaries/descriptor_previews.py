"""The previews of the descriptors that a policy change adds, so that holders see what they approve."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from chains.erc7730.budget import Budget
from chains.erc7730.outline import FormatOutline, outline_descriptor
from wire.policy.attachments import AttachmentLoader
from wire.policy.contract_descriptors import ContractDescriptors
from wire.summaries.documents import ChangeRow

# A summary has the previews of this many descriptors. The list of all changes has the others too.
MAX_SUMMARY_PREVIEWS = 10


def outline_descriptors(descriptors: ContractDescriptors) -> tuple[FormatOutline, ...]:
    """Return the outline of each function and message type that a contract's descriptors have."""
    budget = Budget()
    return tuple(outline for each in descriptors.descriptors for outline in outline_descriptor(each, budget))


def add_previews(
    rows: Iterable[ChangeRow], loader: AttachmentLoader, limit: int | None = None
) -> tuple[ChangeRow, ...]:
    """Return the rows with the previews of at most `limit` new descriptors. Raises WireError.

    Only the first row with a descriptor gets its preview, so that the work is bounded by the size of all
    descriptors, however many contracts share one.
    """
    result, seen = [], set[str]()
    for row in rows:
        if row.descriptor and row.descriptor not in seen and (limit is None or len(seen) < limit):
            seen.add(row.descriptor)
            descriptors = loader.load(ContractDescriptors, bytes.fromhex(row.descriptor))
            row = replace(row, preview=outline_descriptors(descriptors))
        result.append(row)
    return tuple(result)


def has_unlisted_previews(rows: Iterable[ChangeRow]) -> bool:
    """Return whether the rows add more descriptors than a summary previews."""
    return len({row.descriptor for row in rows if row.descriptor}) > MAX_SUMMARY_PREVIEWS


def preview_lines(preview: Iterable[FormatOutline]) -> Iterator[str]:
    """Yield a preview as indented text for a terminal. The text comes from the descriptor."""
    for outline in preview:
        problem = outline.problem and f"no preview, although approvers may read it: {outline.problem}"
        yield f"{outline.subject}: {problem or outline.intent or 'all arguments, without labels'}"
        yield from (f"  {label}: {source}" for label, source in outline.fields)
        if outline.hidden:
            yield f"  Not shown: {', '.join(outline.hidden)}"
