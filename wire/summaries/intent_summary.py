"""The complete summary of an intent, assembled from the other modules of `wire.summaries`."""

from dataclasses import dataclass

from wire.intent import Intent
from wire.summaries.changes import MemberChange, changes, guarantees, member_changes
from wire.summaries.documents import Change, ParsedDocuments
from wire.summaries.headlines import sentence
from wire.summaries.warnings import request_warnings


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


def meaning(documents: ParsedDocuments) -> Meaning:
    """Build the complete summary of a request: headline, changes, holders, guarantees and warnings."""
    intent, manifest = documents.intent, documents.manifest
    return Meaning(
        intent=intent,
        digest=intent.digest().hex(),
        sentence=sentence(documents),
        changes=tuple(changes(documents)),
        members=member_changes(documents),
        stays=tuple(guarantees(documents)),
        cautions=tuple(request_warnings(documents)),
        beside_service=max(0, manifest.threshold - manifest.service_members()),
        operators_needed=intent.operators_needed,
    )
