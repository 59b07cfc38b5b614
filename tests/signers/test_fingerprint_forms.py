"""Tests that the node shows a fingerprint as a grouped code, and accepts that code."""

import json
from contextlib import closing
from pathlib import Path

import pytest

from tests.quorate.accounts.authenticator import Authenticator
from tests.services.browser import DESKTOP, PHONE, chromium, tab
from tests.signers.cli.running import command_of, confirm_page, run, run_ok
from tests.signers.web.page_client import Browser
from tests.signers.world import World
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import identity_hash


def assert_shows(text: str, digest: bytes) -> None:
    assert grouped_code(digest) in text


def test_info_and_the_holders_page_show_the_code(world: World) -> None:
    card = world.store("a").card()
    digest = identity_hash(card.signing_key, card.encryption_key)
    assert_shows(run_ok(world.state("a"), "info"), digest)
    with_qr = run_ok(world.state("a"), "info", "--qr")
    assert grouped_code(digest) in with_qr
    world.nodes["a"].unpinned_peers = list
    with closing(Browser(world)) as browser:
        browser.open()
        page = browser.get("/holders")[1]
    assert_shows(page, digest)


def test_a_vault_has_the_same_code_in_the_terminal_and_on_the_page(world: World) -> None:
    world.keygen()
    (record,) = world.store("a").anchors.all()
    listed = run_ok(world.state("a"), "anchor", "list")
    assert_shows(listed, record.anchor.fingerprint_hash())
    assert_shows(listed, record.anchor.vault_fingerprint_hash())
    with closing(Browser(world)) as browser:
        browser.open()
        assert_shows(browser.get("/vaults")[1], record.anchor.vault_fingerprint_hash())


def test_a_request_is_found_by_the_code_of_its_digest(world: World) -> None:
    digest = bytes.fromhex(world.open_request().digest)
    world.sync("a")
    assert_shows(run_ok(world.state("a"), "show", grouped_code(digest).upper()), digest)
    assert "unknown_request" in run(world.state("a"), "show", grouped_code(bytes(32))).output


def test_a_passkey_is_removed_by_its_code(tmp_path: Path) -> None:
    folder, file, credential = (
        tmp_path / "node",
        tmp_path / "key.json",
        Authenticator().credential("blue key"),
    )
    file.write_text(json.dumps(credential.to_json()))
    run_ok(folder, "init")
    assert_shows(run_ok(folder, "card", "add-passkey", str(file), "--yes"), credential.fingerprint())
    assert "unknown_passkey" in run(folder, "card", "remove-passkey", grouped_code(bytes(32))).output
    run_ok(folder, "card", "remove-passkey", grouped_code(credential.fingerprint()))
    assert "blue key" not in run_ok(folder, "card", "show")


@pytest.mark.story
def test_the_browser_does_not_wrap_the_details_of_a_request_again(world: World) -> None:
    request = world.open_request(description="Pay the rent. " * 10)
    world.sync("a")
    with (
        chromium() as browser,
        confirm_page(command_of(world.state("a"))) as (address, code),
        tab(browser, address, viewport=DESKTOP) as at,
    ):
        at.page.goto(f"{address}/request/{request.digest}")
        at.page.get_by_label("Access code").fill(code)
        at.page.get_by_role("button", name="Log in").click()
        at.page.get_by_text("Details", exact=True).click()
        at.page.get_by_text("Technical description").click()
        details = at.page.locator("pre")
        assert details.evaluate("block => block.scrollWidth <= block.clientWidth")
        for viewport in (DESKTOP, PHONE):
            at.page.set_viewport_size(viewport)
            rows = details.evaluate(
                "block => block.clientHeight / parseFloat(getComputedStyle(block).lineHeight)"
            )
            assert round(rows) == len(details.inner_text().splitlines())
