"""All that a node does only for a vault whose first key is unproved (R40).

That is the checks of the switch and of the share sets from before it, and the end of an interrupted ceremony.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from mpc.certificate import Certificate
from signers.checks.decision_facts import was_erased
from signers.checks.governance.acceptances import has_approved, is_waived, raise_unless_waived
from signers.checks.payments.payment_memory import record_takeovers
from signers.checks.share_sets.certificate_chain import CertificateVerifier
from signers.checks.share_sets.lineage import descends
from signers.errors import RefusalError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.anchors import holders_of, moves_main, parse_certificate
from signers.store.tables.held_keys import find_certified_share
from signers.store.tables.shares import ShareRecord
from signers.store.tables.vault_kinds import UNPROVED
from wire.history.entry import CompletedRequest
from wire.history.state import Entry, Governance, list_chain, list_proved_sets
from wire.holders.manifest import Manifest
from wire.intents.intent import RECOVERY, RETIRED, ROLE_CHANGE, Intent, NamedSet
from wire.policy.required_approvals import is_plain_switch
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor


def open_switch_checks(store: NodeStore, data_key: DataKey, vault_id: str) -> SwitchChecks | None:
    """Return the checks for a vault whose first key is known to be unproved, or else None."""
    return SwitchChecks(store, data_key) if store.vault_kinds.get(vault_id) == UNPROVED else None


def finish_unproved_ceremony(
    store: NodeStore, data_key: DataKey, intent: Intent, certificate: Certificate
) -> bool:
    """Record the result of a ceremony that this node began before 0.8.0, because others may depend on it.

    Return whether it has created the Main group's shares, and so may retire another group.
    """
    store.history.mark_certified(intent.digest().hex(), certificate.encode())
    if store.history.status(intent.vault_id):
        return False
    anchor = store.anchors.require(intent.vault_id, data_key).anchor
    retired, main = [each.group_id for each in intent.retires], anchor.main_group_id
    if moves_main(intent, anchor) and retired == [main] and intent.not_before > anchor.main_since:
        after = Governance(anchor.policy_hash, intent.target.group_id, intent.not_before, {main: RETIRED})
        store.anchors.set_governance(intent.vault_id, after, data_key)
        record_takeovers(store, [intent])
        return True
    return main == intent.target.group_id


def _has_decided(switch: Intent, named: NamedSet) -> bool:
    """Return whether the set's group approved the switch. Former holders may have invented any other set."""
    return switch.source is not None and switch.source.group_id == named.group_id


