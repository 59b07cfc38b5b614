"""The prompts of `quorate setup` for values that no option provides."""

import io
from dataclasses import replace
from pathlib import Path

import pytest

from quorate.setup import proxies
from quorate.setup.__main__ import Wishes, _offer
from tests.live.setup.proxies import EXAMPLE

NOTHING = Wishes("", "", "", (), "quorate", "", None, Path("/etc/quorate/site.env"), Path("/units"), None)


@pytest.fixture
def caddyfile(tmp_path, monkeypatch):
    monkeypatch.setattr(proxies, "SERVED", tmp_path / "Caddyfile")
    return tmp_path / "Caddyfile"


def answered(monkeypatch, typed, wishes=NOTHING):
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    return _offer(wishes)


def test_holders_and_caddy_are_offered(monkeypatch, caddyfile):
    caddyfile.write_text(EXAMPLE)
    assert answered(monkeypatch, "alice, bob\n\n") == replace(
        NOTHING, holders=("alice", "bob"), caddy=caddyfile
    )
    assert answered(monkeypatch, "\nn\n") == NOTHING


def test_what_was_said_is_not_asked(monkeypatch, caddyfile):
    said = replace(NOTHING, holders=("alice",), caddy=caddyfile)
    assert answered(monkeypatch, "", said) == said
    # Nor what cannot be: this Caddy serves others.
    caddyfile.write_text("shop.example.com\n")
    assert answered(monkeypatch, "\n") == NOTHING
