"""The restore of a request without share proofs (R40).

Its signatures are made with identity keys, which former holders keep. So the request counts at once only if
it made the first key, or if the switch descends from it. Otherwise the operator must accept it. Nodes learn
nothing from these rows, but a group that the database lacks could neither switch nor recover the vault.
"""

from collections.abc import Collection

from mpc.errors import MPCError
from mpc.succession import check_succession
from tss import history, history_sides
from tss.documents import load_certificate, parse_intent, parse_policy
from tss.errors import ItemRefused
from tss.models import ShareSet, TssRequest
from tss.requests import erase_result
from tss.restore import current_rows, proved, records
from tss.restore.confirmations import require_confirmation
from tss.restore.verification import load_entry
from tss.upload import Upload
from tss.vault_snapshot import select_governance_changes
from vaults.models import Group, GroupStatus, GroupType, Vault
from wire.history.entry import CompletedRequest
from wire.history.state import VaultState
from wire.intents.intent import (
    CONVERTED,
    ERASE,
    EXPORT,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    RESHARE,
    ROLE_CHANGE,
    GroupReference,
    Intent,
)

_UNPROVED = "the request has no proofs of key shares: ask the current holders whether it has succeeded"
_NOT_BEFORE_SWITCH = "the vault has a proved history, and nothing shows that this request came before it"


def restore_unproved(vault: Vault, upload: Upload) -> None:
    """Record and apply a verified request of the vault, which the caller has locked. Raises ItemRefused."""
    intent, state = upload.completed.intent, history.load_state(vault.pk)
    if state and not any(each.intent.is_switch for each in state.entries.values()):
        raise ItemRefused("unproved_request", "the vault has had a proved history since its first key")
    _check_form(vault, intent)
    if intent.source is None:
        current_rows.set_policy(vault, upload.completed.texts["policy"])
        current_rows.update_group(_record(vault, upload).target_group, GroupType.MAIN, in_use=True)
    elif intent.target.group_id in current_rows.list_reinstated(vault):
        _restore_disputed_recovery_set(vault, upload)
    elif state:
        _restore_after_switch(vault, upload, state)
    else:
        _restore_without_switch(vault, upload)


def _check_form(vault: Vault, intent: Intent) -> None:
    """Raise ItemRefused unless the request's type allows its groups and sets, in any state (R16, R26)."""
    source, target = intent.source, intent.target
    if intent.type == EXPORT:
        raise ItemRefused("no_certificate", "nothing proves that an Export without share proofs has run")
    if not all(records.can_store_group(vault, each.group_id) for each in (source, target) if each):
        raise ItemRefused("unknown_group", "a group id is not a UUID, or belongs to another vault")
    is_in_place = intent.type in (REFRESH, RESHARE, POLICY_CHANGE)
    if source is None or intent.type == KEY_GEN_FROM_KEY_GROUP:
        fits = not target.certificate_hash and (target.role == "main") == (source is None)
    elif is_in_place:
        gains_power = target.role == "recovery" and source.role != "recovery"
        fits = target.certificate_hash == source.certificate_hash and not gains_power
    else:
        fits = intent.type != RECOVERY or (source.role, target.role) == ("recovery", "main")
    is_first_set = intent.makes_shares and not target.certificate_hash
    is_own_source = source is not None and source.group_id == target.group_id
    if not fits or is_own_source != is_in_place or (is_first_set and target.epoch != 1):
        raise ItemRefused("wrong_target_set", f"a request of type {intent.type} cannot have this target")
    retired = [each.group_id for each in intent.retires]
    if _moves_main(intent) and intent.type == RECOVERY:
        is_allowed = len(retired) == 1 and retired != [target.group_id]
    else:
        retires_target = (intent.makes_shares and not is_first_set) or intent.type == ERASE
        is_allowed = retired == ([target.group_id] if retires_target else [])
    if not is_allowed:
        raise ItemRefused("bad_retires", f"a request of type {intent.type} cannot retire these share sets")


