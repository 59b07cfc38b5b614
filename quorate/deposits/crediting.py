"""The decision whether a deposit is a customer's money, which both APIs show as `creditable`."""

from collections.abc import Sequence

from django.db import models

from quorate.deposits.models import Deposit
from quorate.payments.models import Attempt, Transfer
from tss.models import RequestType, State, TssRequest
from wire.signing.own_addresses import FIRST_CUSTOMER_INDEX


class NotCreditable(models.TextChoices):
    """The reason why nobody is credited for a deposit, whatever its state."""

    GAS = "gas", "This is gas from the vault itself."
    OWN_ADDRESS = "own_address", "The receiving address is for the vault's own use."
    UNKNOWN_TRANSFER = "unknown_transfer", "The vault paid this, and no transfer shows whether it is gas."


def explain_not_creditable(
    deposits: Sequence[Deposit], transfers: Sequence[Transfer | None]
) -> list[NotCreditable | None]:
    """Return the reason for each deposit, or None if it is creditable. `transfers` made the deposits."""
    # The customers of an imported key may have any of its addresses, including the first ones.
    owners = {each.organisation_id for each in deposits if each.address.index < FIRST_CUSTOMER_INDEX}
    imports = TssRequest.objects.filter(organisation__in=owners, type=RequestType.IMPORT)
    imported = {vault for vault, state in imports.values_list("vault", "state") if state == State.SUCCEEDED}

    # A request without a note is from a release in which no transfer could state that it is gas.
    coins = [each.pk for each in transfers if each and not (each.token or each.sweep_id)]
    unmarked = set(
        Attempt.objects.filter(transfer__in=coins, request__note_details="").values_list(
            "transfer", flat=True
        )
    )

    def explain(deposit: Deposit, transfer: Transfer | None) -> NotCreditable | None:
        if transfer and transfer.gas_for is not None:
            return NotCreditable.GAS
        is_reserved = deposit.address.index < FIRST_CUSTOMER_INDEX and deposit.vault_id not in imported
        if is_reserved or (transfer and transfer.sweep_id):
            return NotCreditable.OWN_ADDRESS
        is_unknown = transfer.pk in unmarked if transfer else deposit.internal
        return NotCreditable.UNKNOWN_TRANSFER if is_unknown else None

    return list(map(explain, deposits, transfers, strict=True))
