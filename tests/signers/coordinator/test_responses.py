"""Tests of parsing the coordinator's responses: every field is validated and the size is limited (R8)."""

from base64 import b64encode
from typing import Any

import pytest

from mpc.certificate import MAX_CERTIFICATE_BYTES
from signers.coordinator.responses import RequestDocuments
from signers.store.tables.requests import ASK, NOTICE, RequestRecord
from tests.signers.vault_history import SIGNING, VaultHistory
from wire.codec.canonical_json import parse_json
from wire.codec.fields import WireError
from wire.node_api.open_request_limits import MAX_OPEN_REQUESTS


def received_documents(vault: VaultHistory, **changes: Any) -> RequestDocuments:
    """Return the documents that a node receives from an honest coordinator, with optional changes."""
    vault.decrees = [vault.decree(vault.decide(vault.change_role(SIGNING), *"abde"))]
    documents = vault.documents(vault.decide(vault.refresh(), "a"))
    texts = {name: value for name, value in vars(documents).items() if isinstance(value, str)}
    del texts["signed_request"], texts["note"]  # A coordinator leaves out these two if they are empty.
    sent = {**texts, "decisions": list(documents.decisions), **parse_json(documents.encode_proofs().encode())}
    return RequestDocuments.from_json({**sent, **changes}, "documents")


def test_received_certificates_and_governance_changes_survive_storage_in_a_record(
    vault: VaultHistory,
) -> None:
    documents = received_documents(vault)
    assert len(documents.certificates) == 3
    assert len(documents.decrees) == 1
    record = RequestRecord(
        documents.digest,
        "",
        "",
        "",
        documents.intent,
        documents.manifest,
        documents.source_manifest,
        documents.policy,
        documents.new_policy,
        documents.encode_proofs(),
        ASK,
        "",
        "",
    )
    kept = record.documents()
    assert kept.decisions == ()
    assert (kept.certificates, kept.decrees) == (documents.certificates, documents.decrees)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("intent", "x" * ((1 << 19) + 1)),
        ("manifest", "x" * ((1 << 20) + 1)),
        ("policy", ""),
        ("certificates", [""] * ((1 << 14) + 1)),
        ("decrees", [{}] * ((1 << 12) + 1)),
        ("decisions", [{}] * 257),
        ("certificates", "none"),
        ("decrees", [{}]),
    ],
)
def test_oversized_or_empty_documents_are_refused(vault: VaultHistory, field: str, value: Any) -> None:
    with pytest.raises(WireError):
        received_documents(vault, **{field: value})


def test_an_oversized_or_malformed_certificate_is_parsed_as_empty(vault: VaultHistory) -> None:
    huge = b64encode(bytes(MAX_CERTIFICATE_BYTES + 1)).decode()
    assert received_documents(vault, certificates=[huge, "no base64!", None]).certificates == (b"", b"", b"")


def test_r17_only_a_bounded_number_of_closed_notices_is_kept(vault: VaultHistory) -> None:
    """An old holder needs the request to know which shares its outcome retires; a liar could send many."""
    requests = vault.members["c"].store.requests
    for number in range(MAX_OPEN_REQUESTS + 5):
        digest = f"{number:064x}"
        requests.save(
            RequestRecord(digest, "", "", "", "", "", "", "", "", "", NOTICE, "", "", received_at=number)
        )
        requests.close(digest, "Succeeded")
    kept = requests.all(open_only=False)
    assert len(kept) == MAX_OPEN_REQUESTS
    assert kept[-1].digest == f"{MAX_OPEN_REQUESTS + 4:064x}"
