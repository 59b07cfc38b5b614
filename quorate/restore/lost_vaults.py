"""An administrator's acceptance of a vault that is newer than the backup (`tss.restore.first_keys`)."""

from datetime import UTC, datetime

from django.db import transaction
from django.utils import timezone

from quorate.payments.models import RestoreCause
from quorate.restore import state
from tss.representation import milliseconds
from tss.restore import first_keys
from vaults.actors import Actor
from vaults.errors import invalid
from vaults.models import Curve, Organisation, Project, Vault


@transaction.atomic
def accept_vault(
    *,
    actor: Actor,
    organisation: Organisation,
    root_key: str,
    name: str,
    project: Project | None = None,
    entry: str = "",
) -> Vault:
    """Restore the offered vault that has this secp256k1 root key. Raises ServiceError.

    The caller must have checked that the actor is an administrator. `entry` chooses among rival offers.
    """
    state.lock_counter()
    offers = [
        each
        for each in first_keys.list_offers(organisation)
        if each.root_keys.get(Curve.SECP256K1) == root_key.strip()
        and each.upload.completed.entry_id.startswith(entry)
    ]
    if not offers:
        raise invalid("root_key", "is not the key of a vault that a node has offered; do not accept another")
    if len(offers) > 1:
        # One key may have been imported twice, and an unproved certificate may copy another's root keys.
        raise invalid("entry", "must choose one of the offers that have this key")
    vault = first_keys.restore_vault(actor, organisation, offers[0], name, project)
    created = min(offers[0].upload.completed.intent.not_before, milliseconds(timezone.now()))
    since = datetime.fromtimestamp(created / 1000, UTC)
    # The restore that has lost the vault has dealt with access already.
    own = Vault.objects.filter(pk=vault.pk)
    state.enter(actor, RestoreCause.LOST_COMMITS, own, since, is_record_complete=True)
    return vault
