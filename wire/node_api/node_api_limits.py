"""Size limits for requests to the node API (docs/specification/protocol.md).

The coordinator rejects larger requests, and nodes send the remainder in their next request.
"""

from collections.abc import Mapping, Sequence

# The longest time for which the coordinator holds a long poll.
MAX_WAIT_MS = 25_000

# The limits for the lists in a `sync` request. One round of many signing sessions has a message for every
# other signer in every session.
MAX_SYNC_ITEMS: Mapping[str, int] = {
    "decisions": 1000,
    "refusals": 1000,
    "messages": 1000,
    "statements": 256,
    "evidence": 16,
    "cards": 1,
}
# The numbers of requests that a node reports as handled, and of ceremonies in which it takes part.
MAX_KNOWN_REQUESTS = 1000
MAX_CEREMONIES = 128
# The number of new requests in a `sync` response.
MAX_PRESENTED_REQUESTS = 20
# A round with more bytes for one node does not fit into a pushed event; the node fetches it with `sync`.
MAX_PUSHED_ROUND_BYTES = 3 << 16
# The numbers of groups whose latest epoch a node reports, and of share sets in a backup.
MAX_EPOCHS = 256
MAX_BACKED_UP = 256
# The number of vaults in a `vault-names` response.
MAX_VAULT_NAMES = 4096
# The number of signed statements about the audit log.
MAX_WITNESS_STATEMENTS = 16
# The lengths of the code and the reason with which a node refuses a request, in characters.
MAX_CODE, MAX_REASON = 64, 500

# The limits of a `history` request: digests to compare, and past requests to submit.
MAX_DIGESTS, MAX_HISTORIC_REQUESTS = 1000, 20

# The number of introductions that an `introductions` request submits. It may ask about up to
# `MAX_KNOWN_REQUESTS` requests.
MAX_INTRODUCTIONS = 256
# A response lists this many digests of a vault's history. Older digests are on further pages.
MAX_LISTED_ENTRIES = 1 << 16

# The limits of a `wallets` request and its response: the number of ceremonies, share sets and reports, and
# the length of a message to sign, in characters.
MAX_WALLET_ITEMS = 256
MAX_WALLET_MESSAGE = 204_800

_WINDOW_MS = 60_000
# The statements of saved shares in one exchange of policy statements.
MAX_SAVED_STATEMENTS = 8192
# A node sends its feedback on confirmation codes as a refusal with this code.
WRONG_CODE = "wrong_code"
# Feedback that starts with these words only says that the request gets no code.
NO_CODE = "you must decide on your node, because "


def rotating_window[T](items: Sequence[T], limit: int, now: int) -> list[T]:
    """Return all `items` if they fit into `limit`, or else `limit` of them, the next ones each minute.

    A node syncs several times a minute, so the coordinator learns of all items in turn. `now` is in Unix
    milliseconds.
    """
    if len(items) <= limit:
        return list(items)
    start = now // _WINDOW_MS * limit % len(items)
    return [*items[start:], *items[:start]][:limit]


# This limits the note that a node keeps with a Sign request, for a restore of the coordinator.
MAX_NOTE = 1 << 15
