"""A vault's first policy is shown as a change from the built-in default (R12)."""

from dataclasses import replace

import pytest

from signers.checks.governance.seen_policies import list_unread_vaults
from signers.workflow.notifications.approval_notification import MAX_NOTIFICATION_BYTES
from signers.workflow.requests import request_status
from signers.workflow.requests.approval_view import load_approval_view
from tests.chains.evm_builders import BOOK, PAYEE_TEXT, USDC_TEXT
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.holder_actions import change_policy, submit_code, vote, write_policies
from tests.signers.node_records import own_decision, renderings, stored_record
from tests.signers.notifications import NotificationInbox
from tests.signers.world import ASK_POLICY, DAY, VAULT
from tests.wire.builders import card, intent, rosters
from wire.policy.address_book import AddressBook
from wire.policy.default_policy import default_policy
from wire.summaries.changes import list_changes
from wire.summaries.documents import ParsedDocuments

DEFAULT = default_policy(VAULT)
GRACE = "Grace period before retired shares are erased"
BACKUP = "Nodes before 0.8.0 also keep old shares until the new ones are saved"
WITHOUT_RECOVERY = {type: who for type, who in DEFAULT.creators.items() if type != "Recovery"}


def list_rows(type, old, new=None, roster=None):
    manifest, source = rosters(type)
    rows = list_changes(ParsedDocuments(intent(type), roster or manifest, source, old, new))
    return {row.what: row for row in rows if row.what not in ("Holders needed to use the key", "Share epoch")}


def rules(version, top=""):
    return ASK_POLICY.replace("version = 7", f"version = {version}\n{top}")


@pytest.mark.parametrize("type", ["KeyGen", "Import"])
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, {}),
        ({"erase_after_backup": False}, {BACKUP: True}),
        ({"erase_grace": 0}, {GRACE: False}),
        ({"erase_grace": 0, "erase_after_backup": False}, {GRACE: True, BACKUP: True}),
        ({"erase_grace": 2 * DAY}, {GRACE: True}),
        ({"requester_votes": True}, {"The requester's own approval counts": False}),
        ({"request_lifetime": 4 * DAY}, {"Request lifetime": True}),
        ({"book": BOOK}, {"Recipient payroll": True, "Token USDC on Ethereum": True}),
        (
            {"creators": WITHOUT_RECOVERY},
            {
                'Who may create "Recover Main group" requests': False,
                "A Recovery group can recover the vault": True,
            },
        ),
    ],
)
def test_a_first_key_has_these_rows_and_alarms(type, changes, expected):
    rows = list_rows(type, replace(DEFAULT, **changes))
    assert {what: row.alarm for what, row in rows.items()} == expected


@pytest.mark.parametrize(("threshold", "is_blocked"), [(2, False), (3, True)])
def test_a_first_group_that_needs_its_service_signer_is_an_alarm(threshold, is_blocked):
    holders = card("alice"), card("bob"), replace(card("carol"), kind="service")
    rows = list_rows(
        "KeyGen", DEFAULT, roster=replace(rosters("KeyGen")[0], threshold=threshold, holders=holders)
    )
    assert [row.alarm for row in rows.values()] == [True] * is_blocked


@pytest.mark.parametrize("waits", [True, False])
def test_a_policy_change_that_lowers_the_grace_period_is_an_alarm_unless_shares_wait_for_backups(waits):
    old = replace(DEFAULT, erase_after_backup=waits)
    row = list_rows("PolicyChange", old, replace(old, erase_grace=1))[GRACE]
    assert row.alarm == (not waits)


@pytest.mark.parametrize("change", [{"erase_after_backup": False}, {"requester_votes": True}])
def test_a_usual_choice_of_a_first_key_is_an_alarm_if_it_is_made_later(change):
    (row,) = list_rows("PolicyChange", DEFAULT, replace(DEFAULT, **change)).values()
    assert row.alarm


@pytest.mark.core
@pytest.mark.security
def test_r12_the_first_address_book_is_in_the_terminal_the_notification_and_the_page(world):
    request = world.open_request(policy=replace(DEFAULT, book=BOOK))
    texts = renderings(world, request)
    store, record = world.store("a"), stored_record(world, request)
    texts.append(repr(load_approval_view(store, record).summary))
    texts.append(repr(request_status.list_address_book_changes(store, record)))
    for text in texts:
        assert PAYEE_TEXT in text
        assert f"{USDC_TEXT}, 6 decimals" in text
    assert all("WEAKENS PROTECTION: Recipient payroll" in text for text in texts[:2])


@pytest.mark.security
@pytest.mark.parametrize(
    ("version", "book", "is_approved", "is_read"),
    [
        (6, BOOK, False, False),
        (7, BOOK, False, False),
        (7, AddressBook(), True, True),
    ],
    ids=["version 6", "version 7", "version 7, no alarm"],
)
def test_a_first_key_with_alarms_goes_from_the_phone_to_the_node(
    world, monkeypatch, version, book, is_approved, is_read
):
    write_policies(world, rules(version))
    world.nodes["a"].add_passkey((device := Authenticator()).credential("key"))
    phone, request = (
        NotificationInbox(world, monkeypatch),
        world.open_request(policy=replace(DEFAULT, book=book)),
    )
    (text,) = phone.news()
    assert "Gets a share: your node, b, c" in text
    assert ("WEAKENS PROTECTION: Recipient" in text) == bool(book)
    assert len(text.encode()) < MAX_NOTIFICATION_BYTES
    world.mailbox.vote(request, vote(world, request, device))
    world.sync("a")
    submit_code(world, request, world.nodes["a"].notifier.confirmation_code(request.intent.digest()))
    assert bool(own_decision(world, request)) == is_approved
    if is_approved:
        world.approve(request, "b", "c")
        world.finish(request)
        assert list_unread_vaults(world.store("a")) == [VAULT] * (not is_read)


def test_a_shortened_notification_has_no_code(world, monkeypatch):
    write_policies(world, rules(7))
    world.nodes["a"].add_passkey(Authenticator().credential("key"))
    monkeypatch.setattr("signers.workflow.notifications.approval_notification._MAX_BYTES", 400)
    quiet = {"creators": dict.fromkeys(DEFAULT.creators, ("robot",)), "shared_nodes": False}
    phone = NotificationInbox(world, monkeypatch)
    world.open_request(policy=replace(DEFAULT, **quiet), overlap_accepted=False)
    (text,) = phone.news()
    assert "was shortened" in text
    assert "too long for a notification" in text


@pytest.mark.parametrize("version", [6, 7])
def test_a_lower_grace_period_needs_the_node(world, version):
    world.ask.policy = replace(DEFAULT, erase_after_backup=False)
    world.keygen(policy=world.ask.policy)
    write_policies(world, rules(version))
    change = change_policy(world, erase_grace=1)
    change.intent = replace(change.intent, min_software="0.5.0")
    world.sync("a")
    node = world.nodes["a"]
    assert node.decisions.check(stored_record(world, change), node.policy()).verdict.action == "node"
