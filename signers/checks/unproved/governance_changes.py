"""Verification of the governance changes of a vault that has no proved history yet (R12, R16, R40).

A node learns of a new vault policy or Main group from the documents of a later request, and trusts only the
holders' signatures. It skips a change that does not start from the state that it knows, because the anchor
that it pinned may be newer. It also skips a change of the Main group that was requested before the last one
that it knows; otherwise a replayed change could make a former Main group the current one.

Former holders cannot decide anything. A node may nevertheless learn of a group's newer share set before it
learns of a change that the older set decided. It then accepts the change if enough of the approvers are still
holders, or if the current holders have since acted on the change. The node's holder can also accept a change,
because a withdrawal or an Erase can keep the node from following the others.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from mpc.certificate import Certificate
from mpc.errors import MPCError
from signers.checks.checked_request import CheckedRequest
from signers.checks.governance.acceptances import (
    advise_acceptance,
    has_approved,
    is_waived,
    raise_unless_waived,
)
from signers.checks.governance.approvals import load_exclusions
from signers.checks.governance.vote_counting import (
    Exclusions,
    count_votes,
    find_valid_approvers,
    parse_decisions_leniently,
)
from signers.checks.holders.roster import TrustedPeers
from signers.checks.intent_checks import check_new_policy, check_vault_policy
from signers.checks.payments.payment_memory import record_takeovers
from signers.checks.share_sets.certificate_chain import CertificateVerifier, check_newest, check_source
from signers.checks.share_sets.erase_checks import check_not_erased
from signers.checks.share_sets.type_rules import check_eligible, check_type_rules
from signers.checks.unproved.vouching import Vouching, retire_replaced
from signers.coordinator.responses import HistoryDocuments
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of, is_later, moves_main
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.history.state import Governance, apply_unchecked
from wire.intents.intent import GOVERNANCE_TYPES, POLICY_CHANGE, RECOVERY, ROLE_CHANGE, GroupReference, Intent
from wire.trust_anchor import TrustAnchor
from wire.votes.vote_checks import holder_cards

_INVALID = (CanonicalError, WireError, MPCError, RefusalError)
UNCONFIRMED = "unconfirmed_set"
NOT_VOUCHED = "as far as this node knows, only former holders vouch for a share set of this change"
_LAST_OVERTAKEN = "last_overtaken_change"


class VaultChanges:
    """The past requests of one vault that the coordinator shows, oldest first.

    They are the governance changes, and the request that created the Main group's current share set.
    `verifier` verifies the certificates of this vault.
    """

    def __init__(
        self,
        store: NodeStore,
        peers: TrustedPeers,
        verifier: CertificateVerifier,
        shown: Sequence[HistoryDocuments],
    ) -> None:
        self._store, self._peers, self._verifier, self._shown = store, peers, verifier, shown
        self._confirmed: set[bytes] = set()

    def apply(self, vault_id: str) -> None:
        """Verify the changes that are new to this node, and apply them to the trust anchor.

        Raises RefusalError: bad_decree, anchor_tampered.
        """
        for documents in self._shown:
            record = self._store.anchors.get(vault_id, self._peers.data_key)
            if record is None:
                return
            try:
                self._apply(record.anchor, documents)
            except (CanonicalError, WireError, MPCError) as error:
                raise RefusalError("bad_decree", str(error)) from None
            except RefusalError as error:
                raise RefusalError("bad_decree", f"{error.code}: {error.message}") from None

    def verify_past_main_changes(self, anchor: TrustAnchor) -> list[Intent]:
        """Return the intents of the valid changes of the Main group that the anchor already reflects."""
        intents = []
        for documents in self._shown:
            with suppress(*_INVALID):
                intent = Intent.parse(documents.intent.encode())
                if intent.vault_id != anchor.vault_id or is_later(intent, anchor):
                    continue
                if intent.type == ROLE_CHANGE:
                    self._verify_approvals(_as_before(anchor, intent), intent, documents)
                    intents.append(intent)
                elif intent.type == RECOVERY:
                    self._verify_certificate(intent, documents)
                    intents.append(intent)
        return intents

    def _apply(self, anchor: TrustAnchor, documents: HistoryDocuments) -> None:
        """Verify one change and apply it, or skip it if it does not start from the anchor's state."""
        anchors, data_key = self._store.anchors, self._peers.data_key
        intent = Intent.parse(documents.intent.encode())
        if (intent.vault_id, intent.organisation_id) != (anchor.vault_id, anchor.organisation_id):
            raise RefusalError("vault_mismatch", "the governance change belongs to another vault")
        if intent.source is None or not _starts_from_anchor(intent, intent.source, anchor):
            return
        if self._is_overtaken_by_erase(intent):
            return
        certificate = None
        if moves_main(intent, anchor):
            certificate = self._verify_recovery(anchor, intent, documents)
            erase_at = self._store.now() + check_vault_policy(documents.policy, intent).erase_grace
        else:
            doubts = list(self._list_doubts(anchor, intent, documents))
            if doubts and not self._is_confirmed(anchor, intent):
                # All are recorded first, so that the holder sees them together.
                for doubt in [each for each in doubts if not is_waived(self._store, intent, each.message)]:
                    raise RefusalError(doubt.code, f"{doubt.message}. {advise_acceptance(intent)}")
        with self._store.database.transaction():
            self._store.history.save(documents, proved=True)
            if certificate is not None:
                anchors.trust(certificate, anchor.vault_id, data_key, group_id=intent.target.group_id)
                retire_replaced(
                    self._store, data_key, anchor.vault_id, intent.retires[0], certificate, erase_at
                )
            apply_change(self._store, data_key, intent)

    def _is_vouched(self, anchor: TrustAnchor, *groups: GroupReference) -> bool:
        """Return whether current holders vouch for the share sets that these references name."""
        vouching = Vouching(self._store, self._peers.data_key, anchor)
        sets = (
            (self._verifier.verify(each.certificate_hash, "source_not_certified"), each) for each in groups
        )
        return all(vouching.is_vouched(certificate, group.group_id) for certificate, group in sets)

    def _verify_recovery(
        self, anchor: TrustAnchor, intent: Intent, documents: HistoryDocuments
    ) -> Certificate:
        """Verify that a current Recovery group has dealt a new Main group, and return its certificate."""
        certificate, source = self._verify_certificate(intent, documents), intent.source
        dealer = self._verifier.verify(certificate.statement.context.previous_certificate_hash, "bad_decree")
        if source is None or (dealer.hash(), dealer.statement.context.role) != (
            source.certificate_hash,
            "recovery",
        ):
            raise RefusalError("source_not_recovery", "no Recovery group has dealt the new Main group")
        created = replace(intent.target, certificate_hash=certificate.hash())
        if not has_approved(self._store, intent) and not self._is_vouched(anchor, created):
            raise_unless_waived(self._store, intent, RefusalError(UNCONFIRMED, NOT_VOUCHED))
        return certificate

    def _is_overtaken_by_erase(self, intent: Intent) -> bool:
        """Return whether an Erase forbids the change. It is shown again and again, but logged once."""
        try:
            check_not_erased(self._store, intent)
        except RefusalError as refusal:
            if is_waived(self._store, intent, refusal.message):
                return False
            if self._store.setting(_LAST_OVERTAKEN) != intent.digest().hex():
                self._store.set_setting(_LAST_OVERTAKEN, intent.digest().hex())
                self._store.log(refusal.code, f"{refusal.message}. {advise_acceptance(intent)}")
            return True
        return False

    def _list_doubts(
        self, anchor: TrustAnchor, intent: Intent, documents: HistoryDocuments, *, is_past: bool = False
    ) -> Iterator[RefusalError]:
        """Verify a change, and yield each reason why its approvers could not decide it today.

        `is_past` means a RoleChange that this node has applied, whose source no longer decides anything.
        """
        anchors, exclusions = self._store.anchors, load_exclusions(self._store, intent)
        try:
            change, approvers = self._verify_approvals(anchor, intent, documents)
        except RefusalError as refusal:
            change, approvers = self._verify_approvals(_as_before(anchor, intent), intent, documents)
            yield refusal
        try:
            count_votes(intent, change.manifest, change.policy, approvers, exclusions)
        except RefusalError as refusal:
            yield refusal
        sides = [] if is_past or intent.source is None else [("source", intent.source, intent.eligible)]
        groups = (*(group for _, group, _ in sides), intent.target)
        if not has_approved(self._store, intent) and not self._is_vouched(anchor, *groups):
            yield RefusalError(UNCONFIRMED, NOT_VOUCHED)
        for side, group, voters in (*sides, ("target", intent.target, change.manifest.node_ids)):
            newest = anchors.newest_certificate(group.group_id)
            if newest is not None and (context := newest.statement.context).epoch > group.epoch:
                holders = holders_of(newest).keys()
                with suppress(RefusalError):
                    remaining = approvers - ({*voters} - holders)
                    if (
                        len(
                            count_votes(intent, change.manifest, change.policy, remaining, exclusions)
                            & holders
                        )
                        >= context.threshold
                    ):
                        group = replace(group, epoch=context.epoch, certificate_hash=newest.hash())
            try:
                check_newest(anchors, anchor.vault_id, group, group.epoch, side)
            except RefusalError as refusal:
                yield refusal

    def _is_confirmed(self, anchor: TrustAnchor, intent: Intent) -> bool:
        """Return whether the current holders have acted on a change, and so must have verified it."""
        if intent.type == POLICY_CHANGE:
            if intent.new_policy_hash not in self._confirmed:
                self._confirm_policies(anchor)
            return intent.new_policy_hash in self._confirmed
        # A new role says that there was a promotion, but not which sets decided it.
        others = (
            each for each in (intent.source, intent.target) if each and each.group_id != anchor.main_group_id
        )
        if not self._is_vouched(anchor, *others):
            return False
        # After a RoleChange, each of the two groups certifies its next share set with its new role.
        for group, old_role, new_role in (
            (intent.source, "main", "signing"),
            (intent.target, "signing", "main"),
        ):
            if (
                group
                and group.role == old_role
                and (newest := self._store.anchors.newest_certificate(group.group_id))
            ):
                context = newest.statement.context
                if context.role == new_role and context.epoch > group.epoch:
                    return True
        return False

    def _confirm_policies(self, anchor: TrustAnchor) -> None:
        """Collect the policies under which the current Main group has acted, with their predecessors."""
        for documents in reversed(self._shown):
            with suppress(*_INVALID):
                intent = Intent.parse(documents.intent.encode())
                target = intent.target
                is_main = target.group_id == anchor.main_group_id
                if intent.vault_id != anchor.vault_id or intent.source is None:
                    continue
                if intent.new_policy_hash in self._confirmed:
                    check_new_policy(documents.new_policy, intent)
                elif intent.type == ROLE_CHANGE and is_main and intent.not_before == anchor.main_since:
                    if any(self._list_doubts(_as_before(anchor, intent), intent, documents, is_past=True)):
                        continue
                elif intent.type in GOVERNANCE_TYPES:
                    if any(self._list_doubts(anchor, intent, documents)):
                        continue
                elif intent.makes_shares and (is_main or _starts_from_anchor(intent, intent.source, anchor)):
                    created = replace(
                        target, certificate_hash=self._verify_certificate(intent, documents).hash()
                    )
                    if not self._is_vouched(anchor, created):
                        continue
                    check_newest(self._store.anchors, anchor.vault_id, created, target.epoch, "target")
                else:
                    continue
                self._confirmed.add(intent.policy_hash)

    def _verify_approvals(
        self, anchor: TrustAnchor, intent: Intent, documents: HistoryDocuments
    ) -> tuple[CheckedRequest, frozenset[str]]:
        """Check that a PolicyChange or a RoleChange is valid, and approved by the share sets that it names.

        Return the change and the ids of its approvers.
        """
        source = intent.source
        assert source is not None  # noqa: S101 - a governance change without a source does not parse
        certificate = self._verifier.verify(source.certificate_hash, "source_not_certified")
        source_manifest = self._peers.verify_manifest(documents.source_manifest, intent, source)
        check_source(source, source_manifest, certificate)
        manifest = self._peers.verify_manifest(documents.manifest, intent, intent.target)
        target_certificate = self._verifier.verify(intent.target.certificate_hash, "target_not_certified")
        check_type_rules(intent, source, target_certificate, anchor, manifest)
        policy = check_vault_policy(documents.policy, intent)
        check_new_policy(documents.new_policy, intent)
        check_eligible(intent, source_manifest, policy)
        presented, cards = (
            parse_decisions_leniently(documents.decisions),
            holder_cards(manifest, source_manifest),
        )
        approvers = find_valid_approvers(presented, intent, intent.digest(), cards)
        change = CheckedRequest(intent, manifest, source_manifest, policy)
        return change, count_votes(intent, manifest, policy, approvers, Exclusions())

    def _verify_certificate(self, intent: Intent, documents: HistoryDocuments) -> Certificate:
        """Verify a request that has created shares, and return its final certificate.

        The certificate proves that all participants took part, so no approvals are needed.
        """
        certificate = Certificate.parse(documents.certificate)
        manifest = self._peers.verify_manifest(documents.manifest, intent, intent.target)
        context = certificate.statement.context
        if (context.digest, context.manifest_hash) != (intent.digest(), manifest.hash()):
            raise RefusalError(
                "foreign_certificate", f"the certificate does not belong to this {intent.type} request"
            )
        self._verifier.add_untrusted(certificate)
        return self._verifier.verify(certificate.hash(), "target_not_certified")


