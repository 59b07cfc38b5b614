"""Documents for verifying a request offline: intent, receipt, decisions, evidence and export package."""

import json
from contextlib import suppress
from typing import Any

from tss import responses
from tss.approval_cache import get_approvals
from tss.ceremonies import signatures
from tss.documents import load_certificate, parse_intent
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
from tss.outside_voters import load_roster, parse_asked
from tss.proofs import collect_certificate_hashes, load_certificate_chain, to_base64
from tss.reports.review_flags import list_review_flags
from tss.representation import get_voter_names, milliseconds, serialize_request
from vaults.errors import wrong_state
from vaults.models import ApiKey, GroupType, PolicyAttachment, Vault
from vaults.policies import parse_policy
from vaults.responses import AddressAttestation
from vaults.selectors import groups_in_use
from wire.ceremonies.envelope import ROUND_MESSAGE
from wire.codec.fields import WireError
from wire.node_api.node_api_limits import NO_CODE, WRONG_CODE
from wire.policy.vault_policy import list_attachment_hashes
from wire.summaries.descriptions import Describer


def build_intent_documents(request: TssRequest) -> responses.IntentDossier:
    """Return everything that the offline verifier needs, apart from a pinned trust anchor (R3).

    `certificate` is the final certificate in Base64, or "" if there is none. `certificates` is the
    chain from the KeyGen to the sets that the intent names. `proof` is present only for a successful Erase.
    """
    erasure = request.type == RequestType.ERASE and Erasure.objects.filter(request=request).first()
    proof: responses.ErasureProof = {"proof": to_base64(bytes(erasure.proof))} if erasure else {}
    return {**proof, **_collect_documents(request)}


def _collect_documents(request: TssRequest) -> responses.IntentDocuments:
    created = ShareSet.objects.filter(ceremony__request=request, ceremony__changes_shares=True)
    final_certificate = created.values_list("certificate", flat=True).first()
    sets = collect_certificate_hashes([parse_intent(request.intent)])
    outside: responses.OutsideRoster = {}
    if request.outside_voters:
        sets.add(main_set := parse_asked(request.outside_voters).main_set)
        outside = {"main_manifest": load_roster(main_set).encode().decode()}
    books = (hash for text in (request.policy, request.new_policy) for hash in list_attachment_hashes(text))
    hashes = [hash.hex() for hash in (*books, *_find_descriptor_hashes(request))]
    stored = PolicyAttachment.objects.filter(vault=request.vault_id, hash__in=hashes).order_by("hash")
    attached: responses.PolicyAttachments = {"attachments": [row.content for row in stored]} if hashes else {}
    return {
        **attached,
        **outside,
        "intent": json.loads(request.intent),
        "canonical": request.intent,
        "digest": request.digest,
        "manifest": request.manifest,
        "source_manifest": request.source_manifest,
        "policy": request.policy,
        "new_policy": request.new_policy,
        "approvals": [row.signed for row in _sort_decisions(request)],
        "certificate": to_base64(bytes(final_certificate)) if final_certificate else "",
        "certificates": [to_base64(certificate) for certificate in load_certificate_chain(sets)],
    }


def _find_descriptor_hashes(request: TssRequest) -> frozenset[bytes]:
    """Return the hashes of the descriptors from which approvers read about a Sign request's calls."""
    describer = Describer(parse_policy(request.policy).book)
    # The verifier reports a damaged address book, so the documents must be available without it.
    with suppress(WireError):
        for payload in parse_intent(request.intent).decoded_payloads:
            describer.describe_payload(payload, signer="")
    return describer.used_hashes


def build_receipt(request: TssRequest) -> responses.Receipt:
    """Return a Sign request's documents and signatures, from which the verifier reports who approved what.

    `names` has the display names of the vault, holders and requester by id; nobody has signed them. Raises
    ServiceError 2029 if the request has no signatures.
    """
    if not has_signatures(request):
        raise wrong_state("A receipt is available only for a Sign request that has succeeded.")
    names = {str(request.vault_id): request.vault.name, **get_voter_names(request)}
    requester = parse_intent(request.intent).requester
    if creator := request.requester_member or ApiKey.objects.filter(public_key=requester.api_key).first():
        names[requester.id] = creator.name
    return {
        **_collect_documents(request),
        "signatures": signatures.serialize_signatures(request),
        "names": names,
    }


def has_signatures(request: TssRequest) -> bool:
    """Return whether the request has produced signatures."""
    return bool(signatures.serialize_signatures(request))


def build_attestation(vault: Vault) -> AddressAttestation:
    """Return the certificate and manifest of the Main group's share set, which attest the vault's root keys.

    All Main holders' nodes signed the certificate when they received their shares. Anybody can derive the
    addresses from it, so no node has to sign again. Raises ServiceError 2029 if the vault has no key.
    """
    main = ShareSet.objects.filter(group__in=groups_in_use(), group__type=GroupType.MAIN, active=True)
    share_set = main.filter(group__vault=vault).first()
    if share_set is None:
        raise wrong_state("The vault has no key yet.")
    return {"certificate": to_base64(bytes(share_set.certificate)), "manifest": share_set.manifest}


def build_export_package(request: TssRequest) -> responses.ExportPackage:
    """Return the holders' encrypted messages of an Export, with the intent and certificate to verify them.

    Raises ServiceError 2029 unless the request is a successful Export whose messages are still stored.
    """
    source = parse_intent(request.intent).source
    if request.type != RequestType.EXPORT or request.state != State.SUCCEEDED or source is None:
        raise wrong_state("An export package is available only for an Export request that has succeeded.")
    ceremony = {"ceremony__request": request, "ceremony__state": CeremonyState.SUCCEEDED}
    rows = Message.objects.filter(type=ROUND_MESSAGE, **ceremony).order_by("sender")
    messages = [to_base64(bytes(envelope)) for envelope in rows.values_list("envelope", flat=True)]
    if not messages:
        raise wrong_state(
            "The export package was deleted at the end of its retention period. Create a new Export request."
        )
    certificate = load_certificate(source.certificate_hash.hex())
    return {"intent": request.intent, "certificate": to_base64(certificate.encode()), "messages": messages}


def serialize_decisions(request: TssRequest) -> responses.Approvals:
    """Return the holders' signed decisions on the request, and the nodes' refusals.

    A decision's `flag` says why the approval should be reviewed, and is usually "".
    """
    names = get_voter_names(request)
    flagged = {node_id: flag["code"] for flag in list_review_flags(request) for node_id in flag["node_ids"]}
    return {
        "digest": request.digest,
        **serialize_request(request)["approvals"],
        "decisions": [
            {
                "name": names.get(row.voter_id, ""),
                "tss_node_id": row.voter_id,
                "kind": row.kind,
                "decision": row.decision,
                "reason": row.reason,
                "flag": flagged.get(row.voter_id, ""),
                "received_timestamp": milliseconds(row.received_at),
                "signed": row.signed,
            }
            for row in _sort_decisions(request)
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
            if not (row.code == WRONG_CODE and row.message.startswith(NO_CODE))
        ],
    }


def serialize_evidence(request: TssRequest) -> responses.Evidence:
    """Return the request's pairs of conflicting envelopes in Base64, verifiable with the roster (R22)."""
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


def _sort_decisions(request: TssRequest) -> list[Any]:
    return sorted(get_approvals(request), key=lambda row: (row.received_at, row.pk))
