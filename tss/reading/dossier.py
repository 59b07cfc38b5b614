"""What people and machines check a request by, away from here: documents, decisions, certificates."""

import json
from operator import attrgetter
from typing import Any

from tss import responses
from tss.ceremonies import signatures
from tss.documents import intent_of, stored_certificate
from tss.models import (
    CeremonyState,
    Erasure,
    Evidence,
    Message,
    Refusal,
    RequestType,
    ShareSet,
    State,
    TssRequest,
)
from tss.proofs import certificates, to_base64
from tss.representation import milliseconds, serialize_request
from tss.requests.approvals import approvals_of
from tss.requests.flags import flags
from vaults.errors import wrong_state
from vaults.models import ApiKey, GroupType, Vault
from vaults.responses import AddressAttestation
from vaults.selectors import groups_in_use
from wire.envelope import ROUND_MESSAGE


def intent(request: TssRequest) -> responses.IntentDossier:
    """All that the stand-alone verifier needs beside an anchor that somebody pinned (R3).

    certificate: base64 of the final certificate, "" where there is none; certificates: of the sets that the
    intent names and of all before them, the KeyGen's first; proof: base64, of a successful Erase only.
    """
    erasure = request.type == RequestType.ERASE and Erasure.objects.filter(request=request).first()
    proof: responses.ErasureProof = {"proof": to_base64(bytes(erasure.proof))} if erasure else {}
    return {**proof, **_documents(request)}


def _documents(request: TssRequest) -> responses.IntentDocuments:
    own = ShareSet.objects.filter(ceremony__request=request).values_list("certificate", flat=True).first()
    chain = certificates([intent_of(request.intent)])
    return {
        "intent": json.loads(request.intent),
        "canonical": request.intent,
        "digest": request.digest,
        "manifest": request.manifest,
        "source_manifest": request.source_manifest,
        "policy": request.policy,
        "new_policy": request.new_policy,
        "approvals": [row.signed for row in _decisions(request)],
        "certificate": to_base64(bytes(own)) if own else "",
        "certificates": [to_base64(certificate) for certificate in chain],
    }


def receipt(request: TssRequest) -> responses.Receipt:
    """The intent with its signatures, for the stand-alone verifier to say who approved what.

    names: what the site calls vault, holders and requester, by id: a claim, as nobody signed it. Raises
    ServiceError 2029 where nothing was signed.
    """
    if not has_signed(request):
        raise wrong_state("a receipt is for a Sign request that has succeeded")
    names = {str(request.vault_id): request.vault.name, **names_by_node(request)}
    requester = intent_of(request.intent).requester
    if asker := request.requester_member or ApiKey.objects.filter(public_key=requester.api_key).first():
        names[requester.id] = asker.name
    return {**_documents(request), "signatures": signatures.represent(request), "names": names}


def has_signed(request: TssRequest) -> bool:
    """Whether there are signatures of it."""
    return bool(signatures.represent(request))


def attestation(vault: Vault) -> AddressAttestation:
    """What the nodes of all Main holders signed when they got their shares: the root keys, from which anybody
    works the addresses out. So no node has to be asked again.

    certificate: base64; manifest: who they are. Raises ServiceError 2029 for a vault without a key.
    """
    main = ShareSet.objects.filter(group__in=groups_in_use(), group__type=GroupType.MAIN, active=True)
    share_set = main.filter(group__vault=vault).first()
    if share_set is None:
        raise wrong_state("the vault has no key")
    return {"certificate": to_base64(bytes(share_set.certificate)), "manifest": share_set.manifest}


def export_package(request: TssRequest) -> responses.ExportPackage:
    """All that the recipient of an Export needs: its holders' sealed messages, and what to check them by.

    Raises ServiceError 2029 where there is nothing to open.
    """
    source = intent_of(request.intent).source
    if request.type != RequestType.EXPORT or request.state != State.SUCCEEDED or source is None:
        raise wrong_state("the request is no Export that has succeeded")
    ceremony = {"ceremony__request": request, "ceremony__state": CeremonyState.SUCCEEDED}
    rows = Message.objects.filter(type=ROUND_MESSAGE, **ceremony).order_by("sender")
    messages = [to_base64(bytes(envelope)) for envelope in rows.values_list("envelope", flat=True)]
    if not messages:
        raise wrong_state("the messages were deleted with the mailbox: ask for another Export")
    certificate = stored_certificate(source.certificate_hash.hex())
    return {"intent": request.intent, "certificate": to_base64(certificate.encode()), "messages": messages}


def approvals(request: TssRequest) -> responses.Approvals:
    """Who decided what, with the signed bytes; who would not take part, in its own words.

    flag: why an approval deserves another look (A15), "" for most.
    """
    names = names_by_node(request)
    flagged = {node_id: flag["code"] for flag in flags(request) for node_id in flag["node_ids"]}
    return {
        "digest": request.digest,
        **serialize_request(request)["approvals"],
        "decisions": [
            {
                "name": names.get(row.node_id, ""),
                "tss_node_id": row.node_id,
                "kind": row.kind,
                "decision": row.decision,
                "reason": row.reason,
                "flag": flagged.get(row.node_id, ""),
                "received_timestamp": milliseconds(row.received_at),
                "signed": row.signed,
            }
            for row in _decisions(request)
        ],
        "refusals": [
            {
                "name": names.get(row.node_id, ""),
                "tss_node_id": row.node_id,
                "code": row.code,
                "message": row.message,
                "received_timestamp": milliseconds(row.received_at),
            }
            for row in Refusal.objects.filter(request=request).order_by("received_at", "pk")
        ],
    }


def evidence(request: TssRequest) -> responses.Evidence:
    """The kept pairs of envelopes, base64: whoever has the roster can verify them (R22)."""
    rows = Evidence.objects.filter(ceremony__request=request).order_by("received_at", "pk")
    return {
        "evidence": [
            {
                "session_id": row.ceremony_id,
                "kind": row.kind,
                "meaning": row.get_kind_display(),
                "sender": row.sender,
                "round": row.round,
                "first": to_base64(bytes(row.first)),
                "second": to_base64(bytes(row.second)),
                "reporter": row.reporter_id,
                "received_timestamp": milliseconds(row.received_at),
            }
            for row in rows
        ]
    }


def names_by_node(request: TssRequest) -> dict[str, str]:
    """What people call the holders that the request is shown to."""
    return {voter.node_id: voter.name for voter in sorted(request.voters.all(), key=attrgetter("pk"))}


def _decisions(request: TssRequest) -> list[Any]:
    return sorted(approvals_of(request), key=lambda row: (row.received_at, row.pk))
