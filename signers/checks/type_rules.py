"""The rules for what each request type may change (R11, R16, R26; tests 37, 44, 46)."""

from mpc.certificate import Certificate
from signers.errors import RefusalError
from signers.store.anchors import holders_of
from wire.intent import (
    ERASE,
    EXPORT,
    KEY_GEN_FROM_KEY_GROUP,
    POLICY_CHANGE,
    RECOVERY,
    REFRESH,
    RESHARE,
    ROLE_CHANGE,
    SIGN,
    GroupReference,
    Intent,
    RetiredSets,
)
from wire.manifest import Manifest
from wire.trust_anchor import TrustAnchor

_WHOLE_ROSTER_VOTES = (REFRESH, ROLE_CHANGE, POLICY_CHANGE, EXPORT, ERASE)


def check_first_share_set(intent: Intent, manifest: Manifest) -> None:
    """Check a KeyGen or an Import, which creates the first share set of a key.

    Raises RefusalError: wrong_role, wrong_epoch, wrong_target_set, bad_retires, bad_importer,
    service_has_key.
    """
    if intent.target.role != "main":
        raise RefusalError(
            "wrong_role", f"a {intent.type} makes a main group, not a {intent.target.role} group"
        )
    _check_new_group(intent)
    _check_retires(intent, ())
    if intent.importer is None:
        return
    if intent.importer.node_id not in manifest.node_ids:
        raise RefusalError("bad_importer", "who brings the key holds no share of it afterwards")
    if manifest.card_of(intent.importer.node_id).kind == "service":
        raise RefusalError(
            "service_has_key", "who brings the key keeps it, and is a node of the service (R1)"
        )


def check_type_rules(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor, manifest: Manifest
) -> None:
    """Check that the request's type allows this source and this target. It covers all types that have a
    source.

    `source` is the intent's source and `manifest` is the target's roster. `held` is the verified certificate
    of the share set that the target group holds now, or None if the group has no shares. Raises RefusalError.
    """
    if intent.type == KEY_GEN_FROM_KEY_GROUP:
        _check_key_gen_from_key_group(intent, source, anchor)
    elif intent.type == RECOVERY:
        _check_recovery(intent, source, held, anchor, manifest)
    elif intent.type in (REFRESH, RESHARE):
        _check_in_place(intent, source, held, anchor, manifest)
    elif intent.type == EXPORT:
        _check_export(intent, source, anchor)
    elif intent.type == ERASE:
        _check_erase(intent, source, held, anchor)
    elif intent.type == SIGN:
        _check_sign(intent, source)
    else:
        _check_governance_change(intent, source, held, anchor)


def check_eligible(intent: Intent, source: Manifest, needed: int) -> None:
    """Check that the intent's eligible voters and dealers are source holders, and that there are enough
    (R21).

    `needed` is the number of approvals that the vault policy requires. Raises RefusalError bad_eligible.
    """
    outsiders = [node_id for node_id in intent.eligible if node_id not in source.node_ids]
    if outsiders:
        raise RefusalError("bad_eligible", f"{outsiders[0]} is no holder of the source group")
    if intent.type in _WHOLE_ROSTER_VOTES and set(intent.eligible) != set(source.node_ids):
        raise RefusalError("bad_eligible", f"every holder of the source group has a vote in a {intent.type}")
    # A Refresh needs every holder's vote. The other types need `needed` eligible holders
    # (wire.required_approvals).
    if len(intent.eligible) < max(source.threshold, 0 if intent.type == REFRESH else needed):
        raise RefusalError("bad_eligible", f"{len(intent.eligible)} eligible holders are too few")


def _check_key_gen_from_key_group(intent: Intent, source: GroupReference, anchor: TrustAnchor) -> None:
    """Check that the Main group deals shares to a new Signing or Recovery group."""
    if source.group_id != anchor.main_group_id:
        raise RefusalError("source_not_main", "only the Main group gives other groups their shares (R16)")
    if intent.target.role not in ("signing", "recovery"):
        raise RefusalError(
            "wrong_role", "a Main group makes signing and recovery groups, not another Main group"
        )
    _check_other_group(intent, source)
    _check_new_group(intent)
    _check_retires(intent, ())


