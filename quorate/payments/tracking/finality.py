"""The rule that says which blocks of a chain are final."""

from datetime import timedelta

from django.conf import settings
from django.db.models import F, Q

from quorate.payments.models import ChainFinality
from quorate.payments.provider import Block, RpcProvider

# Both limits apply if neither the settings nor the provider say which blocks are final. Ethereum needs 64
# blocks. The age is for rollups, which produce that many blocks within seconds.
DEFAULT_CONFIRMATIONS, DEFAULT_FINALITY_AGE = 64, timedelta(minutes=30)
# The providers must refuse the tag `finalized` this often, so that one bad moment does not count.
MIN_REFUSALS = 3
_NO_TRANSFER = Q(pk__in=[])


def in_final_block(provider: RpcProvider, head: Block) -> Q:
    """Return the condition for the transfers whose block is final. Raises `ProviderUnavailable`."""
    depth = settings.QUORATE["ETHEREUM_CONFIRMATIONS"].get(provider.chain_id)
    if depth is not None:
        return Q(block_number__lte=head.number + 1 - depth)
    known, _ = ChainFinality.objects.get_or_create(chain_id=provider.chain_id)
    row = ChainFinality.objects.filter(pk=known.pk)
    if finalized := provider.finalized_block(head):
        if not known.has_finalized_block:
            row.update(has_finalized_block=True)
        return Q(block_number__lte=finalized.number)
    # A chain that had final blocks may have stopped finalising, and then deep reorgs are most likely.
    if known.has_finalized_block:
        return _NO_TRANSFER
    if known.refusals < MIN_REFUSALS:
        row.update(refusals=F("refusals") + 1)
    if known.refusals + 1 < MIN_REFUSALS:
        return _NO_TRANSFER
    return Q(
        block_number__lte=head.number + 1 - DEFAULT_CONFIRMATIONS,
        mined_at__lte=head.time - DEFAULT_FINALITY_AGE,
    )