def _restore_without_switch(vault: Vault, upload: Upload) -> None:
    intent, main, changes = upload.completed.intent, _require_main(vault), _load_changes(vault)
    _require_named_sets(vault, upload.completed)
    policies = _list_policies(changes, parse_policy(vault.policy).hash())
    if intent.type == POLICY_CHANGE and intent.policy_hash not in policies:
        raise ItemRefused("not_yet", "the coordinator's database does not have the request's vault policy")
    require_confirmation(upload, None, _UNPROVED)
    if intent.type == POLICY_CHANGE:
        _record(vault, upload)
        if intent.new_policy_hash not in policies:
            current_rows.set_policy(vault, upload.completed.texts["new_policy"])
    elif not _moves_main(intent):
        _restore_group_change(vault, upload, main)
    # Only their dates order the changes of the Main group, which can be accepted in any order.
    elif any(_moves_main(each) and each.not_before > intent.not_before for each in changes):
        _restore_earlier_main_change(vault, upload)
        _retire_former_main(vault, intent, keep={str(main.pk)})
    elif (target := _record(vault, upload).target_group) != main:
        stays = intent.original_main == CONVERTED
        current_rows.update_group(main, GroupType.SIGNING if stays else GroupType.MAIN, in_use=stays)
        current_rows.update_group(target, GroupType.MAIN, in_use=True)


def _restore_earlier_main_change(vault: Vault, upload: Upload) -> None:
    if (target := _record(vault, upload).target_group).status == GroupStatus.NEW:
        current_rows.update_group(target, GroupType.MAIN, in_use=False)


def _load_changes(vault: Vault) -> list[Intent]:
    rows = select_governance_changes(vault.pk).filter(history.select_unproved("digest"))
    return [parse_intent(each.intent) for each in rows]


def _restore_group_change(vault: Vault, upload: Upload, main: Group) -> None:
    """Restore a dealing or an Erase, which changes only its target group."""
    completed = upload.completed
    intent = completed.intent
    if intent.type == ERASE and intent.target.group_id == str(main.pk):
        raise ItemRefused("not_yet", "the group to be erased is the Main group in the coordinator's database")
    request = _record(vault, upload)
    if intent.type == ERASE:
        erase_result.apply_erase(request, completed.key_proof, upload.actor)
    elif (group := request.target_group).status == GroupStatus.NEW:
        current_rows.update_group(group, records.GROUP_TYPES[completed.manifest.role], in_use=True)
    else:
        current_rows.update_group(group, group.type, in_use=_is_in_use(group))


def _restore_after_switch(vault: Vault, upload: Upload, state: VaultState) -> None:
    """Restore a request of a proved vault. Only the entries decide about the policy and the Main group."""
    completed, main = upload.completed, _require_main(vault)
    intent, set_hash = completed.intent, completed.entry.set_hash
    switches = [load_entry(entry.id) for entry in state.entries.values() if entry.link.sets]
    named = {each for switch in switches for each in switch.named}
    live = {group_id for side in state.sides for group_id in side.sets}
    changes = _load_changes(vault)
    policies = {each for switch in switches for each in _list_policies(changes, switch.policy.hash())}
    policies |= {switch.policy.predecessor for switch in switches}
    used = _list_used_sets(vault, state, switches, named)
    is_unproved_group = bool(set_hash) and intent.target.group_id in history_sides.list_unproved_groups(state)
    if is_unproved_group:
        _drop_contradicted_sets(upload, used)
    is_proved = set_hash in _list_used_sets(vault, state, switches, ())
    if is_proved or (set_hash in used and not _exceeds_live_set(completed, state)):
        # Entries descend from this certificate, which binds the whole request.
        group = _record(vault, upload).target_group
        if intent.target.group_id not in live:
            is_new_recovery = (group.status, group.type) == (GroupStatus.NEW, GroupType.RECOVERY)
            current_rows.update_group(group, group.type, in_use=is_new_recovery or _is_in_use(group))
    elif is_unproved_group and intent.type in (REFRESH, RESHARE):
        _require_named_sets(vault, completed)
        require_confirmation(upload, None, _UNPROVED)
        _restore_group_change(vault, upload, main)
    elif intent.type == KEY_GEN_FROM_KEY_GROUP and is_unproved_group:
        _restore_disputed_recovery_set(vault, upload)
    elif intent.type == POLICY_CHANGE and intent.new_policy_hash in policies - {b""}:
        # Former holders can sign any number of copies of the change.
        if any(each.new_policy_hash == intent.new_policy_hash for each in changes):
            raise ItemRefused("unproved_request", "another request has already made this policy change")
        _require_named_sets(vault, completed)
        _record(vault, upload)
    elif _continues_named_set(intent, state):
        # The ceremony has ended after the switch.
        _require_named_sets(vault, completed)
        require_confirmation(upload, None, _UNPROVED)
        records.drop_sets(
            ShareSet.objects.filter(group__pk=intent.target.group_id, epoch__gte=intent.target.epoch)
        )
        _record(vault, upload)
    elif intent.type == ROLE_CHANGE or (intent.type != POLICY_CHANGE and intent.target.group_id not in live):
        _require_named_sets(vault, completed)
        require_confirmation(upload, None, _NOT_BEFORE_SWITCH, "unproved_request")
        if _moves_main(intent):
            _restore_earlier_main_change(vault, upload)
        else:
            _restore_group_change(vault, upload, main)
    else:
        raise ItemRefused("unproved_request", _NOT_BEFORE_SWITCH)
    if _moves_main(intent):
        _retire_former_main(vault, intent, keep={*live, str(main.pk)})
    proved.follow_history(upload.actor, vault)


