"""The archive, in which the console keeps abandoned vaults without a key out of its lists.

The APIs, the nodes and older releases know nothing of it. A vault therefore leaves the archive by a rule that
is evaluated when a page is read, so that no way to get a key can leave that key hidden.
"""

from django.db import transaction
from django.db.models import Exists, OuterRef, Q, Subquery
from django.db.models.lookups import IsNull
from django.utils import timezone

from quorate.dashboard.models import KeyPlan
from quorate.vault_setup.key_plans import cancel_plan, is_planned
from tss.models import OPEN_STATES, Ceremony, CeremonyState, TssRequest
from vaults.actors import Actor
from vaults.errors import wrong_state
from vaults.models import RootKey, Vault
from vaults.services import lock_vault

HAS_KEY = Exists(RootKey.objects.filter(vault=OuterRef("pk")))
_REQUESTS = TssRequest.objects.filter(vault=OuterRef("pk"))
# The nodes of a stalled ceremony have stored their shares, and may still complete it.
_STALLED = Ceremony.objects.filter(state=CeremonyState.STALLED)
_MAY_GET_KEY = Q(state__in=OPEN_STATES) | Q(pk__in=_STALLED.values("request"))
_REVIVING = _REQUESTS.filter(_MAY_GET_KEY | Q(created_at__gt=OuterRef("archived_at")))
_ARCHIVED = Vault.objects.filter(
    ~HAS_KEY,
    # Postgres would answer NOT EXISTS with a join that reads the requests of all vaults.
    IsNull(Subquery(_REVIVING.order_by("-created_at").values("pk")[:1]), True),
    ~Exists(KeyPlan.objects.filter(vault=OuterRef("pk"))),
    archived_at__isnull=False,
).values("pk")


def in_archive(column: str = "pk") -> Q:
    """Return the condition that the vault whose id is in `column` is archived."""
    return Q(**{f"{column}__in": _ARCHIVED})


def is_archived(vault: Vault) -> bool:
    return vault.archived_at is not None and _ARCHIVED.filter(pk=vault.pk).exists()


@transaction.atomic
def archive_vault(*, actor: Actor, vault: Vault) -> None:
    """Archive a vault and cancel its set-up. Raises ServiceError 2029 if it has a key, or may get one."""
    lock_vault(vault)
    if RootKey.objects.filter(vault=vault).exists():
        raise wrong_state("This vault has a key and can hold funds, so it cannot be archived.")
    if request := TssRequest.objects.filter(_MAY_GET_KEY, vault=vault).first():
        raise wrong_state(
            f"The request {request.pk} may still give this vault a key. Cancel or complete it first."
        )
    if is_planned(vault):
        cancel_plan(actor=actor, vault=vault)
    if Vault.objects.filter(~in_archive(), pk=vault.pk).update(archived_at=timezone.now()):
        actor.record_change("vault.archived", vault, {})


@transaction.atomic
def unarchive_vault(*, actor: Actor, vault: Vault) -> None:
    """Put a vault back into the console's lists."""
    if Vault.objects.filter(pk=vault.pk, archived_at__isnull=False).update(archived_at=None):
        actor.record_change("vault.unarchived", vault, {})
