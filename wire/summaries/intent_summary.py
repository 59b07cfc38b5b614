"""The one summary of what a request would do, assembled from the other modules of `wire.summaries`.

A notification prints it. `approval_summary` adds the rows of each message for the pages and the terminal.
"""

from dataclasses import dataclass

from wire.intents.intent import Intent
from wire.summaries.changes import MemberChange, list_changes, list_guarantees, member_changes
from wire.summaries.documents import ChangeRow, ParsedDocuments
from wire.summaries.headlines import describe_intent
from wire.summaries.warnings import request_warnings


@dataclass(frozen=True)
class IntentSummary:
    """The summary of an intent that approvers see.

    `digest` is recomputed from the intent, in hex. `sentence` is the headline, `stays` lists what the request
    leaves unchanged, and `cautions` are the warnings. `beside_service` is the number of holders that are
    needed in addition to the service signers (R1). `operators_needed` is the smallest number of operators who
    could use the key afterwards (R29).
    """

    documents: ParsedDocuments
    intent: Intent
    digest: str
    sentence: str
    changes: tuple[ChangeRow, ...]
    members: tuple[MemberChange, ...]
    stays: tuple[str, ...]
    cautions: tuple[str, ...]
    beside_service: int
    operators_needed: int


def summarize_intent(documents: ParsedDocuments) -> IntentSummary:
    """Build the complete summary of a request: headline, changes, holders, guarantees and warnings."""
    intent, manifest = documents.intent, documents.manifest
    return IntentSummary(
        documents=documents,
        intent=intent,
        digest=intent.digest().hex(),
        sentence=describe_intent(documents),
        changes=tuple(list_changes(documents)),
        members=member_changes(documents),
        stays=tuple(list_guarantees(documents)),
        cautions=tuple(request_warnings(documents)),
        beside_service=max(0, manifest.threshold - manifest.count_service_signers()),
        operators_needed=intent.operators_needed,
    )
