"""Builders for governance changes: RoleChange and PolicyChange (R12, R16).

These requests run no ceremony. Nodes learn of an approved change from the documents of later requests.
"""

from tss import freezes
from tss.builders.draft import Draft
from tss.builders.node_versions import check_all_know_erase
from tss.builders.params import Wish
from tss.builders.quorum_safety import check_can_decide
from tss.builders.rosters import seats_of
from tss.builders.source_holders import electors, expected_keys, held_by
from vaults import policies
from vaults.errors import invalid, missing, wrong_state
from vaults.models import Group, GroupType
from wire.intent import CONVERTED, ERASE, RETIRED


def role_change(wish: Wish) -> Draft:
    """Draft the promotion of a Signing group to Main group (R16).

    A threshold of the old Main group and a threshold of the promoted group must approve. If the old Main
    group is lost, the caller names a Recovery group to approve instead.
    """
    if wish.original_main not in (RETIRED, CONVERTED):
        raise invalid("original_main", f"must be {RETIRED} or {CONVERTED}")
    group = wish.target()
    if group.type != GroupType.SIGNING:
        raise invalid(wish.names.target, "only a SigningGroup can become the MainGroup")
    held = held_by(group, wish.names.target)
    check_can_decide(held.manifest, wish)
    deciding = wish.source() if wish.source_group_id else _main(wish)
    if deciding.type not in (GroupType.MAIN, GroupType.RECOVERY):
        raise invalid(wish.names.source, "the MainGroup decides, or a RecoveryGroup where it is lost")
    source = electors(held_by(deciding, wish.names.source), wish)
    return Draft(
        target=group,
        manifest=held.manifest,
        seats=seats_of(group),
        held=held,
        source=source,
        expected=expected_keys(held),
        original_main=wish.original_main,
    )


def policy_change(wish: Wish) -> Draft:
    """Draft a change of the vault's policy, which the Main group approves under the current policy (R12)."""
    if wish.policy is None:
        raise missing("policy")
    unknown = sorted(set(wish.policy) - set(policies.RULES))
    if unknown:
        raise invalid(f"policy.{unknown[0]}", f"is none of {', '.join(policies.RULES)}")
    main = _main(wish)
    if wish.target_group_id and wish.target().pk != main.pk:
        raise invalid(wish.names.target, "the MainGroup decides on the vault's policy")
    held = held_by(main, wish.names.target)
    policy = policies.amended(wish.vault_policy, wish.policy, predecessor=wish.vault_policy.hash())
    unchanged = policies.amended(wish.vault_policy, {}, predecessor=wish.vault_policy.hash())
    if policy == unchanged and freezes.standing(wish.vault.pk) is None:
        raise invalid("policy", "changes nothing")
    if ERASE in policy.creators and ERASE not in wish.vault_policy.creators:
        check_all_know_erase(wish.vault)
    for name in ("required_approvals", "export_approvals"):
        if getattr(policy, name) <= held.manifest.participants:
            continue
        raise invalid(
            f"policy.{name}",
            f"the MainGroup has {held.manifest.participants} holders: nothing could be approved any more",
        )
    return Draft(
        target=main,
        manifest=held.manifest,
        seats={},
        held=held,
        source=electors(held, wish),
        expected=expected_keys(held),
        new_policy=policy.encode().decode(),
        new_policy_hash=policy.hash(),
    )


def _main(params: Wish) -> Group:
    main = params.active_main()
    if main is None:
        raise wrong_state("the vault has no active MainGroup")
    return main
