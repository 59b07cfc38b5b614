"""The replacements of transfers that were requested without the payment pipeline."""

from contextlib import suppress

from django.db import IntegrityError, transaction
from django.db.models import Exists, OuterRef

from quorate.evm.provider import has_provider
from quorate.evm.transfers import queue, services
from quorate.payments.models import Account, Attempt
from tss.documents import parse_intent
from tss.models import TssRequest
from wire.signing.conflict_keys import evm_payments


def adopt_replacements(account: Account) -> None:
    """Add attempts for the replacements that were made with `tss.services.replace_request`."""
    unmined = queue.open_transfers(account).filter(outcome="")
    known = Attempt.objects.filter(transfer__in=unmined)
    replacements = TssRequest.objects.filter(replaces__in=known.values("request"))
    # A sweep's request has the transactions of many accounts, each of which adopts its own.
    adopted = Attempt.objects.filter(request=OuterRef("pk"), transfer__account=account)
    for request in replacements.exclude(Exists(adopted)):
        replaced = {each.transfer.nonce: each.transfer for each in known.filter(request=request.replaces_id)}
        # Another worker may adopt the request at the same time.
        with suppress(IntegrityError), transaction.atomic():
            for position, payment in enumerate(evm_payments(parse_intent(request.intent))):
                transfer = replaced.get(payment.transaction.nonce)
                if transfer and payment.item.path == tuple(account.path):
                    withheld = not has_provider(account.chain_id)
                    services.add_attempt(transfer, request, payment.transaction, position, withheld=withheld)
