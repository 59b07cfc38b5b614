"""Display formats in which users compare digests and node ids: fingerprints and QR codes."""

import io
from functools import lru_cache

import segno

from mpc.base58 import b58decode
from mpc.errors import EncodingError
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import NODE_ID_PREFIX


def node_fingerprint(node_id: str) -> str:
    """Return a node's fingerprint (R4) from its id (the hash of its keys), or "" for an invalid id."""
    try:
        return grouped_code(b58decode(node_id.removeprefix(NODE_ID_PREFIX)).rjust(32, b"\0"))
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
        omitsize=True,  # A viewBox lets the stylesheet scale a code of any length instead of cropping it.
        border=3,
        dark="#000",
        light="#fff",
        title=title,
        svgclass="qr",
        lineclass=None,
    )
    return out.getvalue().decode().replace("<svg ", '<svg role="img" ', 1)