def _check_recovery(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor, manifest: Manifest
) -> None:
    """Check that a Recovery group either replaces nodes of the Main group or creates a new Main group."""
    if source.role != "recovery" or source.group_id == anchor.main_group_id:
        raise RefusalError("source_not_recovery", "a Recovery starts from a recovery group")
    if intent.target.role != "main":
        raise RefusalError("wrong_role", f"a Recovery makes a main group, not a {intent.target.role} group")
    _check_other_group(intent, source)
    if intent.target.group_id == anchor.main_group_id:
        current = _check_next_epoch(intent, held)
        before, after = list(holders_of(current)), list(manifest.node_ids)
        new_by_old = _check_replacements(intent, before, after)
        # Tests 44 and 46: a Recovery puts new nodes at the positions of replaced ones and changes nothing
        # else.
        if [new_by_old.get(node_id, node_id) for node_id in before] != after:
            raise RefusalError("members_changed", "a Recovery only puts new nodes in the place of old ones")
        if not intent.replaces:
            raise RefusalError("nothing_replaced", "a Recovery of the Main group replaces one of its nodes")
        _check_same_threshold(intent, current)
        _check_retires(intent, (_as_retired_set(intent.target.group_id, current),))
    else:
        _check_new_group(intent)
        if intent.replaces:
            raise RefusalError("bad_replacement", "a new group has no nodes to replace")
        # R26: this Recovery replaces the lost Main group, so it retires exactly that group.
        if [retired.group_id for retired in intent.retires] != [anchor.main_group_id]:
            raise RefusalError(
                "bad_retires", "a Recovery into another group retires the Main group, nothing else"
            )


def _check_in_place(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor, manifest: Manifest
) -> None:
    """Check a Refresh or a Reshare, in which a group replaces its own share set by one of the next epoch."""
    if intent.target.group_id != source.group_id:
        raise RefusalError("not_in_place", f"a {intent.type} changes the group that deals, no other")
    if intent.target.certificate_hash != source.certificate_hash:
        raise RefusalError("wrong_target_set", f"a {intent.type} starts from the set that the group holds")
    if intent.target.role not in _possible_roles(source, anchor):
        raise RefusalError("wrong_role", f"a {intent.type} does not change the role of a group (R16)")
    current = _check_next_epoch(intent, held)
    before, after = list(holders_of(current)), list(manifest.node_ids)
    if intent.type == REFRESH:
        if before != after:
            raise RefusalError("members_changed", "a Refresh keeps its members: ask for a change of members")
        _check_same_threshold(intent, current)
    else:
        _check_replacements(intent, before, after)
    _check_retires(intent, (_as_retired_set(intent.target.group_id, current),))


def _check_export(intent: Intent, source: GroupReference, anchor: TrustAnchor) -> None:
    """Check that the Main group approves the Export, and is both its source and its target."""
    if source.group_id != anchor.main_group_id:
        raise RefusalError("source_not_main", "the Main group alone lets the private keys go")
    if intent.target != source:
        raise RefusalError("wrong_target_set", "an Export names the Main group and its set twice (R27)")


def _check_erase(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor
) -> None:
    """Check that the Main group approves the Erase, and that it retires another group's certified set."""
    if source.group_id != anchor.main_group_id:
        raise RefusalError("source_not_main", "only the Main group approves an Erase (R16)")
    if intent.target.group_id == anchor.main_group_id:
        raise RefusalError("erases_main", "the Main group cannot be erased: promote another group first")
    if held is None:
        raise RefusalError("wrong_target_set", "an Erase names the share set that the group holds")
    _check_certified_target(intent, held, "erased")
    _check_retires(intent, (_as_retired_set(intent.target.group_id, held),))


def _check_sign(intent: Intent, source: GroupReference) -> None:
    """Check that source and target are the same share set, and that it is not a Recovery group's."""
    if intent.target != source:
        raise RefusalError("wrong_target_set", "a Sign names the group that signs and its set twice (R27)")
    if source.role == "recovery":
        raise RefusalError("wrong_role", "a recovery group signs nothing")


