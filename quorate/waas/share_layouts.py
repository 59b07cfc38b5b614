"""Share layouts: a wallet's threshold, and how its shares are split between client and server."""

from typing import NamedTuple

from mpc.session import MAX_PARTICIPANTS
from quorate.waas.errors import WalletError
from quorate.waas.models import ShareSet


class Layout(NamedTuple):
    """The number of shares that are needed (`threshold`), and that `client` and `server` each hold."""

    threshold: int
    client: int
    server: int

    @property
    def size(self) -> int:
        return self.client + self.server


NAMED = {
    "TWO_OF_TWO": Layout(2, 1, 1),
    "TWO_OF_THREE": Layout(2, 2, 1),
    "THREE_OF_FIVE": Layout(3, 3, 2),
}
DEFAULT = "TWO_OF_TWO"


def layout_of(share_set: ShareSet) -> Layout:
    return Layout(share_set.threshold, share_set.client_shares, share_set.server_shares)


def name_of(layout: Layout) -> str | None:
    """Return Dynamic's name for a layout, or None if it has none."""
    return next((name for name, each in NAMED.items() if each == layout), None)


def check(layout: Layout, client_ids: list[str]) -> Layout:
    """Return the layout if it is valid and has one client share per id. Raises `WalletError` otherwise."""
    if not (1 <= layout.server < layout.threshold <= layout.size <= MAX_PARTICIPANTS):
        message = "the server holds at least one share and fewer than the threshold, which all shares reach"
        raise WalletError(422, "invalid_threshold", message)
    if len(set(client_ids)) != layout.client:
        message = f"clientKeygenIds: {layout.client} different ids are needed for this scheme"
        raise WalletError(422, "invalid_key_shares_length", message)
    return layout
