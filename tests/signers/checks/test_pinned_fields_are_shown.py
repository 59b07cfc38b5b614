"""Changing any field of any document of a request changes what the holder sees, or is refused (R10, R12).

The variants are generated from the documents' classes, so a new field is tested without an entry here. If it
is empty in a request, the test fails until `SAMPLES` has a value for it.
"""

from collections.abc import Iterator, Mapping
from dataclasses import fields, is_dataclass, replace
from typing import Any

import pytest

from mpc.signing import Tweak
from signers import key_import_export
from signers.coordinator.responses import RequestDocuments
from signers.errors import RefusalError
from signers.private_key_formats import ParsedPrivateKey
from signers.store.tables.requests import ASK, RequestRecord
from signers.workflow.requests import request_status
from signers.workflow.requests.approval_view import load_approval_view
from tests.chains.call_builders import BOOK, SUPPLY_ENTRY
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.vault_history import DAY, POLICY, SIGNING, SPARE, VAULT, Proposal, VaultHistory
from tests.wire.builders import EXPECTED, card
from tests.wire.builders import intent as any_intent
from wire.intents.intent import (
    REQUEST_TYPES,
    HistoryLink,
    LiftedFreeze,
    NamedSet,
    NodeReplacement,
    RetiredSets,
)
from wire.intents.sign_batch import SignPayload
from wire.policy.address_book import NamedRecipient
from wire.policy.allowed_calls import AllowedCall
from wire.policy.approvers import Approver
from wire.policy.vault_policy import SpendingTier, VaultPolicy

ADDRESS, HASH, NODE = "0x" + "66" * 20, b"\x07" * 32, card("mallory").node_id
PASSKEY = Authenticator(origin="https://a.b.example", rp_id="a.b.example").credential("key")
RULES = {
    "book": replace(BOOK, payees=(NamedRecipient("Shop", "Solana", "1" * 32, "7"), *BOOK.payees)),
    "spending": (SpendingTier({"ETH": 10**36, "USDC": 10**38}, 2, 1),),
    "approvers": (Approver("0f8fad5b-d9cb-469f-a165-70867728950e", "Olga", (PASSKEY,)),),
    "calls": (AllowedCall.from_json(SUPPLY_ENTRY | {"payable": False, "suffix": False}, ""),),
}
# Other values for the fields that can be empty, or in which a small change would only be invalid.
SAMPLES: dict[str, list[Any]] = {
    "Intent.type": [*REQUEST_TYPES],
    "Intent.min_software": ["0.4.0"],
    "Intent.protocol": ["sign-ecdsa/1"],
    "Intent.source": [any_intent("Refresh").source],
    "Intent.expected": [EXPECTED],
    "Intent.eligible": [(NODE,)],
    "Intent.replaces": [(NodeReplacement(NODE, NODE),)],
    "Intent.retires": [(RetiredSets(SIGNING, 1, HASH),), (RetiredSets("unknown", 1, HASH),)],
    "Intent.new_policy_hash": [HASH],
    "Intent.original_main": ["retired", "signing"],
    "Intent.sign": [any_intent("Sign").sign],
    "Intent.export": [any_intent("Export").export],
    "Intent.importer": [any_intent("Import").importer],
    "Intent.remaining_recovery": [HASH],
    "Intent.lifts": [(LiftedFreeze(NODE, 1),)],
    "Intent.history": [None, HistoryLink()],
    "Intent.gas_for": [(7,)],
    "IntentRequester.kind": ["member"],
    "GroupReference.role": ["main", "signing", "recovery"],
    "GroupReference.certificate_hash": [HASH],
    "HistoryLink.after": [HASH],
    "HistoryLink.sets": [(NamedSet(SIGNING, 1, HASH),)],
    "HistoryLink.settles": [(HASH,)],
    "HistoryLink.keeps": [(NamedSet(SIGNING, 1, HASH),)],
    "HistoryLink.approvals": [3],
    "HistoryLink.repairs": [(NODE,)],
    "SignBatch.scheme": ["bip340"],
    "SignBatch.hash": ["keccak256", "sha256d"],
    "SignBatch.payloads": [(SignPayload("raw", b"pay 1"),)],
    "BatchItem.path": [(0, 1)],
    "BatchItem.tweaks": [(Tweak(HASH, x_only=True),)],
    "Manifest.role": ["main", "signing", "recovery"],
    "HolderCard.kind": ["service"],
    "HolderCard.method": ["passkey"],
    "HolderCard.credentials": [(Authenticator().credential("key"),)],
    "VaultPolicy.predecessor": [HASH],
    "VaultPolicy.book": [BOOK],
    "VaultPolicy.spending": [(SpendingTier({"ETH": 10**36}, 2),)],
    "VaultPolicy.calls": [RULES["calls"]],
    "VaultPolicy.approvers": [RULES["approvers"]],
    "Approver.credentials": [(Authenticator().credential("key"),)],
    "PasskeyCredential.public_key": [Authenticator().credential().public_key],
    "PasskeyCredential.rp_id": ["b.example"],
    "PasskeyCredential.origins": [("https://a.b.example:8443",)],
    "AddressBook.payees": [BOOK.payees],
    "AddressBook.tokens": [BOOK.tokens],
    "AddressBook.contracts": [BOOK.contracts],
    "NamedRecipient.chain": ["chain 10"],
    "NamedRecipient.address": [ADDRESS],
    "NamedRecipient.memo": ["8"],
    "NamedToken.contract": [ADDRESS],
    "NamedContract.address": [ADDRESS],
    "NamedContract.descriptor": [HASH],
    "NamedContract.asset": ["sUSDC"],
    "AllowedCall.contract": ["Savings"],
    "AllowedCall.function": [SUPPLY_ENTRY["function"].replace("supply", "borrow")],
    "AllowedCall.arguments": [tuple((name, "any") for name, _ in RULES["calls"][0].arguments)],
}
# The fields that a node accepts in another form without showing that, each with the reason.
UNSHOWN = {
    "Intent.nonce": "It is random, and only keeps two equal requests apart.",
    "IntentRequester.api_key": "It is only a claim. The node shows a key whose signature it has verified.",
}
UNSHOWN_IN_TYPE = {
    ("Sign", "Intent.operators_needed"): "A signature does not change who could use the key.",
    ("Erase", "Intent.overlap_accepted"): "It waives a check of new rosters, and an Erase has none.",
    **{
        (type, "Approver.id"): "It only routes votes. What counts is the passkey, whose fingerprint is shown."
        for type in ("KeyGen", "Import", "PolicyChange")
    },
}
# No other value of these fields of a new policy is valid, apart from descriptors, which have their own tests.
ALWAYS_REFUSED = {"VaultPolicy.vault_id", "VaultPolicy.predecessor", "NamedContract.descriptor"}
ALWAYS_REFUSED |= {"PasskeyCredential.algorithm"}


