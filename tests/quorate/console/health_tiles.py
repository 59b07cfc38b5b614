"""A parser for the health tiles of the overview page."""

import re
from html import unescape

_TILE = re.compile(r'<div class="q-tile ?(?:q-(\w+))?">\s*<dt>(.*?)</dt>\s*<dd>(.*?)</dd>', re.S)


def parse_health_tiles(html):
    """Map each tile's title to its colour ("good", "warn", "bad" or "") and its text."""
    return {
        title: (colour, " ".join(unescape(re.sub("<.*?>", " ", text)).split()))
        for colour, title, text in _TILE.findall(html)
    }


def health_tiles(browser):
    return parse_health_tiles(browser.get("/admin/").content.decode())