class SwitchChecks:
    """The checks that a proved history needs if it begins with a switch."""

    def __init__(self, store: NodeStore, data_key: DataKey) -> None:
        self._store, self._data_key = store, data_key

    def check_request(
        self, anchor: TrustAnchor, intent: Intent, main: Manifest, policy: VaultPolicy
    ) -> TrustAnchor:
        """Check what a switch may decide, and return the anchor with the policy and Main group that it keeps.

        A node that has missed an unproved change can never learn it, so its holder may accept the result.
        """
        if not is_plain_switch(intent, policy):
            if intent.rule_type == RECOVERY or Entry(intent).link.repairs:
                raise RefusalError("source_not_main", "this switch must keep the policy and lift no freeze")
            return anchor
        self._check_starts_here(anchor, intent, main)
        return replace(anchor, policy_hash=intent.policy_hash, main_group_id=intent.target.group_id)

    def check_named_set(self, intent: Intent, named: NamedSet, verifier: CertificateVerifier) -> None:
        """Refuse a switch that names neither the known set of a group nor a successor of that set."""
        anchors, certificate = (
            self._store.anchors,
            verifier.verify(named.certificate_hash, "target_not_certified"),
        )
        refusal = RefusalError(
            "target_mismatch", f"the request does not name the live share set of group {named.group_id}"
        )
        if certificate.statement.context.epoch != named.epoch:
            raise refusal
        known = anchors.newest(named.group_id)
        if (
            anchors.group_of(named.certificate_hash, intent.vault_id) not in ("", named.group_id)
            or anchors.is_retired(intent.vault_id, named.group_id, named.epoch)
            or (known and not descends(self._store, self._data_key, certificate, known.certificate_hash))
        ):
            # The node may have missed a Recovery of the group, or former holders may have deceived it.
            raise_unless_waived(self._store, intent, refusal, "Only if that group's holders confirm the set")

    def check_entry(self, anchor: TrustAnchor, completed: CompletedRequest) -> None:
        """Refuse a valid governance entry that contradicts what the node knows from before the switch."""
        store, intent, source = self._store, completed.intent, completed.intent.source
        if source is None:
            return
        # No entry records an Erase from before the switch, so no conflict would show it.
        is_recovery = source.role == "recovery" and not has_approved(store, intent)
        if is_recovery and was_erased(store, anchor.vault_id, source.group_id):
            message = "a Recovery group that was to be erased has decided the change"
            raise_unless_waived(store, intent, RefusalError("bad_decree", message))
        # A switch that was withheld must not undo the changes that were made without it in the meantime.
        is_switch = intent.is_switch and store.history.status(anchor.vault_id) is None
        # The coordinator decides when a ceremony ends, so a share that is on its way counts too.
        is_holder = store.shares.of_vault(anchor.vault_id) or store.sessions.running_in_vault(anchor.vault_id)
        if is_switch and is_holder:
            # This records the refusals that follow once the entry is stored, so one acceptance covers all.
            for named in Entry(intent).link.sets:
                self.keeps_known_set(
                    [completed.entry], intent, named, completed.named[named.certificate_hash]
                )
            self._check_starts_here(anchor, intent, completed.manifest)

    def _check_starts_here(self, anchor: TrustAnchor, switch: Intent, main: Manifest) -> None:
        """Refuse a switch from another policy or Main group than this node knows, unless that is waived."""
        differences = []
        if switch.policy_hash != anchor.policy_hash:
            differences.append(
                f"replaces this node's policy by {switch.policy_hash.hex()[:16]}, which may be older and"
                " weaker: compare it with the other holders' `changes list`"
            )
        known = self._store.anchors.newest_certificate(anchor.main_group_id)
        if main.group_id != anchor.main_group_id:
            differences.append(f"makes group {main.group_id} Main, in place of group {anchor.main_group_id}")
        elif (
            known is not None
            and known.statement.context.epoch > main.epoch
            and holders_of(known).keys() != set(main.node_ids)
        ):
            differences.append("goes back to former holders of the Main group")
        if differences:
            message = f"the switch to a proved history {', and '.join(differences)}"
            advice = "Only if the Main holders whom you know confirm that, or their shares are lost"
            raise_unless_waived(self._store, switch, RefusalError("bad_decree", message), advice)

    def find_hearsay(self, entries: Collection[Entry]) -> set[bytes]:
        """Return the sets that only a switch names, in groups of which this node has no share.

        Former holders may have invented them, so they must not stop the true holders from dealing. The same
        goes for a set from before the switch that the node has kept in place of such a set.
        """
        store, hashes = self._store, set[bytes]()
        for root in entries:
            for each in root.link.sets:
                if not _has_decided(root.intent, each) and not store.shares.final_of_group(each.group_id):
                    hashes.add(each.certificate_hash)
                    known = store.anchors.newest(each.group_id)
                    if known and store.anchors.is_unfiled(each.certificate_hash, root.intent.vault_id):
                        hashes.add(known.certificate_hash)
        return hashes - {each.set_hash for each in entries}

    def find_unproved(self, entries: Collection[Entry]) -> set[bytes]:
        """Return the sets that only a switch names, of which no entry has proofs and this node no share.

        Whoever has invented such a set can make the share proofs of t - 1 of its holders.
        """
        named = {each for root in entries for each in root.link.sets} - list_proved_sets(entries)
        return {
            each.certificate_hash
            for each in named
            if not find_certified_share(self._store.shares, each.group_id, each.certificate_hash)
        }

    def check_sets(self, entries: Collection[Entry], intent: Intent, source: Certificate) -> None:
        """Check a request's share sets that have no entry, on a node that holds a share of the source.

        No entry shows other nodes that the switch contradicts or omits this node's set. The holder can still
        accept the request, because former holders may have invented the set that the switch names.
        """
        store = self._store
        chain = list_chain({each.digest: each for each in entries}, Entry(intent).link.after)
        if intent.source is None or not chain:
            return
        deciders = chain[0].intent.source or chain[0].intent.target
        proved = {deciders.certificate_hash, *(each.set_hash for each in entries)}
        # A switch may name an outdated set, whose holders are no longer those of the group.
        if intent.type == ROLE_CHANGE and intent.target.certificate_hash not in proved:
            raise RefusalError(
                "target_not_certified", "no entry proves that the group has shares: refresh them first"
            )
        named = (each for each in chain[0].link.sets if each.group_id == intent.source.group_id)
        if not (
            source.hash() in proved
            or any(descends(store, self._data_key, source, each.certificate_hash) for each in named)
        ):
            refusal = RefusalError(
                "disputed_source",
                "the vault's proved history does not name this node's shares of the group, so this node may"
                " have been removed from it",
            )
            advice = "Only if the other holders confirm that your shares are the current ones"
            raise_unless_waived(store, intent, refusal, advice)

    def list_unnamed_shares(self, root: Intent, proved: Collection[bytes]) -> Iterator[ShareRecord]:
        """Yield this node's shares in use that neither have an entry nor follow from a set of the switch."""
        for share in self._store.shares.active(root.vault_id):
            certificate = parse_certificate(share.certificate)
            named = (each for each in Entry(root).link.sets if each.group_id == share.group_id)
            if certificate.hash() not in proved and not any(
                descends(self._store, self._data_key, certificate, each.certificate_hash) for each in named
            ):
                yield share

    def keeps_known_set(
        self, entries: Collection[Entry], switch: Intent, named: NamedSet, certificate: Certificate
    ) -> bool:
        """Return whether the node keeps the set that it knows of a group, in place of the `named` one.

        It does so if nothing but the switch speaks for that set, unless its holder has accepted the set.
        """
        store, known = self._store, self._store.anchors.newest(named.group_id)
        if (
            known is None
            or named in list_proved_sets(entries)
            or store.shares.final_of_group(named.group_id)
            or descends(store, self._data_key, certificate, known.certificate_hash)
            or has_approved(store, switch)
        ):
            return False
        refusal = (
            f"the switch to a proved history names the share set {named.certificate_hash.hex()[:16]} of group"
            f" {named.group_id}, which does not follow from the set that this node knows, so former holders"
            f" may have invented it. Its holders are {', '.join(holders_of(certificate))}. Only if that"
            " group's holders whom you know confirm the set, accept it"
        )
        return not is_waived(store, switch, refusal)

    def keeps_own_set(
        self, root: Intent, live: NamedSet, certificate: Certificate, proved: Collection[bytes]
    ) -> bool:
        """Return whether this node's share without an entry takes precedence over the group's `live` set."""
        store, data_key = self._store, self._data_key
        shares = store.shares.final_of_group(live.group_id)
        held = {parse_certificate(each.certificate).hash(): each.epoch for each in shares}
        is_hearsay = live.certificate_hash not in {*proved, *held} and not _has_decided(root, live)
        for own in held.keys() - {*proved, live.certificate_hash}:
            if is_hearsay and held[own] <= live.epoch and not descends(store, data_key, certificate, own):
                store.anchors.unfile([live.certificate_hash], root.vault_id, data_key)
                return True
            # A ceremony from before the switch may have ended after it. Its holders have no other shares
            # (R26).
            if held[own] >= live.epoch:
                return True
        return False