def _restore_disputed_recovery_set(vault: Vault, upload: Upload) -> None:
    """Restore a share set of a Recovery group whose id the vault's history gives to other shares."""
    intent, main = upload.completed.intent, _require_main(vault)
    target = intent.target
    if not intent.makes_shares or target.role != "recovery" or target.group_id == str(main.pk):
        raise ItemRefused("unproved_request", "the request concerns another group with the same id")
    _require_named_sets(vault, upload.completed)
    require_confirmation(upload, None, "the vault's history gives the id of this group to other shares")
    records.drop_sets(ShareSet.objects.filter(group__pk=target.group_id, epoch__gte=target.epoch))
    current_rows.update_group(_record(vault, upload).target_group, GroupType.RECOVERY, in_use=True)


def _exceeds_live_set(completed: CompletedRequest, state: VaultState) -> bool:
    """Return whether the request's set would take the place of its group's live set.

    A switch can name an invented set, or its successor, under the id of another group.
    """
    target = completed.intent.target
    live = filter(None, (side.sets.get(target.group_id) for side in state.sides))
    return any(
        target.epoch >= each.epoch and completed.entry.set_hash != each.certificate_hash for each in live
    )


def _continues_named_set(intent: Intent, state: VaultState) -> bool:
    """Return whether this is a later dealing to a group that has had no entry since the switch."""
    return intent.type in (REFRESH, RESHARE, RECOVERY) and any(
        live in side.chain[0].link.sets and live.epoch < intent.target.epoch
        for side in state.sides
        if (live := side.sets.get(intent.target.group_id))
    )


def _drop_contradicted_sets(upload: Upload, named: Collection[bytes]) -> None:
    """Let the operator choose between the uploaded set and those that the database has of the same group.

    `named` has the sets that the switch names, and their ancestors. The switch does not prove them.
    """
    target, set_hash = upload.completed.intent.target, upload.completed.entry.set_hash
    others = ShareSet.objects.filter(group__pk=target.group_id).exclude(certificate_hash=set_hash.hex())
    if set_hash in named:
        others = others.exclude(certificate_hash__in=[each.hex() for each in named])
        is_contradicted = others.filter(epoch__lte=target.epoch).exists()
    else:
        others = others.filter(epoch__gte=target.epoch)
        is_contradicted = others.exists()
    if is_contradicted:
        require_confirmation(upload, None, "the coordinator's database has other share sets of this group")
        records.drop_sets(others)


