"""An endpoint's own request headers, whose values are secrets: validation, encryption and masking."""

import html
import json
import re
from base64 import b64decode, b64encode
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import groupby
from urllib.parse import quote, quote_plus

from nacl.secret import SecretBox

from foundation.events.models import WebhookEndpoint
from foundation.runtime.encryption import secret_box
from quorate.webhooks.signing import MASK
from quorate.webhooks.ssrf import parse_origin
from vaults.errors import invalid

MAX_HEADERS = 10
MAX_NAME = 64
MAX_VALUE = 4096
_NAME = re.compile(rf"[A-Za-z0-9][A-Za-z0-9_-]{{0,{MAX_NAME - 1}}}")
_VALUE = re.compile(r"[!-~]([ -~]*[!-~])?")
# These are Quorate's headers, the aliases that Svix's libraries prefer to them, and the headers that frame a
# message or are addressed to a proxy.
_RESERVED = re.compile(
    r"(biz|content|proxy|svix|webhook|x-forwarded)-.*|accept-encoding|connection|expect|forwarded|host"
    r"|http2-settings|keep-alive|proxy|te|trailers?|transfer-encoding|upgrade|user-agent|via|x-real-ip"
)
# Any part of a value with this many characters is masked, because a receiver may echo only a part.
_FRAGMENT = 8


def seal(endpoint: WebhookEndpoint, url: str, headers: Mapping[str, object] | None) -> dict[str, str]:
    """Validate the headers that the endpoint will send to `url`, and return them with encrypted values.

    None keeps all stored headers, and the value MASK keeps one. Raises ServiceError 2006, whose message never
    contains a value.
    """
    headers = masked(endpoint.sealed_headers) if headers is None else headers
    if len(headers) > MAX_HEADERS:
        raise invalid("headers", f"must have at most {MAX_HEADERS} entries")
    _check_names(headers)
    stored = {name.lower(): value for name, value in endpoint.sealed_headers.items()}
    sealed = {}
    for name, value in headers.items():
        field = f"headers.{name}"
        if not (isinstance(value, str) and len(value) <= MAX_VALUE and _VALUE.fullmatch(value)):
            raise invalid(
                field, f"must be 1 to {MAX_VALUE} printable ASCII characters, without a space at either end"
            )
        if value != MASK:
            sealed[name] = b64encode(_box(endpoint, url).encrypt(value.encode())).decode()
        elif name.lower() not in stored:
            raise invalid(field, "must be entered, because the endpoint has no stored value for this header")
        elif parse_origin(url) != parse_origin(endpoint.url):
            raise invalid(field, "must be entered again, because the URL's scheme, host or port changes")
        else:
            sealed[name] = stored[name.lower()]
    return sealed


def unseal(endpoint: WebhookEndpoint) -> dict[str, str]:
    """Return the endpoint's headers with their values. Raises CryptoError if `SECRET_KEY` has changed."""
    return {
        name: _box(endpoint, endpoint.url).decrypt(b64decode(value)).decode()
        for name, value in endpoint.sealed_headers.items()
    }


def masked(names: Iterable[str]) -> dict[str, str]:
    """Return the headers with these names as everybody sees them."""
    return dict.fromkeys(sorted(names), MASK)


class EchoMask:
    """A filter that masks header values in a response, also where they are escaped or incomplete."""

    def __init__(self, values: Iterable[str]) -> None:
        self._fragments = {
            text[start : start + _FRAGMENT].lower()
            for value in values
            for text in set(_list_spellings(value))
            for start in range(max(1, len(text) - _FRAGMENT + 1))
        } - {""}
        self._lengths = {len(fragment) for fragment in self._fragments}

    def apply(self, text: str, limit: int) -> str:
        """Return the first `limit` characters with the values masked, even one that the limit cuts."""
        shown, hidden = text[:limit], set[int]()
        for length in self._lengths:
            for start in range(len(shown)):
                if text[start : start + length].lower() in self._fragments:
                    hidden.update(range(start, start + length))
        if not hidden:
            return shown
        runs = groupby(range(len(shown)), hidden.__contains__)
        return "".join(MASK if is_hidden else "".join(shown[i] for i in run) for is_hidden, run in runs)[
            :limit
        ]


def _list_spellings(value: str) -> Iterator[str]:
    """Yield the forms in which an error page may show a value, or the credentials after its scheme."""
    scheme, _, credentials = value.partition(" ")
    texts = [value, credentials]
    if scheme.lower() == "basic":
        with suppress(ValueError):
            login = b64decode(credentials).decode()
            texts += [login, login.partition(":")[2]]
    for text in texts:
        in_json = json.dumps(text)[1:-1]
        yield from (text, in_json, in_json.replace("/", "\\/"), html.escape(text))
        yield from (quote(text), quote(text, safe=""), quote_plus(text), b64encode(text.encode()).decode())


def _check_names(names: Collection[str]) -> None:
    seen = set()
    for name in names:
        # The name is not quoted, because it may be a whole line with its value.
        if not _NAME.fullmatch(name):
            raise invalid("headers", f"must have names of 1 to {MAX_NAME} letters, digits, - and _")
        # Many servers do not tell a dash from an underscore.
        normalized = name.lower().replace("_", "-")
        if _RESERVED.fullmatch(normalized):
            raise invalid("headers", f"cannot include {name}, which is reserved for Quorate or for HTTP")
        if normalized in seen:
            raise invalid("headers", f"must not include {name} twice, in any spelling")
        seen.add(normalized)


def _box(endpoint: WebhookEndpoint, url: str) -> SecretBox:
    """Return a cipher whose key depends on the origin, so that no other origin can be sent the values."""
    return secret_box("quorate/webhook-headers/v1", endpoint.pk.bytes, parse_origin(url).encode())
