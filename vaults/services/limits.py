"""Services for the labels of vaults and the limits of members (`vaults.limits`)."""

from collections.abc import Collection, Iterable
from copy import copy

from django.db import transaction

from vaults import limits
from vaults.actors import Actor
from vaults.errors import invalid
from vaults.models import Member, Vault, VaultLabel
from vaults.revocations import changes, kinds
from vaults.services.vaults import lock_vault


@transaction.atomic
def set_labels(*, actor: Actor, vault: Vault, labels: Iterable[str]) -> list[str]:
    """Replace the vault's labels, and return them. The caller has checked that the actor administers."""
    limits.check_unlimited(actor)
    names = limits.parse_labels(labels, "labels")
    if limits.NO_VAULT in names:
        raise invalid("labels", f"must not contain {limits.NO_VAULT}, which stands for no vault in a limit")
    lock_vault(vault)
    old = set(vault.labels.values_list("name", flat=True))
    if old != set(names):
        vault.labels.exclude(name__in=names).delete()
        VaultLabel.objects.bulk_create(VaultLabel(vault=vault, name=name) for name in set(names) - old)
        for name in old.symmetric_difference(names):
            changes.note("vault.label", f"{vault.pk}:{name}", kinds.NOTHING if name in old else kinds.GRANTED)
        detail = {"from": sorted(old), "labels": names}
        actor.record_change("vault.labels_set", vault, detail)
    return names


@transaction.atomic
def limit_member(
    *,
    actor: Actor,
    member: Member,
    vault_ids: Collection[str] | None = (),
    vault_labels: Collection[str] | None = (),
    all_vaults: bool | None = None,
) -> Member:
    """Replace the member's limit (`limits.change_limit`), which also binds their keys and tokens."""
    limits.check_unlimited(actor)
    member.refresh_from_db(from_queryset=Member.objects.select_for_update(no_key=True))
    before = copy(member)
    limits.change_limit(member, actor, member.organisation_id, vault_ids, vault_labels, all_vaults)
    if limits.describe(before) != (detail := limits.describe(member)):
        member.save(update_fields=["vault_ids", "vault_labels"])
        if limits.has_lost(before, member):
            changes.note("member.limit", member.pk, kinds.fingerprint_limit(member))
        actor.record_change("member.limited" if detail else "member.limit_lifted", member, detail)
    return member
