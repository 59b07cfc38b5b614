"""Readable summaries of what a request would do, built by `wire.summaries` from its stored documents."""

from collections.abc import Iterable
from dataclasses import replace

from tss import freezes
from tss.documents import parse_intent, parse_manifest, parse_policy
from tss.models import OPEN_STATES, RequestType, ShareSet, TssRequest, Voter
from vaults.models import ApiKey, GroupType, Node
from wire.codec.fields import WireError
from wire.intents.intent import IntentRequester
from wire.summaries import headlines
from wire.summaries.approval_summary import ApprovalSummary, summarize_for_approval
from wire.summaries.changes import MemberChange
from wire.summaries.documents import GroupQuorum, ParsedDocuments, VaultContext
from wire.summaries.facts import Fact
from wire.summaries.intent_summary import IntentSummary, summarize_intent


def summary_sentence(request: TssRequest, vault_name: str = "") -> str:
    """Return the one-sentence summary of a request.

    Raises CanonicalError or WireError if the stored documents are corrupt.
    """
    return headlines.describe_intent(
        replace(load_documents(request), context=VaultContext(vault_name=vault_name))
    )


def summarize_request(request: TssRequest) -> IntentSummary:
    """Return the full summary of a request.

    Raises CanonicalError or WireError if the stored documents do not match the intent.
    """
    documents = load_documents(request)
    return summarize_intent(replace(documents, context=_summary_context(request, documents)))


def load_approval_summary(request: TssRequest) -> ApprovalSummary:
    """Return the summary at the top of the request's page. Prefetch `voters` with their nodes.

    Raises CanonicalError, WireError or MPCError if the stored documents are corrupt.
    """
    summary = summarize_request(request)
    names = load_node_names(request, summary.members)
    requester = _requester_fact(request, summary.intent.requester)
    return summarize_for_approval(summary, requester, lambda node_id: names.get(node_id, node_id))


def load_node_names(request: TssRequest, members: Iterable[MemberChange]) -> dict[str, str]:
    """Return the names of the request's voters and of `members` by node id. Prefetch `voters` with nodes."""
    names = {voter.node_id: _voter_name(voter) for voter in request.voters.all()}
    # A holder that a Reshare removes is not a voter, but approvers must see who leaves.
    others = {member.node_id for member in members} - set(names)
    return names | dict(Node.objects.filter(pk__in=others).values_list("pk", "name"))


def _voter_name(voter: Voter) -> str:
    """Return the holder's name, plus the node's name if that differs, as it may after a replacement."""
    return voter.name if voter.name == voter.node.name else f"{voter.name} (node {voter.node.name})"


def _requester_fact(request: TssRequest, requester: IntentRequester) -> Fact:
    """Return the row that names the member or the service account that created the request."""
    key = ApiKey.objects.filter(public_key=requester.api_key).first() if requester.api_key else None
    if request.requester_member:
        name = request.requester_member.name
    else:
        name = f"{key.name} (service account)" if key and key.name else "A service account"
    return Fact("Requester", name, warning="API key has since been revoked" if key and key.revoked_at else "")


def _summary_context(request: TssRequest, documents: ParsedDocuments) -> VaultContext:
    """Return the facts for a summary that are not in the documents.

    These are whether a policy change would lift a freeze, and the quorum of the Main group that a recovery
    replaces.
    """
    intent = documents.intent
    if intent.type == RequestType.POLICY_CHANGE and request.state in OPEN_STATES:
        active = freezes.list_active_freezes(request.vault_id)
        return VaultContext(lifts_freeze=any(freeze.is_lifted_by(intent) for freeze in active))
    if intent.source is None or intent.source.role != "recovery":
        main = documents.source if intent.type == RequestType.ROLE_CHANGE else None
        return VaultContext(old_main_holders=main.node_ids if main else ())
    if intent.type not in (RequestType.RECOVERY, RequestType.ROLE_CHANGE):
        return VaultContext()
    sets = ShareSet.objects.filter(group__vault=request.vault_id, created_at__lte=request.created_at)
    if intent.retires:
        sets = sets.filter(certificate_hash=intent.retires[0].certificate_hash.hex())
    else:
        sets = sets.filter(group__type=GroupType.MAIN).exclude(group=request.target_group_id)
    text = sets.order_by("-pk").values_list("manifest", flat=True).first()
    roster = parse_manifest(text) if text else None
    return (
        VaultContext(GroupQuorum.of(roster), old_main_holders=roster.node_ids) if roster else VaultContext()
    )


def load_documents(request: TssRequest) -> ParsedDocuments:
    """Parse the request's intent, manifests and policies, and check that they belong together.

    Raises CanonicalError or WireError.
    """
    documents = ParsedDocuments(
        parse_intent(request.intent),
        parse_manifest(request.manifest),
        parse_manifest(request.source_manifest) if request.source_manifest else None,
        parse_policy(request.policy),
        parse_policy(request.new_policy) if request.new_policy else None,
    )
    intent = documents.intent
    checks = {
        "digest": intent.digest().hex() == request.digest,
        "request_id": intent.request_id == request.id,
    }
    for field, ok in checks.items():
        if not ok:
            raise WireError(
                f"intent.{field}", "does not match the value that the coordinator stored for this request"
            )
    documents.check_hashes()
    return documents
