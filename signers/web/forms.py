"""Form parsing, and the hash that ties a submitted form to the contents that its page displayed."""

from urllib.parse import parse_qs

from mpc.encoding import tagged_hash
from signers.errors import NodeError

# The form for limits has five fields for each asset, and a vault has fewer than 150 assets.
_MAX_FIELDS = 1000


def parse_form(text: str) -> dict[str, str]:
    """Return the first value of each field of a form body or query string, or {} if it is malformed."""
    try:
        fields = parse_qs(text, max_num_fields=_MAX_FIELDS)
    except ValueError:
        return {}
    return {name: values[0] for name, values in fields.items()}


def content_hash(*parts: str | bytes) -> str:
    """Return the hash of what a page displayed, which its form sends back in the field `shown`.

    Another tab can load the same page in the meantime, and the coordinator can give it other contents.
    """
    return tagged_hash(
        "quorate/page-contents/v1", *(part.encode() if isinstance(part, str) else part for part in parts)
    ).hex()


def stale_page_error() -> NodeError:
    """Return the error for a form whose content hash no longer matches."""
    return NodeError("page_too_old", "the data has changed since the page was loaded: check it again")