def _require_named_sets(vault: Vault, completed: CompletedRequest) -> ShareSet:
    """Check the request against the sets that it names, and return its source. Raises ItemRefused."""
    intent, certificate = completed.intent, completed.certificate
    assert intent.source is not None  # noqa: S101 - a first key names no sets
    source = _require_set(vault, intent.source)
    # The voters must be the actual holders of the shares, whatever roster the intent names.
    rosters = [(source, completed.texts["source_manifest"])]
    if certificate is None:
        rosters.append((_require_set(vault, intent.target), completed.texts["manifest"]))
    if any(share_set.manifest != uploaded for share_set, uploaded in rosters):
        raise ItemRefused("documents_mismatch", "the roster does not match the holders of the share set")
    if certificate is None:
        return source
    if intent.target.certificate_hash and _require_set(vault, intent.target).epoch + 1 != intent.target.epoch:
        raise ItemRefused("wrong_target_set", "the request does not create the target group's next epoch")
    try:
        check_succession(certificate, load_certificate(source.certificate_hash))
    except MPCError as error:
        raise ItemRefused("invalid_certificate", str(error)) from None
    return source


def _require_set(vault: Vault, reference: GroupReference) -> ShareSet:
    sets = ShareSet.objects.filter(group__vault=vault, group__pk=reference.group_id).select_related("group")
    if (share_set := sets.filter(certificate_hash=reference.certificate_hash.hex()).first()) is None:
        raise ItemRefused(
            "not_yet", "the coordinator's database does not have a share set that the request names"
        )
    return share_set


def _require_main(vault: Vault) -> Group:
    if (main := current_rows.find_main(vault)) is None:
        raise ItemRefused("not_yet", "the coordinator's database does not have the vault's first key")
    return main


def _record(vault: Vault, upload: Upload) -> TssRequest:
    completed = upload.completed
    request = records.record_request(upload.actor, vault, completed)
    if completed.certificate is not None:
        records.record_set(request, completed.certificate, completed.texts["manifest"])
    return request


def _retire_former_main(vault: Vault, change: Intent, keep: Collection[str]) -> None:
    """Retire the Main group that a past change retired, unless a later change has given it a use."""
    former = [each.group_id for each in change.retires]
    if change.source and change.source.role != "recovery" and change.original_main != CONVERTED:
        former.append(change.source.group_id)
    for group in Group.objects.filter(vault=vault, share_sets__active=True):
        if str(group.pk) in former and str(group.pk) not in keep:
            current_rows.update_group(group, GroupType.MAIN, in_use=False)


def _list_policies(changes: list[Intent], newest: bytes) -> set[bytes]:
    """Return this policy hash with those of its predecessors, as far as the `changes` lead."""
    predecessors = {each.new_policy_hash: each.policy_hash for each in changes if each.new_policy_hash}
    found = {newest}
    while newest in predecessors:
        found.add(newest := predecessors[newest])
    return found


def _list_used_sets(
    vault: Vault, state: VaultState, switches: list[CompletedRequest], others: Collection[bytes]
) -> set[bytes]:
    """Return the hashes of the entries' source and target sets, of `others`, and of their ancestors."""
    rows = ShareSet.objects.filter(group__vault=vault).values_list("certificate_hash", "previous_hash")
    sources = {bytes.fromhex(digest): bytes.fromhex(previous) for digest, previous in rows}
    named = {key: each for switch in switches for key, each in switch.named.items()}
    sources |= {key: each.statement.context.previous_certificate_hash for key, each in named.items()}
    references = (
        each for entry in state.entries.values() for each in (entry.intent.source, entry.intent.target)
    )
    found = set[bytes]()
    for each in (*others, *(reference.certificate_hash for reference in references if reference)):
        while each and each not in found:
            found.add(each)
            each = sources.get(each, b"")
    return found


def _moves_main(intent: Intent) -> bool:
    return intent.type == ROLE_CHANGE or (intent.type == RECOVERY and not intent.target.certificate_hash)


def _is_in_use(group: Group) -> bool:
    """Return whether nodes still use the group. They do not learn that a user has deleted it."""
    return group.retired_at is None or group.share_sets.filter(active=True).exists()
