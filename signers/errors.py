"""Exceptions of the signer node, and helpers that format text for error messages.

Error codes are stable. Error messages never contain a secret.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from chains.confusables import is_spelling_joiner, is_visible
from chains.dates import format_unix_seconds
from mpc.errors import MPCError
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.user_input import normalize


def sanitize(text: str, limit: int | None = 1 << 15) -> str:
    """Return untrusted `text` as at most `limit` characters that are safe in a terminal, log or database.

    Every invisible character becomes "?", because control characters, line breaks, direction marks and blank
    letters could make a screen display something other than the real text. The result is normalized to NFC,
    so that it can be encoded as canonical JSON (R8). The joiners that Persian and Indic spelling needs stay.
    Text that must be shown completely needs the `limit` None, because normalization can make it longer.
    """
    if text.isascii() and text.isprintable():
        return text[:limit]
    safe = "".join(
        character if is_visible(character) or is_spelling_joiner(text, position) else "?"
        for position, character in enumerate(text[:limit])
    )
    return normalize("NFC", safe)[:limit]


class NodeError(Exception):
    """An error that stops the node from doing what its operator requested.

    `code` is stable, and `message` tells the operator what to do.
    """

    # A command that fails with this error exits with this status.
    exit_status = 1

    def __init__(self, code: str, message: str) -> None:
        # Messages may quote untrusted text, such as a peer's reason or a response from the coordinator.
        self.code, self.message = sanitize(code, 64), sanitize(message)
        super().__init__(self.message)


class RefusalError(NodeError):
    """The node's refusal to take part in a request. Its code and message are sent to the coordinator."""


class SessionAbort(NodeError):
    """An error that ends a running ceremony.

    `blamed` is the index of the participant at fault, or 0 if nobody can be blamed. `proof` contains the
    messages that this participant signed (see `wire.ceremonies.abort`).
    """

    def __init__(self, code: str, message: str, blamed: int = 0, proof: tuple[bytes, ...] = ()) -> None:
        super().__init__(code, message)
        self.blamed, self.proof = blamed, proof


@contextmanager
def refuse_on_error() -> Iterator[None]:
    """Turn any error about one request into a refusal of that request.

    The coordinator chooses what a node decodes, so a bug in a decoder must not stop the node or its other
    requests. Of an unexpected error only the type is reported, because its message may quote anything.
    """
    try:
        yield
    except NodeError:
        raise
    except (CanonicalError, WireError, MPCError) as error:
        raise RefusalError("bad_intent", str(error)) from None
    except Exception as error:
        message = (
            f"this node cannot process the request ({type(error).__name__}): please report this as a bug"
        )
        raise RefusalError("internal_error", message) from error


def name_state(state: str) -> str:
    """Return the words for a state that the coordinator reports."""
    return {"Unsatisfiable": "no longer possible", "AwaitingApproval": "awaiting approval"}.get(state, state)


def format_utc(milliseconds: int) -> str:
    """Format a Unix time in milliseconds as a readable date and time in UTC."""
    return f"{format_unix_seconds(milliseconds // 1000)} UTC"
