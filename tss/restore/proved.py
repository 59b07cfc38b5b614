"""The restore of a proved history: entries are stored in any order, and the rows follow their state (R39)."""

import json
from collections.abc import Mapping
from uuid import UUID

from django.db import transaction
from django.utils import timezone

from mpc.certificate import Certificate
from tss import history, history_sides
from tss.documents import parse_intent, parse_manifest
from tss.models import Erasure, HistoryEntry, ShareSet, State, TssRequest
from tss.representation import milliseconds
from tss.requests import erase_result, expiry
from tss.requests.writes import batched_request_writes
from tss.restore import confirmations, current_rows, records, refreshes
from tss.restore.verification import load_entry
from tss.sync import policy_updates
from tss.upload import Upload
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import Group, GroupType, Vault
from wire.history.state import Entry, Side, VaultState
from wire.intents import erase_proof
from wire.intents.intent import CONVERTED, ERASE, EXPORT, GOVERNANCE_TYPES, RECOVERY, REFRESH, NamedSet


def restore_entry(vault: Vault, upload: Upload) -> None:
    """Store a verified entry of the vault, which the caller has locked. Raises ItemRefused."""
    intent = upload.completed.intent
    if refreshes.append_refresh(vault, upload):
        return
    if upload.completed.entry.link.sets and not history.load_tip(vault.pk):
        # The vault may have gone on without a withheld switch. The holders in the database cannot confirm it,
        # because they may be the former holders who kept it.
        doubt = "the request is a switch to a proved history: ask the current Main holders if it is in force"
        confirmations.require_confirmation(upload, None, doubt)
    if intent.extends_chain and not _is_continued(vault, intent.digest()):
        confirmations.check_not_ended_otherwise(upload)
        _check_deciders_not_erased(vault, upload)
    history.store_entry(vault.pk, upload.completed)
    if intent.type == EXPORT:
        vaults.mark_exported(vault)
    follow_history(upload.actor, vault)


def follow_side(*, actor: Actor, vault: Vault, choice: bytes) -> None:
    """Make the rows follow another tip or rival share set of a conflict. Raises ServiceError 2029."""
    with transaction.atomic(), batched_request_writes():
        vaults.lock_vault(vault)
        state = history.load_state(vault.pk)
        if state is None or not state.conflict:
            raise wrong_state("The vault's history has no conflict.")
        if not any(choice == side.tip or choice in side.rivals for side in state.sides):
            raise wrong_state(f"{choice.hex()} is neither a side nor a share set of the vault's conflict.")
        if not follow_history(actor, vault, choice):
            raise wrong_state("No node has uploaded the share set of that side's Main group yet.")
        policy_updates.announce_governance_change(vault.pk)
        expiry.recheck_requests(vault)
        detail = {"side": choice.hex()}
        actor.record_change("vault.side_chosen", vault, detail)


def follow_history(actor: Actor, vault: Vault, choice: bytes = b"") -> bool:
    """Bring the rows in line with the stored entries. The caller must lock the vault.

    Returns False, and changes nothing, while the root or the Main group's share set is missing.
    """
    if (state := history.load_state(vault.pk)) is None:
        return False
    hashes = ShareSet.objects.filter(group__vault=vault).values_list("certificate_hash", flat=True)
    stored = set(map(bytes.fromhex, hashes))
    side = history_sides.choose_side(state, history.load_tip(vault.pk), stored, choice)
    return _Follower(actor, vault, state, side, stored).follow()


def _check_deciders_not_erased(vault: Vault, upload: Upload) -> None:
    """Require a confirmation if an unproved Erase ended the deciders, because no conflict would show that."""
    source = upload.completed.intent.source
    if source is None or source.role != "recovery" or not records.can_store_group(vault, source.group_id):
        return
    if Erasure.objects.filter(history.select_unproved("request__digest"), group__pk=source.group_id).exists():
        main = current_rows.find_main(vault)
        doubt = "a Recovery group that was to be erased has decided the change"
        confirmations.require_confirmation(upload, parse_manifest(main.manifest) if main else None, doubt)


def _is_continued(vault: Vault, digest: bytes) -> bool:
    """Return whether holders have approved a later entry, which they do only after accepting this one."""
    rows = HistoryEntry.objects.filter(vault=vault, content__contains=digest.hex())
    intents = (parse_intent(json.loads(text)["intent"]) for text in rows.values_list("content", flat=True))
    return any(each.type != REFRESH and Entry(each).link.after == digest for each in intents)


