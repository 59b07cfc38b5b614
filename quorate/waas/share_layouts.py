"""Share layouts: a wallet's threshold, and how its shares are split between client and server."""

from typing import NamedTuple

from mpc.session import MAX_PARTICIPANTS
from quorate.waas.errors import WalletError
from quorate.waas.models import ShareSet


class ShareLayout(NamedTuple):
    """The number of shares that are needed (`threshold`), and that `client` and `server` each hold."""

    threshold: int
    client: int
    server: int

    @property
    def size(self) -> int:
        return self.client + self.server


NAMED_LAYOUTS = {
    "TWO_OF_TWO": ShareLayout(2, 1, 1),
    "TWO_OF_THREE": ShareLayout(2, 2, 1),
    "THREE_OF_FIVE": ShareLayout(3, 3, 2),
}
DEFAULT_LAYOUT = "TWO_OF_TWO"


def layout_of(share_set: ShareSet) -> ShareLayout:
    return ShareLayout(share_set.threshold, share_set.client_shares, share_set.server_shares)


def layout_name(layout: ShareLayout) -> str | None:
    """Return Dynamic's name for a layout, or None if it has none."""
    return next((name for name, named_layout in NAMED_LAYOUTS.items() if named_layout == layout), None)


def validate_layout(layout: ShareLayout, client_ids: list[str]) -> None:
    """Raise `WalletError` unless the layout is valid and has one client share per id."""
    if not (1 <= layout.server < layout.threshold <= layout.size <= MAX_PARTICIPANTS):
        message = (
            "The server must hold at least one share, but fewer than the threshold. "
            f"The total number of shares must be between the threshold and {MAX_PARTICIPANTS}."
        )
        raise WalletError(422, "invalid_threshold", message)
    if len(set(client_ids)) != layout.client:
        message = f"clientKeygenIds: must have {layout.client} distinct ids for this scheme"
        raise WalletError(422, "invalid_key_shares_length", message)