def vary(value: Any, name: str, *, is_item: bool = False) -> Iterator[tuple[str, Any]]:
    """Yield other values for a field, each with the name of the innermost field that differs."""
    yield from ((name, each) for each in (() if is_item else SAMPLES.get(name, ())) if each != value)
    if name == "AllowedCall.arguments":
        return  # These are pairs, and the sample changes their conditions.
    if is_dataclass(value):
        for field in fields(value):
            inner = vary(getattr(value, field.name), f"{type(value).__name__}.{field.name}")
            yield from ((which, replace(value, **{field.name: each})) for which, each in inner)
    elif isinstance(value, bool):
        yield name, not value
    elif isinstance(value, int):
        # Pages show times without their seconds.
        step = 60_000 if name in ("Intent.not_before", "Intent.expires") else 1
        yield from ((name, value + each) for each in (step, -step))
    elif not value:
        assert name in SAMPLES, f"add a sample for {name}"
    elif isinstance(value, bytes):
        yield name, value[:-1] + bytes([value[-1] ^ 1])
    elif isinstance(value, str):
        yield name, value[:-1] + ("2" if value.endswith("3") else "3")
    elif isinstance(value, Mapping):
        for key in value:
            yield name, {other: value[other] for other in value if other != key}
            yield from ((which, {**value, key: each}) for which, each in vary(value[key], name, is_item=True))
    else:
        yield name, value[:-1]
        for at in {0, len(value) - 1}:
            yield from (
                (which, (*value[:at], x, *value[at + 1 :]))
                for which, x in vary(value[at], name, is_item=True)
            )