def apply_change(store: NodeStore, data_key: DataKey, intent: Intent) -> None:
    """Apply a verified PolicyChange, RoleChange or Recovery to the trust anchor (R12, R16)."""
    with store.database.transaction():
        anchor = store.anchors.require(intent.vault_id, data_key).anchor
        before = Governance(anchor.policy_hash, anchor.main_group_id, anchor.main_since)
        store.anchors.set_governance(intent.vault_id, apply_unchecked(before, intent), data_key)
        record_takeovers(store, [intent])
        store.pending_changes.clear_verified(intent)
        if intent.type == POLICY_CHANGE:
            store.freezes.lift(intent)


def replaces_main(intent: Intent, anchor: TrustAnchor) -> bool:
    """Return whether the intent is a Recovery into another group that starts from the anchor's Main group."""
    retired = [each.group_id for each in intent.retires]
    return moves_main(intent, anchor) and is_later(intent, anchor) and retired == [anchor.main_group_id]


def _as_before(anchor: TrustAnchor, change: Intent) -> TrustAnchor:
    """Return the anchor with the change's source as Main group: it does not record former Main groups."""
    return replace(anchor, main_group_id=change.source.group_id) if change.source else anchor


def _starts_from_anchor(intent: Intent, source: GroupReference, anchor: TrustAnchor) -> bool:
    """Return whether the governance change starts from the state in the node's trust anchor."""
    if intent.type == POLICY_CHANGE:
        return intent.policy_hash == anchor.policy_hash
    if not is_later(intent, anchor):
        return False
    if intent.type == ROLE_CHANGE:
        # A Recovery group may decide if the Main group is lost (R16).
        from_here = source.group_id == anchor.main_group_id or source.role == "recovery"
        return from_here and intent.target.group_id != anchor.main_group_id
    return replaces_main(intent, anchor)
