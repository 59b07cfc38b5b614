"""A coordinator has withheld a large address book, and the only nodes that had it are lost (R12)."""

from dataclasses import replace

import pytest
from django.db import transaction
from django.urls import reverse

from signers.workflow.requests import request_status
from tests.chains.evm_builders import BOOK
from tests.quorate.console.conftest import browser_of
from tests.signers.world import ASK_POLICY
from tests.tss.large_books import LARGE, OTHER, withhold
from tests.tss.real_vaults import SIGN, coordinator, current_main_group, record_on, upload_history
from tests.tss.request_helpers import create_member
from tests.tss.restore.helpers import add_nodes, assert_vault_works, only, reshare, sync
from vaults import policies, representation
from vaults.errors import ServiceError
from vaults.models import PolicyAttachment
from wire.policy.address_book import EMPTY_ADDRESS_BOOK

__all__ = ["coordinator"]

pytestmark = pytest.mark.security

SURVIVORS = ("Carol", "Dave")
TIERS = [{"above": {"ETH": "5", "USDC": "100"}, "approvals": 2}]


@pytest.fixture
def restored(coordinator, monkeypatch):
    """A restored coordinator with Carol and Dave, who know the current policy but not its address book."""
    add_nodes(coordinator, "Dave")
    reshare(coordinator, "Alice", "Bob", *SURVIVORS)
    sync(coordinator)
    dump = transaction.savepoint_create()
    with monkeypatch.context() as patch:
        for name in SURVIVORS:
            patch.setattr(coordinator.nodes[name].transport, "fetch_attachment", withhold)
        with only(coordinator, "Alice", "Bob"):
            coordinator.succeed("PolicyChange", policy={"book": LARGE.to_json(), "spending": TIERS})
        sync(coordinator)
    transaction.savepoint_rollback(dump)
    # The replacement is another process, which has never read the address book.
    monkeypatch.setattr(policies._ATTACHMENTS, "_caches", {})
    with only(coordinator, *SURVIVORS):
        assert set(upload_history(coordinator)) == {"not_yet"}
        coordinator.vault.refresh_from_db()
        assert policies.current_policy(coordinator.vault).attachment_hashes == (LARGE.hash,)
        assert not PolicyAttachment.objects.exists()
        yield coordinator


@pytest.mark.parametrize("book", [OTHER, BOOK, EMPTY_ADDRESS_BOOK], ids=["attached", "inline", "empty"])
def test_the_remaining_holders_replace_the_address_book_and_sign_again(restored, book):
    rules_file = restored.folder / "Carol" / "policy.toml"
    automatic = rules_file.read_text()
    rules_file.write_text(ASK_POLICY)
    request = restored.ask("PolicyChange", policy={"book": book.to_json(), "spending": None if book else []})
    record, carol = record_on(restored, "Carol", request), restored.nodes["Carol"]
    shown = " ".join(request_status.full_description(carol.store, record).split())
    assert "The coordinator may be withholding the current address book" in shown
    listed = request_status.list_address_book_changes(carol.store, record)
    assert [(row.before, row.alarm) for row in listed] == [("none", True)] * len(book.payees + book.tokens)

    carol.approve(record)
    assert restored.run(request).state == "Succeeded"
    rules_file.write_text(automatic)
    assert_vault_works(restored)


def test_the_coordinator_explains_the_loss_and_the_console_still_works(restored):
    for type, group, fields in [
        ("Sign", current_main_group(restored), {"batch": SIGN}),
        ("PolicyChange", None, {"policy": {"erase_grace": 60_000}}),
    ]:
        with pytest.raises(ServiceError, match="address book is missing"):
            restored.ask(type, group, **fields)
    assert representation.policy(restored.vault)["policy"]["book"] == {"hash": LARGE.hash.hex()}

    request = restored.ask("PolicyChange", policy={"book": replace(BOOK, payees=()).to_json()})
    create_member(restored, "ann", "admin")
    browser = browser_of("ann")

    def page(name, *arguments):
        response = browser.get(reverse(f"admin:{name}", args=arguments))
        assert response.status_code == 200
        return response.content.decode()

    assert "Address book missing" in page("vault", restored.vault.pk)
    assert "not available here" in page("request", request.pk)
    for name in ("vault_policy", "transfers", "vault_receive"):
        page(name, restored.vault.pk)
    for name in ("book", "rules"):
        assert browser.get(reverse(f"desk:{name}", args=[restored.vault.pk])).status_code == 200
    for name in ("index", "vaults", "requests"):
        page(name)
