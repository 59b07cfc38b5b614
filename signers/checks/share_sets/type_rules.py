"""The rules for what each request type may change (R11, R16, R26)."""

from mpc.certificate import Certificate
from signers.errors import RefusalError
from signers.store.tables.anchors import holders_of
from wire.holders.manifest import Manifest
from wire.intents.intent import (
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
from wire.policy.required_approvals import is_capped
from wire.policy.vault_policy import VaultPolicy
from wire.trust_anchor import TrustAnchor

_WHOLE_ROSTER_VOTES = (REFRESH, ROLE_CHANGE, POLICY_CHANGE, EXPORT, ERASE)


def check_first_share_set(intent: Intent, manifest: Manifest) -> None:
    """Check a KeyGen or an Import, which creates the first share set of a key.

    Raises RefusalError: wrong_role, wrong_epoch, wrong_target_set, bad_retires, bad_importer,
    service_has_key.
    """
    if intent.target.role != "main":
        raise RefusalError(
            "wrong_role",
            f"the target of this {intent.type} request must be a Main group, not a {intent.target.role}"
            " group",
        )
    _check_new_group(intent)
    _check_retires(intent, ())
    if intent.importer is None:
        return
    if intent.importer.node_id not in manifest.node_ids:
        raise RefusalError("bad_importer", "the node that imports the key must be a holder in the new group")
    if manifest.card_of(intent.importer.node_id).kind == "service":
        raise RefusalError(
            "service_has_key",
            "a service signer cannot import a key, because the importer knows the whole private key",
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


def check_eligible(intent: Intent, source: Manifest, policy: VaultPolicy) -> None:
    """Check that the intent's eligible voters and dealers are source holders, and that there are enough
    (R21).

    Raises RefusalError bad_eligible.
    """
    outsiders = [node_id for node_id in intent.eligible if node_id not in source.node_ids]
    if outsiders:
        raise RefusalError(
            "bad_eligible",
            f"node {outsiders[0]} is listed as eligible, but is not a holder in the source group",
        )
    people = {card.node_id for card in source.holders if card.kind != "service"}
    # The people must be able to lower a number that a silent service signer would otherwise have to meet.
    voters = people if intent.history and intent.type == POLICY_CHANGE else set(source.node_ids)
    if intent.type in _WHOLE_ROSTER_VOTES and not voters <= set(intent.eligible):
        raise RefusalError(
            "bad_eligible",
            f"every holder in the source group must be eligible to vote on {intent.type} requests",
        )
    needed = policy.required_approvals
    if intent.type == REFRESH or is_capped(intent.type, source.role, is_proved=intent.history is not None):
        needed = 0 if people <= set(intent.eligible) else needed
    if len(intent.eligible) < max(source.threshold, needed):
        raise RefusalError(
            "bad_eligible", f"the request has too few eligible holders ({len(intent.eligible)})"
        )


def _check_key_gen_from_key_group(intent: Intent, source: GroupReference, anchor: TrustAnchor) -> None:
    """Check that the Main group deals shares to a new Signing or Recovery group."""
    if source.group_id != anchor.main_group_id:
        raise RefusalError("source_not_main", "only the Main group can create shares for another group")
    if intent.target.role not in ("signing", "recovery"):
        raise RefusalError(
            "wrong_role",
            "the Main group can create shares only for a Signing or Recovery group, not for another Main"
            " group",
        )
    _check_other_group(intent, source)
    _check_new_group(intent)
    _check_retires(intent, ())


def _check_recovery(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor, manifest: Manifest
) -> None:
    """Check that a Recovery group either replaces nodes of the Main group or creates a new Main group."""
    if source.role != "recovery" or source.group_id == anchor.main_group_id:
        raise RefusalError("source_not_recovery", "the source of a Recovery request must be a Recovery group")
    if intent.target.role != "main":
        raise RefusalError(
            "wrong_role",
            f"the target of a Recovery request must be a Main group, not a {intent.target.role} group",
        )
    _check_other_group(intent, source)
    if intent.target.group_id == anchor.main_group_id:
        current = _check_next_epoch(intent, held)
        before, after = list(holders_of(current)), list(manifest.node_ids)
        new_by_old = _check_replacements(intent, before, after)
        # A Recovery puts new nodes at the positions of replaced ones and changes nothing else.
        if [new_by_old.get(node_id, node_id) for node_id in before] != after:
            raise RefusalError(
                "members_changed",
                "a Recovery request can only replace nodes; it cannot add, remove or reorder holders",
            )
        if not intent.replaces:
            raise RefusalError(
                "nothing_replaced",
                "a Recovery request for the existing Main group must replace at least one node",
            )
        _check_same_threshold(intent, current)
        _check_retires(intent, (_as_retired_set(intent.target.group_id, current),))
    else:
        _check_new_group(intent)
        if intent.replaces:
            raise RefusalError("bad_replacement", "a new group has no nodes to replace")
        # R26: this Recovery replaces the lost Main group, so it retires exactly that group.
        if [retired.group_id for retired in intent.retires] != [anchor.main_group_id]:
            raise RefusalError(
                "bad_retires",
                "a Recovery request for a new group must retire the old Main group and no other group",
            )


def _check_in_place(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor, manifest: Manifest
) -> None:
    """Check a Refresh or a Reshare, in which a group replaces its own share set by one of the next epoch."""
    if intent.target.group_id != source.group_id:
        raise RefusalError(
            "not_in_place", f"the source and the target of a {intent.type} request must be the same group"
        )
    if intent.target.certificate_hash != source.certificate_hash:
        raise RefusalError(
            "wrong_target_set", f"a {intent.type} request must start from the group's current share set"
        )
    if intent.target.role not in _possible_roles(source, anchor):
        raise RefusalError("wrong_role", f"a {intent.type} request cannot change the role of a group")
    current = _check_next_epoch(intent, held)
    before, after = list(holders_of(current)), list(manifest.node_ids)
    if intent.type == REFRESH:
        if before != after:
            raise RefusalError(
                "members_changed", "a Refresh request cannot change the holders: use a Reshare request"
            )
        _check_same_threshold(intent, current)
    else:
        _check_replacements(intent, before, after)
    _check_retires(intent, (_as_retired_set(intent.target.group_id, current),))


def _check_export(intent: Intent, source: GroupReference, anchor: TrustAnchor) -> None:
    """Check that the Main group approves the Export, and is both its source and its target."""
    if source.group_id != anchor.main_group_id:
        raise RefusalError("source_not_main", "only the Main group can export the private keys")
    if intent.target != source:
        raise RefusalError(
            "wrong_target_set",
            "the source and the target of an Export request must be the same share set of the Main group",
        )


def _check_erase(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor
) -> None:
    """Check that the Main group approves the Erase, and that it retires another group's certified set."""
    if source.group_id != anchor.main_group_id:
        raise RefusalError("source_not_main", "only the Main group can approve an Erase request")
    if intent.target.group_id == anchor.main_group_id:
        raise RefusalError("erases_main", "the Main group cannot be erased: promote another group first")
    if held is None:
        raise RefusalError("wrong_target_set", "an Erase request must name the group's current share set")
    _check_certified_target(intent, held, "erased")
    _check_retires(intent, (_as_retired_set(intent.target.group_id, held),))


def _check_sign(intent: Intent, source: GroupReference) -> None:
    """Check that source and target are the same share set (R27), and that it is not a Recovery group's."""
    if intent.target != source:
        raise RefusalError(
            "wrong_target_set",
            "the source and the target of a Sign request must be the same group and share set",
        )
    if source.role == "recovery":
        raise RefusalError("wrong_role", "a Recovery group cannot sign")


def _check_governance_change(
    intent: Intent, source: GroupReference, held: Certificate | None, anchor: TrustAnchor
) -> None:
    """Check a PolicyChange or a RoleChange: the right group must decide, and a promoted group must hold
    shares.
    """
    if intent.rule_type == RECOVERY and held is not None:
        # Whoever proves t shares has the key, so a Recovery group may switch in place of a lost Main group.
        _check_other_group(intent, source)
        _check_certified_target(intent, held, "kept as Main")
        if intent.target.role == "recovery":
            raise RefusalError("wrong_role", "a Recovery group cannot be the Main group")
        return
    if intent.type == POLICY_CHANGE:
        if source.group_id != anchor.main_group_id:
            raise RefusalError("source_not_main", "only the Main group can change the vault policy")
        if intent.target != source:
            raise RefusalError(
                "wrong_target_set",
                "the source and the target of a PolicyChange request must be the same share set of the Main"
                " group",
            )
        return
    if source.group_id != anchor.main_group_id and source.role != "recovery":
        raise RefusalError(
            "source_not_main", "only the Main group or a Recovery group can approve a RoleChange request"
        )
    _check_other_group(intent, source)
    if intent.target.group_id == anchor.main_group_id:
        raise RefusalError("wrong_role", "the target group is already the Main group")
    if held is None:
        raise RefusalError("wrong_target_set", "a group without shares cannot become the Main group")
    _check_certified_target(intent, held, "promoted")


def _check_certified_target(intent: Intent, held: Certificate, action: str) -> None:
    """Check that the intent's target matches its certificate `held`.

    `action`, such as "erased", is used in the error message.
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
        raise RefusalError("target_mismatch", f"the group to be {action} does not match its certificate")


def _possible_roles(source: GroupReference, anchor: TrustAnchor) -> set[str]:
    """Return the roles that the source group can have now.

    A RoleChange creates no new share set, so a set's certificate may show an earlier role of its group.
    """
    if source.group_id == anchor.main_group_id:
        return {source.role, "main"}
    return {"signing", "main"} if source.role == "main" else {source.role}


def _check_other_group(intent: Intent, source: GroupReference) -> None:
    if intent.target.group_id == source.group_id:
        raise RefusalError(
            "same_group", f"the source and the target of a {intent.type} request must be different groups"
        )


def _check_new_group(intent: Intent) -> None:
    """Check that the target is a group without shares, whose first set will have epoch 1."""
    if intent.target.certificate_hash:
        raise RefusalError(
            "wrong_target_set",
            "the request names an existing share set, but its target must be a new group without shares",
        )
    if intent.target.epoch != 1:
        raise RefusalError("wrong_epoch", "the first share set of a group must have epoch 1")


def _check_next_epoch(intent: Intent, held: Certificate | None) -> Certificate:
    """Check that the target's epoch directly follows the epoch of `held`, and return `held`."""
    if held is None:
        raise RefusalError(
            "wrong_target_set", "the request does not name the target group's current share set"
        )
    if intent.target.epoch != held.statement.context.epoch + 1:
        raise RefusalError(
            "wrong_epoch",
            f"the group's current epoch is {held.statement.context.epoch}, so the next epoch must be"
            f" {held.statement.context.epoch + 1}, not {intent.target.epoch}",
        )
    return held


def _check_same_threshold(intent: Intent, current: Certificate) -> None:
    # Only a Reshare may change the threshold.
    if intent.target.threshold != current.statement.context.threshold:
        raise RefusalError(
            "threshold_changed",
            f"a {intent.type} request must keep the threshold of {current.statement.context.threshold}: use"
            " a Reshare request to change it",
        )


def _check_replacements(intent: Intent, before: list[str], after: list[str]) -> dict[str, str]:
    """Validate the intent's node replacements, and return a mapping from old to new node id.

    Each old node must be a holder that leaves, and each new node must be a holder that joins. `before` and
    `after` are the node ids of the group.
    """
    new_by_old = {replacement.old: replacement.new for replacement in intent.replaces}
    if len(new_by_old) != len(intent.replaces) or len(set(new_by_old.values())) != len(new_by_old):
        raise RefusalError("bad_replacement", "the same node is listed twice in the request's replacements")
    for old, new in new_by_old.items():
        if old not in before:
            raise RefusalError(
                "bad_replacement", f"node {old} cannot be replaced, because it holds no share of the group"
            )
        if old in after:
            raise RefusalError(
                "replaced_node_stays", f"node {old} is being replaced, but is still in the new roster"
            )
        if new not in after or new in before:
            raise RefusalError(
                "bad_replacement",
                f"the replacement node {new} must be in the new roster, and must not already be a holder in"
                " the group",
            )
    return new_by_old


def _as_retired_set(group_id: str, certificate: Certificate) -> RetiredSets:
    return RetiredSets(group_id, certificate.statement.context.epoch, certificate.hash())


def _check_retires(intent: Intent, expected: tuple[RetiredSets, ...]) -> None:
    """Check that the intent retires exactly the `expected` share sets."""
    # R26: nodes erase the shares in this list, so it must name exactly what the request replaces.
    if intent.retires != expected:
        raise RefusalError(
            "bad_retires", f"this {intent.type} request does not list the correct share sets to retire"
        )
