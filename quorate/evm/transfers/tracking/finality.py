"""The rule that says which blocks of a chain are final.

A number in `ETHEREUM_CONFIRMATIONS` comes first, and then the providers' tag `finalized`. The defaults below
apply only if no provider of the chain has ever supported that tag. If one provider's final block is older
than `TRANSFER_FINAL_S`, the next provider's final block is used, provided that both providers have that
block.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db.models import F, Q

from foundation.app_settings import app_settings
from quorate.evm.provider import Block, RpcProvider
from quorate.payments.models import ChainFinality

# Both limits apply if neither the settings nor the provider say which blocks are final. Ethereum needs 64
# blocks. The age is for rollups, which produce that many blocks within seconds.
DEFAULT_CONFIRMATIONS, DEFAULT_FINALITY_AGE = 64, timedelta(minutes=30)
# The providers must refuse the tag `finalized` this often, so that one bad moment does not count.
MIN_REFUSALS = 3


@dataclass(frozen=True)
class Finality:
    """The final blocks are those up to `number` that are not newer than `time`, if there is a time.

    `hash` is that of block `number`, if the provider has named it.
    """

    number: int
    hash: str = ""
    time: datetime | None = None


_NO_BLOCK = Finality(-1)


def in_final_block(provider: RpcProvider, head: Block) -> Q:
    """Return the condition for the transfers whose block is final. Raises `ProviderUnavailable`."""
    final = read_finality(provider, head)
    return Q(block_number__lte=final.number) & (Q(mined_at__lte=final.time) if final.time else Q())


def read_finality(provider: RpcProvider, head: Block) -> Finality:
    """Return which blocks are final. Raises `ProviderUnavailable`."""
    depth = app_settings.ETHEREUM_CONFIRMATIONS.get(provider.chain_id)
    if depth is not None:
        return Finality(head.number + 1 - depth)
    known, _ = ChainFinality.objects.get_or_create(chain_id=provider.chain_id)
    row = ChainFinality.objects.filter(pk=known.pk)
    if finalized := provider.finalized_block(head):
        if not known.has_finalized_block:
            row.update(has_finalized_block=True)
        return Finality(finalized.number, finalized.hash)
    # A chain that had final blocks may have stopped finalising, and then deep reorgs are most likely.
    if known.has_finalized_block:
        return _NO_BLOCK
    if known.refusals < MIN_REFUSALS:
        row.update(refusals=F("refusals") + 1)
    if known.refusals + 1 < MIN_REFUSALS:
        return _NO_BLOCK
    return Finality(head.number + 1 - DEFAULT_CONFIRMATIONS, time=head.time - DEFAULT_FINALITY_AGE)