class _Follower:
    """One pass that writes a side into the rows. `stored` has the hashes of the sets that have a row."""

    def __init__(self, actor: Actor, vault: Vault, state: VaultState, side: Side, stored: set[bytes]) -> None:
        self._actor, self._vault, self._state, self._side, self._stored = actor, vault, state, side, stored
        self._dealt, self._main_id = history_sides.map_dealings(state), side.governance.main_group_id
        self._reinstated = current_rows.list_reinstated(vault) - {self._main_id}
        # The Main group must stay usable, so that it can overrule its own Erase.
        kept = {self._main_id, *self._reinstated}
        self._erases = [each for each in side.erased if each.intent.target.group_id not in kept]

    def follow(self) -> bool:
        live, unrecorded = {}, []
        for group_id, each in self._find_live_sets().items():
            if group_id in self._side.overruled_mains or not records.can_store_group(self._vault, group_id):
                continue
            if each.certificate_hash in self._stored or each.certificate_hash in self._dealt:
                live[group_id] = each
            elif found := self._find_certified_roster(each.certificate_hash):
                live[group_id] = each
                unrecorded.append(found)
        if self._main_id not in {*live, *self._load_groups()}:
            return False
        root = self._side.chain[0]
        for certificate, roster in unrecorded:
            request = records.record_request(self._actor, self._vault, load_entry(root.id))
            records.record_set(request, certificate, roster)
        lines = [
            each
            for newest in live.values()
            for each in [*history_sides.walk_back(self._dealt, newest.certificate_hash)] or [newest]
        ]
        self._drop_other_sets(live, lines)
        self._record([entry for each in lines if (entry := self._dealt.get(each.certificate_hash))])
        self._update_groups(live)
        if history.load_tip(self._vault.pk) != self._side.tip:
            texts = load_entry(self._side.chain[-1].id).texts
            current_rows.set_policy(self._vault, texts["new_policy"] or texts["policy"])
            history.set_tip(self._vault.pk, self._side.tip)
        return True

    def _find_live_sets(self) -> dict[str, NamedSet]:
        """Return each group's live set. An entry also proves a source set that no entry created."""
        live = dict(self._side.sets)
        for entry in self._state.entries.values():
            if (source := entry.intent.source) is None or source.certificate_hash in self._dealt:
                continue
            known = live.get(source.group_id)
            if known is None or (known.certificate_hash not in self._dealt and known.epoch < source.epoch):
                live[source.group_id] = source.named_set
        return {group_id: each for group_id, each in live.items() if group_id not in self._reinstated}

    def _find_certified_roster(self, set_hash: bytes) -> tuple[Certificate, str] | None:
        """Return the certificate and the roster of a set whose own request no node has uploaded."""
        for entry in self._state.entries.values():
            intent = entry.intent
            if intent.source and intent.source.certificate_hash == set_hash:
                completed = load_entry(entry.id)
                return completed.named[set_hash], completed.texts["source_manifest"]
            if intent.type in GOVERNANCE_TYPES and intent.target.certificate_hash == set_hash:
                certificate = load_entry(self._side.chain[0].id).named.get(set_hash)
                if certificate and certificate.statement.context.manifest_hash == intent.target.manifest_hash:
                    return certificate, load_entry(entry.id).texts["manifest"]
        return None

    def _drop_other_sets(self, live: Mapping[str, NamedSet], lines: list[NamedSet]) -> None:
        """Delete the sets that contradict the `live` sets or their predecessors, which are all in `lines`."""
        wanted = {(each.group_id, each.epoch): each.certificate_hash.hex() for each in lines}
        proved = live.keys() - history_sides.list_unproved_groups(self._state)
        rows, losing = ShareSet.objects.filter(group__in=list(map(UUID, proved))), []
        late, columns = set[bytes](), ("pk", "group", "epoch", "certificate_hash")
        for key, group_id, epoch, digest in rows.order_by("epoch").values_list(*columns):
            newest = live[str(group_id)]
            is_rival = wanted.get((newest.group_id, epoch), digest) != digest
            if epoch > newest.epoch and self._is_late_dealing(key, newest, late):
                late.add(bytes.fromhex(digest))
            elif is_rival or epoch > newest.epoch:
                losing.append(key)
        records.drop_sets(ShareSet.objects.filter(pk__in=losing))

    def _is_late_dealing(self, key: int, live: NamedSet, late: set[bytes]) -> bool:
        """Return whether the row is an unproved successor of a set that the switch names (R26).

        `late` has the successors found so far. There can be many if the switch was withheld.
        """
        if live not in self._side.chain[0].link.sets:
            return False
        intent = parse_intent(TssRequest.objects.get(ceremonies__share_set=key).intent)
        # Former holders of a Recovery group may have invented a Recovery for a database that did not know of
        # their replacement. Nodes upload a true one again, which then needs a confirmation.
        is_doubted = intent.type == RECOVERY and not history.load_tip(self._vault.pk)
        follows = intent.target.certificate_hash in {live.certificate_hash, *late}
        return intent.history is None and follows and not is_doubted

    def _record(self, dealings: list[Entry]) -> None:
        """Record the requests and share sets of this side that have no rows yet, oldest first."""
        digests = HistoryEntry.objects.filter(vault=self._vault).values("digest")
        rows = TssRequest.objects.filter(digest__in=digests, state=State.SUCCEEDED)
        done = set(rows.values_list("digest", flat=True))
        positions = {entry.digest: position for position, entry in enumerate(self._side.chain)}
        own_sets = {each.set_hash for each in dealings}
        unstored = own_sets - self._stored
        missing = {
            each.digest: each
            for each in (*self._side.chain, *dealings, *self._erases)
            if each.digest.hex() not in done or each.set_hash in unstored
        }
        for entry in sorted(
            missing.values(),
            key=lambda each: (
                positions.get(each.link.after, len(positions)) if each.link.after else -1,
                each.intent.extends_chain,
                each.intent.type == ERASE,
                each.intent.target.epoch,
            ),
        ):
            if not self._can_record(entry):
                continue
            completed = load_entry(entry.id)
            request = records.record_request(self._actor, self._vault, completed)
            if completed.certificate is not None and entry.set_hash in own_sets:
                records.record_set(request, completed.certificate, completed.texts["manifest"])

    def _can_record(self, entry: Entry) -> bool:
        source, target = entry.intent.source, entry.intent.target
        if not all(records.can_store_group(self._vault, each.group_id) for each in (source, target) if each):
            return False
        is_certified = bool(entry.set_hash) or target == source
        return is_certified or Group.objects.filter(pk=target.group_id).exists()

    def _update_groups(self, live: Mapping[str, NamedSet]) -> None:
        erases = [each.digest.hex() for each in self._erases]
        erasures = Erasure.objects.filter(group__vault=self._vault)
        proved = erasures.exclude(history.select_unproved("request__digest"))
        proved.exclude(request__digest__in=erases).delete()
        erased = {str(each) for each in erasures.values_list("group", flat=True)}
        groups = self._load_groups()
        # A vault can have only one Main group at any moment, so the new one comes last.
        for group_id, group in sorted(groups.items(), key=lambda item: item[0] == self._main_id):
            if role := self._find_role(group, is_live=group_id in live):
                type, in_use = role
                is_erased = group_id in erased and group_id != self._main_id
                current_rows.update_group(group, type, in_use=in_use and not is_erased)
        for request in TssRequest.objects.filter(digest__in=erases, state=State.SUCCEEDED, erasure=None):
            # A withheld Erase must not end a Recovery group long afterwards, when it may be needed.
            if milliseconds(timezone.now()) < erase_proof.valid_until(parse_intent(request.intent)):
                proof = load_entry(bytes.fromhex(request.digest)).key_proof
                erase_result.apply_erase(request, proof, self._actor)

    def _find_role(self, group: Group, *, is_live: bool) -> tuple[str, bool] | None:
        """Return the group's type and whether it is in use, or None if the history says nothing about it."""
        group_id = str(group.pk)
        if group_id == self._main_id:
            return GroupType.MAIN, True
        if group_id in self._reinstated:
            return None
        if fate := self._side.governance.former_mains.get(group_id):
            return (GroupType.SIGNING, True) if fate == CONVERTED else (GroupType.MAIN, False)
        if is_live:
            roster = parse_manifest(group.share_sets.latest("epoch").manifest)
            return GroupType.RECOVERY if roster.role == "recovery" else GroupType.SIGNING, True
        # This group was Main on another side, or before the switch.
        return (GroupType.MAIN, False) if group.type == GroupType.MAIN else None

    def _load_groups(self) -> dict[str, Group]:
        """Return the vault's groups that have a share set, by id."""
        groups = Group.objects.filter(vault=self._vault, share_sets__isnull=False).distinct()
        return {str(group.pk): group for group in groups.select_related("vault")}
