"""Tests of trust anchors: what a node knows about a key before it joins, and the certificate chain from there
(R3, R6, 47).
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

import pytest

from signers.checks.share_sets.certificate_chain import CertificateVerifier, check_newest, check_source
from signers.errors import NodeError, RefusalError
from tests.refusals import refusal_code
from tests.signers.vault_history import MAIN, RULES, SIGNING, SPARE, VAULT, Proposal, VaultHistory
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.intents.intent import ExpectedKey
from wire.trust_anchor import TrustAnchor


def clear_tables(vault: VaultHistory, name: str, *tables: str) -> None:
    for table in tables:
        vault.members[name].store.database.execute(f"DELETE FROM {table}")  # noqa: S608


@pytest.mark.core
def test_r6_all_keygen_participants_store_the_same_trust_anchor(vault: VaultHistory) -> None:
    anchor = vault.anchor("a")
    statement = vault.sets[MAIN].certificate.statement
    assert anchor == vault.anchor("b") == vault.anchor("c")
    assert anchor.main_group_id == MAIN
    assert anchor.policy_hash == vault.policy.hash()
    assert [key.root_key for key in anchor.root_keys] == [each.root_key for each in statement.curves]
    assert anchor.certificate_hash == vault.sets[MAIN].certificate.hash()


@pytest.mark.parametrize(
    "type", ["share_to", "refresh", "recover", "reshare", "change_role", "change_policy"]
)
def test_r6_a_node_that_does_not_know_the_key_does_not_join_it(vault: VaultHistory, type: str) -> None:
    clear_tables(vault, "a", "anchors", "certificates")
    assert refusal_code(RefusalError, lambda: vault.judge("a", proposals(vault)[type])) == "no_anchor"


def proposals(vault: VaultHistory) -> dict[str, Proposal]:
    return {
        "share_to": vault.share_to("ax", 2),
        "refresh": vault.refresh(),
        "recover": vault.recover({"c": "x"}),
        "reshare": vault.reshare("abx", 2),
        "change_role": vault.change_role(SIGNING),
        "change_policy": vault.change_policy(required_approvals=3),
    }


@pytest.mark.core
def test_r6_the_refusal_for_a_missing_anchor_names_the_anchor_join_command(vault: VaultHistory) -> None:
    clear_tables(vault, "x", "anchors")
    with pytest.raises(NodeError, match=rf"anchor join {VAULT}.*fingerprint"):
        vault.judge("x", vault.recover({"c": "x"}))


def test_r6_a_pinned_anchor_lets_a_node_join(vault: VaultHistory) -> None:
    checked = vault.judge("x", vault.recover({"c": "x"}))
    assert checked.source is not None
    assert checked.source.hash() == vault.sets[SPARE].certificate.hash()


@pytest.mark.core
def test_r6_an_anchor_is_never_pinned_over_another(vault: VaultHistory) -> None:
    with pytest.raises(NodeError) as caught:
        vault.give_anchor("a", "x")
    assert caught.value.code == "anchor_known"
    with pytest.raises(NodeError):
        vault.give_anchor("a", "b")


@pytest.mark.parametrize(
    "column", ["anchor = REPLACE(anchor, 'main-1', 'main-2')", "pinned_by = 'me'", "checked_how = 'x'"]
)
def test_r6_an_anchor_edited_in_the_database_is_refused_as_tampered(vault: VaultHistory, column: str) -> None:
    vault.members["x"].store.database.execute(f"UPDATE anchors SET {column}")  # noqa: S608
    assert (
        refusal_code(RefusalError, lambda: vault.judge("x", vault.recover({"c": "x"}))) == "anchor_tampered"
    )


@pytest.mark.core
def test_r6_a_certificate_written_by_somebody_else_is_not_trusted(vault: VaultHistory) -> None:
    vault.members["a"].store.database.execute("UPDATE certificates SET group_id = 'main-2'")
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "anchor_tampered"


def test_r6_the_anchor_fingerprint_changes_with_every_field(vault: VaultHistory) -> None:
    anchor = vault.anchor("a")
    others = [
        replace(anchor, organisation_id="org-2"),
        replace(anchor, vault_id="vault-2"),
        replace(anchor, certificate_hash=bytes(32)),
        replace(anchor, root_keys=anchor.root_keys[:1]),
        replace(anchor, policy_hash=bytes(32)),
        replace(anchor, main_group_id="main-2"),
    ]
    assert len({each.fingerprint_hash() for each in (anchor, *others)}) == 7
    assert TrustAnchor.parse(anchor.encode()) == anchor


@pytest.mark.parametrize("change", [lambda text: text + b" ", lambda text: text.replace(b'"v":1', b'"v":2')])
def test_r8_a_noncanonical_anchor_or_an_unknown_version_is_refused(
    vault: VaultHistory, change: Callable[[bytes], bytes]
) -> None:
    with pytest.raises((CanonicalError, WireError)):
        TrustAnchor.parse(change(vault.anchor("a").encode()))


# keys


@pytest.mark.core
@pytest.mark.parametrize("field", ["root_key", "chain_code"])
def test_r3_a_request_whose_keys_differ_from_the_anchor_is_refused(vault: VaultHistory, field: str) -> None:
    proposal = vault.refresh()
    first = proposal.intent.expected[0]
    zeros: dict[str, Any] = {field: bytes(len(getattr(first, field)))}
    other: ExpectedKey = replace(first, **zeros)
    foreign = proposal.but(expected=(other, *proposal.intent.expected[1:]))
    assert refusal_code(RefusalError, lambda: vault.judge("a", foreign)) == "key_mismatch"


@pytest.mark.core
def test_r6_a_request_whose_organisation_differs_from_the_anchor_is_refused(vault: VaultHistory) -> None:
    proposal = vault.refresh()
    manifest = replace(proposal.manifest, organisation_id="org-2")
    source = replace(vault.sets[MAIN].manifest, organisation_id="org-2")
    assert proposal.intent.source is not None
    reference = replace(proposal.intent.source, manifest_hash=source.hash())
    moved = replace(proposal.with_manifest(manifest), source_manifest=source)
    moved = moved.but(organisation_id="org-2", source=reference)
    assert refusal_code(RefusalError, lambda: vault.judge("a", moved)) == "organisation_mismatch"


# chain


def test_r6_a_source_set_without_its_full_certificate_chain_is_refused(vault: VaultHistory) -> None:
    vault.run(vault.refresh(SPARE), "fg")
    recovery = vault.recover({"c": "x"})
    assert (
        refusal_code(RefusalError, lambda: vault.judge("x", recovery, certificates=()))
        == "source_not_certified"
    )
    keygen = vault.certificates[0].encode()
    assert (
        refusal_code(RefusalError, lambda: vault.judge("x", recovery, certificates=(keygen,)))
        == "source_not_certified"
    )
    source = vault.sets[SPARE].certificate.encode()
    assert (
        refusal_code(RefusalError, lambda: vault.judge("x", recovery, certificates=(source,)))
        == "source_not_certified"
    )


def test_r6_verified_certificates_are_stored_and_need_not_be_presented_again(vault: VaultHistory) -> None:
    recovery = vault.recover({"c": "x"})
    vault.judge("x", recovery)
    assert vault.judge("x", recovery, certificates=()).voter
    x, keygen = vault.members["x"], vault.certificates[0]
    assert x.store.anchors.certificate(keygen.hash(), x.data_key) == keygen
    # What is made from it later is proved by its own certificate.
    later = vault.run(vault.refresh(SPARE), "fg").certificate
    assert vault.judge("x", vault.recover({"c": "x"}), certificates=(later.encode(),)).voter


def test_r6_a_target_set_without_its_certificate_is_refused(vault: VaultHistory) -> None:
    vault.run(vault.refresh(), "ab", unseen="b")
    recovery = vault.recover({"c": "x"})
    without = tuple(each.encode() for each in vault.certificates[:-1])
    documents = vault.documents(recovery, certificates=without)
    assert (
        refusal_code(RefusalError, lambda: vault.members["x"].checks.check_request(documents, RULES))
        == "target_not_certified"
    )
    # Node b knows an older one.
    assert vault.judge("b", recovery).voter


@pytest.mark.parametrize("garbage", [b"", b"\x01", bytes(100)])
def test_r6_unparsable_certificates_are_ignored(vault: VaultHistory, garbage: bytes) -> None:
    shown = (garbage, *(each.encode() for each in vault.certificates))
    assert vault.judge("x", vault.recover({"c": "x"}), certificates=shown).voter


def test_r6_a_source_set_with_a_forged_certificate_is_refused(vault: VaultHistory) -> None:
    recovery = vault.recover({"c": "x"})
    source = vault.sets[SPARE].certificate
    for forged in (
        replace(source, prepared=source.activated, activated=source.prepared),
        replace(source, activated=(bytes(64), *source.activated[1:])),
    ):
        judge = partial(
            vault.judge, "x", recovery, certificates=(vault.certificates[0].encode(), forged.encode())
        )
        assert refusal_code(RefusalError, judge) == "source_not_certified"


@pytest.mark.usefixtures("colliding_group_ids")
def test_r6_a_certificate_chain_of_another_vault_is_refused(vault: VaultHistory, tmp_path: Any) -> None:
    other = VaultHistory(tmp_path / "other", "abcfgh")
    try:
        other.run(other.key_gen("abc"))
        other.give_anchor("a", *"fgh")
        foreign = other.run(other.share_to("fgh", 2, "recovery", group_id=SPARE), "ab")
        proposal = vault.recover({"c": "x"})
        mixed = replace(proposal, source_manifest=foreign.manifest).but(
            source=foreign.reference(), eligible=foreign.manifest.node_ids
        )
        shown = tuple(each.encode() for each in (*vault.certificates, *other.certificates))
        assert (
            refusal_code(RefusalError, lambda: vault.judge("x", mixed, certificates=shown))
            == "source_not_certified"
        )
        # Nor does it where the node has trusted it for long, as a member of both.
        x, anchor = vault.members["x"], vault.anchor("x")
        x.store.anchors.trust(foreign.certificate, "vault-2", x.data_key)
        assert (
            refusal_code(RefusalError, lambda: vault.judge("x", mixed, certificates=shown))
            == "source_not_certified"
        )
        # An anchor whose keys are not its certificate's leads nowhere.
        lie = replace(anchor, root_keys=ExpectedKey.of(foreign.certificate.statement))
        y = vault.members["y"]
        proofs = CertificateVerifier(y.store.anchors, y.data_key, lie, vault.certificates)
        assert (
            refusal_code(RefusalError, lambda: proofs.verify(anchor.certificate_hash, "no_proof"))
            == "no_proof"
        )
    finally:
        other.close()


@pytest.mark.parametrize("field", ["role", "threshold", "epoch"])
def test_a_source_that_differs_from_its_certificate_is_refused(vault: VaultHistory, field: str) -> None:
    values: dict[str, Any] = {"role": "recovery", "threshold": 3, "epoch": 2}
    proposal = vault.refresh()
    source = replace(vault.sets[MAIN].manifest, **{field: values[field]})
    assert proposal.intent.source is not None
    reference = replace(proposal.intent.source, manifest_hash=source.hash(), **{field: values[field]})
    lie = replace(proposal, source_manifest=source).but(source=reference)
    assert refusal_code(RefusalError, lambda: vault.judge("a", lie)) == "source_mismatch"


@pytest.mark.core
def test_a_source_roster_other_than_the_certified_one_is_refused(vault: VaultHistory) -> None:
    """A coordinator that shows its own node as a source holder could vote and deal for it."""
    proposal = vault.share_to("xy", 2)
    holders = (*vault.sets[MAIN].manifest.holders[:2], vault.members["d"].card)
    source = replace(vault.sets[MAIN].manifest, holders=holders)
    assert proposal.intent.source is not None
    reference = replace(proposal.intent.source, manifest_hash=source.hash())
    lie = replace(proposal, source_manifest=source).but(source=reference, eligible=source.node_ids)
    assert refusal_code(RefusalError, lambda: vault.judge("x", lie)) == "source_mismatch"


def test_r5_source_holders_who_did_not_sign_the_certificate_are_refused(vault: VaultHistory) -> None:
    """Holders who lie together can certify a roster that names others."""
    held = vault.sets[SIGNING]
    others = replace(held.manifest, holders=(held.manifest.holders[0], vault.members["x"].card))
    check_source(held.reference(), held.manifest, held.certificate)
    assert (
        refusal_code(RefusalError, lambda: check_source(held.reference(), others, held.certificate))
        == "source_mismatch"
    )


def test_r5_a_refresh_needs_pinned_holders_but_a_signature_does_not(vault: VaultHistory) -> None:
    """The certified set fixes who signs and decides."""
    clear_tables(vault, "a", "pins")
    assert refusal_code(RefusalError, lambda: vault.judge("a", vault.refresh())) == "unpinned_node"
    assert vault.judge("a", vault.sign()).voter


# superseded sets


def test_a_superseded_source_set_is_refused(vault: VaultHistory) -> None:
    old = vault.share_to("xy", 2)
    vault.run(vault.refresh(), "ab")
    assert refusal_code(RefusalError, lambda: vault.judge("a", old)) == "source_superseded"
    # Whoever joins does not know of the refresh; a threshold of the dealers does.
    assert vault.judge("x", old).voter
    # Until it is asked about the new set or, in a proved vault, has its entry.
    if old.intent.history:
        vault.download("x", MAIN)
    assert vault.judge("x", vault.share_to("xy", 2)).voter
    assert refusal_code(RefusalError, lambda: vault.judge("x", old)) == "source_superseded"


def test_a_superseded_target_set_is_refused(vault: VaultHistory) -> None:
    old = vault.recover({"c": "x"})
    vault.run(vault.refresh(), "ab")
    assert refusal_code(RefusalError, lambda: vault.judge("a", old)) == "target_superseded"


def test_a_second_source_set_for_a_known_epoch_is_refused(vault: VaultHistory) -> None:
    """Whoever certified the other one has lied; this node keeps to the set that it knows."""
    named, anchors = vault.sets[MAIN].reference(), vault.members["a"].store.anchors
    check_newest(anchors, VAULT, named, 1, "source")
    other = replace(named, certificate_hash=vault.sets[SIGNING].certificate.hash())
    assert (
        refusal_code(RefusalError, lambda: check_newest(anchors, VAULT, other, 1, "source"))
        == "source_superseded"
    )


def test_creating_a_group_that_already_holds_shares_is_refused(vault: VaultHistory) -> None:
    again = vault.share_to("de", 2, group_id=SIGNING).intent
    proposal = vault.share_to("de", 2, group_id=SIGNING).but(
        target=replace(again.target, certificate_hash=b"")
    )
    assert refusal_code(RefusalError, lambda: vault.judge("d", proposal)) == "target_superseded"


def test_a_target_certificate_of_another_group_is_refused(vault: VaultHistory) -> None:
    proposal = vault.recover({"c": "x"})
    other = replace(proposal.intent.target, certificate_hash=vault.sets[SIGNING].certificate.hash())
    assert (
        refusal_code(RefusalError, lambda: vault.judge("a", proposal.but(target=other))) == "target_mismatch"
    )


def test_a_node_that_was_left_out_cannot_rejoin_silently(vault: VaultHistory) -> None:
    """Node c was away while the members changed and shares were refreshed."""
    vault.run(vault.reshare("abx", 2), "ab", unseen="c")
    vault.run(vault.refresh(), "ab")
    vault.run(vault.refresh(), "bx")
    current = vault.refresh()
    with pytest.raises(NodeError, match="it must be named in a recovery or a holder change") as caught:
        vault.judge("c", current)
    assert caught.value.code == "not_a_member"
    # Named again, it is a new holder like any other.
    assert vault.judge("c", vault.reshare("abc", 2)).voter


@pytest.mark.core
def test_r17_a_replaced_main_holder_accepts_a_recovery_as_a_notice_without_a_vote(
    vault: VaultHistory,
) -> None:
    recovery = vault.recover({"c": "x"})
    told = vault.judge("c", recovery)
    assert not told.voter
    assert told.verdict.rule is None
    assert not vault.judge("c", vault.recover_into("xy", 2)).voter
    assert not vault.judge("c", vault.change_role(SIGNING, source=SPARE)).voter
    # Nobody else is shown what it has no part in, nor an old holder what is no Recovery.
    assert refusal_code(RefusalError, lambda: vault.judge("y", recovery)) == "not_a_member"
    shares = vault.share_to("xy", 2).but(eligible=vault.ids("ab"))
    assert refusal_code(RefusalError, lambda: vault.judge("c", shares)) == "not_a_member"


def test_r17_a_removed_holder_votes_on_the_reshare_only_if_it_is_eligible(vault: VaultHistory) -> None:
    assert not vault.judge("c", vault.reshare("abx", 2).but(eligible=vault.ids("ab"))).voter
    assert vault.judge("c", vault.reshare("abx", 2)).voter


def test_requiring_the_anchor_of_an_unknown_vault_is_a_refusal(vault: VaultHistory) -> None:
    member = vault.members["a"]
    assert refusal_code(RefusalError, member.store.anchors.require, "unknown", member.data_key) == "no_anchor"
