"""What a node says when it will not or cannot do something. Codes are stable; messages hold no secret."""

import unicodedata
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from mpc.errors import MPCError
from wire.canonical import CanonicalError
from wire.fields import WireError
from wire.scripts import is_visible


def plain(text: str, limit: int = 1 << 15) -> str:
    """Text of others as part of one line for a terminal, a log or a database.

    What is not visible becomes "?": control characters, line breaks, marks that change the writing direction
    and empty letters could make a screen show something else than what it says. NFC, so that it has a JSON
    form (R8).
    """
    if text.isascii() and text.isprintable():
        return text[:limit]
    safe = "".join(character if is_visible(character) else "?" for character in text[:limit])
    return unicodedata.normalize("NFC", safe)[:limit]


class NodeError(Exception):
    """The node cannot go on with what its operator asked for; `code` is stable, the message says what to
    do."""

    def __init__(self, code: str, message: str) -> None:
        # Messages quote what others wrote: a peer's reason, the coordinator's answer.
        self.code, self.message = plain(code, 64), plain(message)
        super().__init__(self.message)


class Refusal(NodeError):
    """The node will not take part in a request; the coordinator is told code and message."""


class SessionAbort(NodeError):
    """A running ceremony must end; `blamed` is the index of the participant at fault or 0, `proof` what it
    signed (wire.abort)."""

    def __init__(self, code: str, message: str, blamed: int = 0, proof: tuple[bytes, ...] = ()) -> None:
        super().__init__(code, message)
        self.blamed, self.proof = blamed, proof


@contextmanager
def contained() -> Iterator[None]:
    """Turn any error about one request into a refusal of that request.

    The coordinator chooses what a node decodes, so a bug in a decoder must not stop the node or its other
    requests. Of an unexpected error only the type is reported, because its message may quote anything.
    """
    try:
        yield
    except NodeError:
        raise
    except (CanonicalError, WireError, MPCError) as error:
        raise Refusal("bad_intent", str(error)) from None
    except Exception as error:
        message = (
            f"this node cannot process the request ({type(error).__name__}): please report this as a bug"
        )
        raise Refusal("internal_error", message) from error


def utc(milliseconds: int) -> str:
    """A moment for people; milliseconds: Unix time."""
    try:
        return datetime.fromtimestamp(milliseconds / 1000, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    except (OverflowError, ValueError, OSError):
        return f"{milliseconds} ms"
