"""The prompts of `quorate setup` for values that no option provides."""

import io
from dataclasses import replace
from pathlib import Path

import pytest

from quorate.setup import proxies
from quorate.setup.__main__ import SetupOptions, _prompt_for_optional_settings
from tests.live.setup.proxies import EXAMPLE

NOTHING = SetupOptions(
    "", "", "", (), "quorate", "", None, Path("/etc/quorate/site.env"), Path("/units"), None
)


@pytest.fixture
def caddyfile(tmp_path, monkeypatch):
    monkeypatch.setattr(proxies, "SYSTEM_CADDYFILE", tmp_path / "Caddyfile")
    return tmp_path / "Caddyfile"


def answer_prompts(monkeypatch, typed, wishes=NOTHING):
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    return _prompt_for_optional_settings(wishes)


def test_setup_offers_to_configure_caddy_and_defaults_to_yes(monkeypatch, caddyfile):
    caddyfile.write_text(EXAMPLE)
    assert answer_prompts(monkeypatch, "\n") == replace(NOTHING, caddy=caddyfile)
    assert answer_prompts(monkeypatch, "n\n") == NOTHING


def test_setup_does_not_prompt_for_options_that_were_already_given(monkeypatch, caddyfile):
    said = replace(NOTHING, holders=("alice",), caddy=caddyfile)
    assert answer_prompts(monkeypatch, "", said) == said
    # Nor what cannot be: this Caddy serves others.
    caddyfile.write_text("shop.example.com\n")
    assert answer_prompts(monkeypatch, "\n") == NOTHING