def _check_governance_change(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor
) -> None:
    """Check a PolicyChange or a RoleChange: the right group must decide, and a promoted group must hold
    shares.
    """
    if intent.type == POLICY_CHANGE:
        if source.group_id != anchor.main_group_id:
            raise RefusalError("source_not_main", "the Main group decides about the policy (R12)")
        if intent.target != source:
            raise RefusalError("wrong_target_set", "a PolicyChange names the Main group and its set twice")
        return
    if source.group_id != anchor.main_group_id and source.role != "recovery":
        raise RefusalError(
            "source_not_main", "the Main group, or a Recovery group, decides who is Main (R16)"
        )
    _check_other_group(intent, source)
    if intent.target.group_id == anchor.main_group_id:
        raise RefusalError("wrong_role", "the group is the Main group already")
    if held is None:
        raise RefusalError("wrong_target_set", "a group without shares cannot become Main")
    _check_certified_target(intent, held, "promoted")


def _check_certified_target(intent: Intent, held: Certificate, action: str) -> None:
    """Check that the intent's target matches its certificate `held`.

    `action` is "erased" or "promoted", and is used in the error message.
    """
    context, target = held.statement.context, intent.target
    certified = (context.role, context.epoch, context.manifest_hash, context.threshold, context.receivers)
    if certified != (
        target.role,
        target.epoch,
        target.manifest_hash,
        target.threshold,
        target.participants,
    ):
        raise RefusalError(
            "target_mismatch", f"the {action} group is not the one that its certificate describes"
        )


def _possible_roles(source: GroupReference, anchor: TrustAnchor) -> set[str]:
    """Return the roles that the source group can have now.

    A RoleChange creates no new share set, so a set's certificate may show an earlier role of its group.
    """
    if source.group_id == anchor.main_group_id:
        return {source.role, "main"}
    return {"signing", "main"} if source.role == "main" else {source.role}


def _check_other_group(intent: Intent, source: GroupReference) -> None:
    if intent.target.group_id == source.group_id:
        raise RefusalError("same_group", f"source and target of a {intent.type} are different groups")


def _check_new_group(intent: Intent) -> None:
    """Check that the target is a group without shares, whose first set will have epoch 1."""
    if intent.target.certificate_hash:
        raise RefusalError("wrong_target_set", "a new group holds no set yet")
    if intent.target.epoch != 1:
        raise RefusalError("wrong_epoch", "the first share set of a group has epoch 1")


def _check_next_epoch(intent: Intent, held: Certificate | None) -> Certificate:
    """Check that the target's epoch directly follows the epoch of `held`, and return `held`."""
    if held is None:
        raise RefusalError("wrong_target_set", "the set that the group holds now is not named")
    if intent.target.epoch != held.statement.context.epoch + 1:
        raise RefusalError(
            "wrong_epoch",
            f"the group holds epoch {held.statement.context.epoch}, so the next is"
            f" {held.statement.context.epoch + 1} and not {intent.target.epoch}",
        )
    return held


def _check_same_threshold(intent: Intent, current: Certificate) -> None:
    # Test 37: only a Reshare may change the threshold.
    if intent.target.threshold != current.statement.context.threshold:
        raise RefusalError(
            "threshold_changed",
            f"a {intent.type} keeps the threshold {current.statement.context.threshold}:"
            " ask for a change of members or threshold",
        )


def _check_replacements(intent: Intent, before: list[str], after: list[str]) -> dict[str, str]:
    """Validate the intent's node replacements, and return a mapping from old to new node id.

    Each old node must be a holder that leaves, and each new node must be a holder that joins. `before` and
    `after` are the node ids of the group.
    """
    new_by_old = {replacement.old: replacement.new for replacement in intent.replaces}
    if len(new_by_old) != len(intent.replaces) or len(set(new_by_old.values())) != len(new_by_old):
        raise RefusalError("bad_replacement", "a node is replaced, or takes a place, twice")
    for old, new in new_by_old.items():
        if old not in before:
            raise RefusalError("bad_replacement", f"{old} is replaced but holds no share of the group")
        if old in after:
            raise RefusalError("replaced_node_stays", f"{old} is replaced and still in the new manifest (R6)")
        if new not in after or new in before:
            raise RefusalError("bad_replacement", f"{new} takes no new place in the group")
    return new_by_old


def _as_retired_set(group_id: str, certificate: Certificate) -> RetiredSets:
    return RetiredSets(group_id, certificate.statement.context.epoch, certificate.hash())


def _check_retires(intent: Intent, expected: tuple[RetiredSets, ...]) -> None:
    """Check that the intent retires exactly the `expected` share sets."""
    # R26: nodes erase the shares in this list, so it must name exactly what the request replaces.
    if intent.retires != expected:
        raise RefusalError("bad_retires", f"a {intent.type} cannot retire these share sets")
