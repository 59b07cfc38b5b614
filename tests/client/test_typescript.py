"""Checks of the TypeScript client that need no Node.js. tests/live/clients builds and runs it."""

import json

import pytest

import product
from bin._typescript import SOURCE, WALLET
from config.views.openapi import document
from tests.interface.typescript_types import COMMAND, FILE, render


def test_the_generated_types_match_the_openapi_document():
    assert FILE.read_text().splitlines() == render(document()).splitlines(), f"Run: {COMMAND}"


@pytest.mark.parametrize("source", [SOURCE, WALLET])
def test_the_package_has_the_products_version(source):
    assert json.loads((source / "package.json").read_text())["version"] == product.VERSION


@pytest.mark.parametrize("source", [SOURCE, WALLET, WALLET / "example"])
def test_the_lock_file_pins_hashes_and_names_no_registry(source):
    packages = json.loads((source / "package-lock.json").read_text())["packages"]
    del packages[""]
    assert {("integrity" in each, "resolved" in each) for each in packages.values()} == {(True, False)}


def test_the_wallet_needs_only_noble_and_scure_at_run_time():
    dependencies = json.loads((WALLET / "package.json").read_text())["dependencies"]
    assert {name.partition("/")[0] for name in dependencies} == {"@noble", "@scure"}