def list_variants(proposal: Proposal) -> Iterator[tuple[str, str, Proposal]]:
    """Yield the document, the field and the request for each change. The hashes follow the change."""
    for name, intent in vary(proposal.intent, "Intent"):
        yield "intent", name, replace(proposal, intent=intent)
    for name, manifest in vary(proposal.manifest, "Manifest"):
        yield "manifest", name, proposal.with_manifest(manifest)
    for name, manifest in vary(proposal.source_manifest, "Manifest") if proposal.source_manifest else ():
        source = replace(proposal.intent.source, manifest_hash=manifest.hash())
        yield "source_manifest", name, replace(proposal, source_manifest=manifest).but(source=source)
    for document in ("policy", "new_policy") if proposal.new_policy else ("policy",):
        for name, policy in vary(getattr(proposal, document), "VaultPolicy"):
            yield (
                document,
                name,
                replace(proposal, **{document: policy}).but(**{f"{document}_hash": policy.hash()}),
            )


def propose(vault: VaultHistory, type: str) -> tuple[str, Proposal]:
    """Return the name of a voter, and a valid request of the type."""
    if type in ("KeyGen", "Import"):
        vault.policy = replace(POLICY, request_lifetime=3 * DAY, **RULES)
    if type == "Import":
        brought = [ParsedPrivateKey("secp256k1", "", b"\x05" * 32)]
        keys = key_import_export.load_keys_for_import(vault.node("b"), VAULT, brought)
        return "a", vault.bring("abc", "b", keys)
    builders = {
        "KeyGen": lambda: vault.key_gen("abc"),
        "KeyGenFromKeyGroup": lambda: vault.share_to("dxy", 2),
        "Recovery": lambda: vault.recover({"a": "x"}),
        "Refresh": vault.refresh,
        "Reshare": lambda: vault.reshare("abxy", 2, replaces={"c": "x"}),
        "Sign": vault.sign,
        "Export": lambda: vault.export("x"),
        "RoleChange": lambda: vault.change_role(SIGNING),
        "PolicyChange": lambda: vault.change_policy(**RULES),
        "Erase": lambda: vault.erase(SPARE),
    }
    return "f" if type == "Recovery" else "a", builders[type]()


def show(vault: VaultHistory, name: str, proposal: Proposal) -> tuple[str, str] | None:
    """Return the terminal's text without the digest, and the page's summary. Return None for a refusal."""
    store = vault.members[name].store
    for policy in filter(None, (proposal.policy, proposal.new_policy)):
        store.attachments.add(policy.book.encode().decode())
    try:
        vault.judge(name, proposal)
    except RefusalError:
        return None
    texts: RequestDocuments = vault.documents(proposal)
    documents = texts.intent, texts.manifest, texts.source_manifest, texts.policy, texts.new_policy
    record = RequestRecord(texts.digest, "", VAULT, "", *documents, "", ASK, "", "", received_at=0)
    terminal, has_digest, _ = request_status.full_description(store, record).rpartition("\ndigest")
    assert has_digest, terminal
    return terminal, repr(load_approval_view(store, record).summary)


@pytest.mark.security
@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_r12_every_field_is_shown_or_refused(type, request, tmp_path):
    if is_first_key := type in ("KeyGen", "Import"):
        request.addfinalizer((vault := VaultHistory(tmp_path / "new", "abc")).close)
    else:
        vault = request.getfixturevalue("vault")
    name, proposal = propose(vault, type)
    terminal, page = show(vault, name, proposal)
    pinned = "policy" if is_first_key else "new_policy"
    unshown, tried, accepted = set(), set(), set()
    for document, field, variant in list_variants(proposal):
        shown = show(vault, name, variant)
        if document == pinned:
            tried.add(field)
            accepted |= {field} if shown else set()
        if shown and (shown[0] == terminal or (document == pinned and shown[1] == page)):
            unshown.add(field)
    assert unshown == {*UNSHOWN, *(field for each, field in UNSHOWN_IN_TYPE if each == type)}
    # A variant that is merely invalid would show nothing about the description.
    assert tried - accepted <= ALWAYS_REFUSED
    if is_first_key or type == "PolicyChange":
        assert {f"VaultPolicy.{field.name}" for field in fields(VaultPolicy)} <= tried
