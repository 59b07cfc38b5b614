"""The external ids of single outputs, which share one name space with those of all transfers of a vault."""

from collections.abc import Sequence

from django.db.models import Q

from quorate.bitcoin.models import BitcoinTransfer, OutputId
from quorate.payments import external_ids
from quorate.payments.models import BaseTransfer
from vaults.errors import ErrorCode, ServiceError, invalid
from wire.signing.bitcoin_request import BitcoinTransferRequest

# The ids must fit into the note that nodes keep for a restore (`tss.notes`), however badly they compress.
MAX_TOTAL_LENGTH = 20_000
_MAX_NAMED = 10


def match_ids(ids: Sequence[str]) -> Q:
    """Return the condition that a transfer or one of its outputs has one of the ids."""
    own = BitcoinTransfer.objects.filter(external_id__in=ids).values("pk")
    return Q(pk__in=own.union(OutputId.objects.filter(external_id__in=ids).values("transfer")))


def check_usable(ids: Sequence[str]) -> None:
    """Raise ServiceError 2006 unless a new transfer can have these ids for its outputs."""
    if sum(map(len, ids)) > MAX_TOTAL_LENGTH:
        raise invalid("outputs", f"must have external ids of at most {MAX_TOTAL_LENGTH:,} characters in all")


def store(transfer: BitcoinTransfer, ids: Sequence[str]) -> None:
    """Claim the ids. Only a transfer that a restore brings back late can find one of them taken."""
    rows = [OutputId(vault_id=transfer.vault_id, external_id=each, transfer=transfer) for each in ids if each]
    OutputId.objects.bulk_create(rows, ignore_conflicts=True)


def report_taken(terms: BitcoinTransferRequest, owners: Sequence[BaseTransfer]) -> ServiceError:
    """Return the error 2040 for a new transfer, some of whose ids belong to `owners`."""
    by_id = {id: each for each in owners for id in each.external_ids}
    taken = [each for each in terms.output_ids if each in by_id]
    if terms.external_id in by_id or not taken:
        return external_ids.pays_something_else(by_id.get(terms.external_id, owners[0]))
    named = ", ".join(
        f"“{each}” (transfer {by_id[each].pk}, which {by_id[each].fate})" for each in taken[:_MAX_NAMED]
    )
    more = f", and {len(taken) - _MAX_NAMED} more" if taken[_MAX_NAMED:] else ""
    return ServiceError(
        ErrorCode.DUPLICATE,
        f"Nothing was created, because other transfers have these external ids: {named}{more}. Leave out"
        " what was or may be paid. Submit an unpaid payment as “ID:retry-1”, and a new one with a new id.",
        f"outputs[{terms.output_ids.index(taken[0])}].external_id",
    )
