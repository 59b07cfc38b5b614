"""Display formats in which users compare digests and node ids: hex groups, words and QR codes."""

import io
from functools import lru_cache

import segno
from mnemonic import Mnemonic

from mpc.base58 import b58decode
from mpc.errors import EncodingError
from wire.holder_card import NODE_ID_PREFIX

_GROUP_SIZE = 4


def split_hex_groups(digest: str) -> tuple[str, ...]:
    """Split a hex string into groups of four digits."""
    return tuple(digest[start : start + _GROUP_SIZE] for start in range(0, len(digest), _GROUP_SIZE))


@lru_cache(maxsize=2048)
def fingerprint_words(data: bytes) -> str:
    """Encode the first 128 bits of `data` as BIP 39 English words, as nodes print fingerprints."""
    return str(Mnemonic("english").to_mnemonic(data[:16]))


def node_fingerprint(node_id: str) -> str:
    """Return a node's fingerprint (R4) from its id (the hash of its keys), or "" for an invalid id."""
    try:
        return fingerprint_words(b58decode(node_id.removeprefix(NODE_ID_PREFIX)).rjust(32, b"\0"))
    except EncodingError:
        return ""


@lru_cache(maxsize=256)
def qr_code_svg(text: str, title: str) -> str:
    """Return a QR code of `text` as an SVG element without inline styles."""
    out = io.BytesIO()
    segno.make(text, error="m").save(
        out,
        kind="svg",
        xmldecl=False,
        svgns=False,
        scale=4,
        border=3,
        dark="#000",
        light="#fff",
        title=title,
        svgclass="qr",
        lineclass=None,
    )
    return out.getvalue().decode().replace("<svg ", '<svg role="img" ', 1)
