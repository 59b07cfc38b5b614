"""Wallet ids that contain their time of creation (UUID version 7, RFC 9562, section 5.7).

`openWallet` returns the user's oldest wallet, so the order must outlast a restore that loses the rows.
"""

from datetime import UTC, datetime
from uuid import UUID


def earliest_time(known: datetime, wallet_id: UUID, *milliseconds: int) -> datetime:
    """Return the earliest of a time, the time in a wallet's id, and further Unix times in milliseconds."""
    in_id = [wallet_id.int >> 80] if wallet_id.version == 7 else []
    earlier = [each / 1000 for each in (*in_id, *milliseconds) if each / 1000 < known.timestamp()]
    return datetime.fromtimestamp(min(earlier), UTC) if earlier else known
