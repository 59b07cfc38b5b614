"""Holders read what is in force, and rules of version 7 use only what their holder has read (R12)."""

from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace

import pytest

from chains.addresses import evm_checksum_address
from signers.checks.governance import seen_policies
from signers.web.alerts import list_alerts
from signers.workflow.notifications import event_notices
from tests.chains import call_builders
from tests.chains.erc7730 import builders as erc7730
from tests.chains.evm_builders import BOOK, ETH, PAYEE, PAYEE_TEXT, USDC, USDC_TEXT, abi_call, transaction
from tests.signers.backup_files import resume
from tests.signers.builders import vault_policy
from tests.signers.checks.client_requests import CLIENT, PAYMENT, RULE, Transfers
from tests.signers.checks.verdict_inputs import request
from tests.signers.erasure_steps import lose_and_restore, save_backup
from tests.signers.holder_actions import change_policy, write_policies
from tests.signers.node_records import description_after_sync, logged_codes, stored_record
from tests.signers.proved_vaults import complete
from tests.signers.web.page_client import LIMIT, Browser, holder, words
from tests.signers.world import ASK_POLICY, DEMO_POLICY, GROUP, VAULT
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import many_recipients
from wire.policy.address_book import (
    AddressBook,
    AttachedAddressBook,
    NamedContract,
    NamedRecipient,
    NamedToken,
)
from wire.policy.attachments import attachment_hash
from wire.policy.contract_descriptors import ContractDescriptors
from wire.summaries.descriptor_previews import MAX_SUMMARY_PREVIEWS
from wire.summaries.policy_changes import MAX_ADDRESS_BOOK_ROWS

__all__ = ["holder"]

SHOP = NamedRecipient("shop", "chain 1", evm_checksum_address(STRANGER := b"\x66" * 20))
WITH_SHOP = replace(BOOK, payees=(*BOOK.payees, SHOP))
NAMES = f'{RULE}requesters = ["*"]\nto = ["payroll", "shop"]\nper_day = {{ ETH = "9" }}\naction = "auto"\n'
UNREAD = "UNREAD ADDRESS BOOK: your node has never shown you what these names stand for: "


def pin_unseen(world, book=BOOK):
    """Create a key whose policy no holder has seen."""
    write_policies(world, DEMO_POLICY)
    world.ask.policy = vault_policy(book=book)
    world.finish(world.open_request(policy=world.ask.policy))
    for node in world.nodes.values():
        node.signing.pairwise_setup.finish_one()


def verdict(world, to, name="a"):
    request = world.ask.sign(evm_batch(transaction(to, value=ETH, nonce=len(world.mailbox.requests))))
    world.sync(name)
    return stored_record(world, request, name).verdict


def confirm(world, name="a"):
    result = world.command(name, "vault-policy", "confirm", VAULT, input="y\n")
    assert result.exit_code == 0, result.output


@pytest.mark.core
@pytest.mark.security
@pytest.mark.paired
def test_r12_a_rule_pays_a_name_only_after_its_holder_has_read_it(world):
    pin_unseen(world)
    write_policies(world, f"version = 7\n{NAMES}")
    write_policies(world, f"version = 6\n{NAMES}", "b")
    assert [verdict(world, PAYEE, name) for name in "ba"] == ["ask", "ask"]
    assert f"{UNREAD}payroll" in description_after_sync(world, waiting := world.mailbox.requests[-1])
    assert world.command("a", "vault-policy", "confirm", VAULT, input="n\n").exit_code == 1
    assert verdict(world, PAYEE) == "ask"
    confirm(world)
    assert verdict(world, PAYEE) == "auto"
    assert UNREAD not in description_after_sync(world, waiting)


@pytest.mark.security
@pytest.mark.paired
@pytest.mark.parametrize("is_coin", [False, True], ids=["token", "native coin"])
def test_r12_a_rule_of_version_7_counts_nothing_by_an_entry_that_its_holder_has_not_read(world, is_coin):
    planted = NamedToken("chain 59144", "", "POL", 18) if is_coin else replace(BOOK.tokens[0], decimals=9)
    pin_unseen(world, AddressBook(tokens=(planted,)))
    limits = 'per_day = { ETH = "20", POL = "20", USDC = "500" }\naction = "auto"\n'
    transfers = Transfers(world, f'version = 7\n{RULE}requesters = ["{CLIENT.key}"]\n{limits}')
    if is_coin:
        order = transfers.create(chain_id=59144, asset="POL", amount="10", target_group_id=GROUP)
        payment = transfers.present(replace(PAYMENT, chain_id=59144, value=10 * ETH), order)
    else:
        order = transfers.create(asset="USDC", amount="100", target_group_id=GROUP)
        data = abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 100_000 * 10**6)
        payment = transfers.present(replace(PAYMENT, to=USDC, value=0, data=data, gas=70_000), order)
    confirm(world, "b")
    assert [transfers.verdict(payment, name) for name in "ab"] == ["ask", "auto"]


@pytest.mark.paired
def test_a_change_shows_only_its_own_entries_and_only_to_the_holders_who_approve_it(world):
    world.ask.policy = vault_policy(book=BOOK)
    world.keygen(policy=world.ask.policy)
    complete(world, change_policy(world, book=WITH_SHOP), "ab")
    world.announce()
    for node in world.nodes.values():
        node.signing.pairwise_setup.finish_one()
    write_policies(world, f"version = 7\n{NAMES}")
    assert [verdict(world, to, "c") for to in (PAYEE, STRANGER)] == ["auto", "ask"]
    assert [verdict(world, to) for to in (PAYEE, STRANGER)] == ["auto", "auto"]
    assert [path for _, _, path in list_alerts(world.nodes["c"])] == ["/backup"]


def test_approving_a_change_does_not_vouch_for_the_entries_that_it_keeps(world):
    pin_unseen(world)
    write_policies(world, ASK_POLICY)
    complete(world, change_policy(world, book=WITH_SHOP), "ab")
    assert seen_policies.find_unread(world.store("a"), VAULT, WITH_SHOP) == BOOK
    assert seen_policies.list_unread_vaults(world.store("a")) == [VAULT]


def test_a_first_key_that_failed_does_not_vouch_for_another_first_policy(world):
    world.approve(failed := world.open_request(), "a")
    world.mailbox.requests.remove(failed)
    pin_unseen(world)
    assert seen_policies.list_unread_vaults(world.store("a")) == [VAULT]


@pytest.mark.security
def test_every_kind_of_entry_is_hidden_from_rules_until_it_is_read_in_that_vault(store):
    book = call_builders.BOOK
    seen_policies.record_read(store, vault_policy("another-vault", book=book), book)
    # A token must be absent, because a rule for calls or for sweeps accepts any token that is listed.
    assert seen_policies.load_seen_book(store, VAULT, book) == AddressBook()
    seen_policies.record_read(store, vault_policy(book=book), replace(book, contracts=book.contracts[1:]))
    assert seen_policies.load_seen_book(store, VAULT, book) == replace(book, contracts=book.contracts[1:])
    seen_policies.record_read(store, vault_policy(book=book), book)
    assert seen_policies.load_seen_book(store, VAULT, book) is None


def with_descriptors(count):
    contracts = (
        NamedContract(f"C{n}", "chain 1", SHOP.address, descriptor=bytes([n]) * 32) for n in range(count)
    )
    return AddressBook(contracts=tuple(contracts))


@pytest.mark.security
@pytest.mark.parametrize("is_first", [True, False], ids=["first key", "policy change"])
@pytest.mark.parametrize(
    ("book", "is_seen"),
    [
        (AddressBook(many_recipients(MAX_ADDRESS_BOOK_ROWS)), True),
        (AddressBook(many_recipients(MAX_ADDRESS_BOOK_ROWS + 1)), False),
        (with_descriptors(MAX_SUMMARY_PREVIEWS), True),
        (with_descriptors(MAX_SUMMARY_PREVIEWS + 1), False),
    ],
    ids=["all rows", "too many rows", "all previews", "too many previews"],
)
def test_r12_an_approval_vouches_for_no_entry_if_its_description_left_some_out(
    store, is_first, book, is_seen
):
    policy = vault_policy(book=book)
    asked = request("KeyGen", policy) if is_first else replace(request("PolicyChange"), new_policy=policy)
    seen_policies.record_approved(store, asked)
    assert seen_policies.find_unread(store, asked.intent.vault_id, book) == (
        AddressBook() if is_seen else book
    )
    assert bool(store.facts.about(f"read policy {asked.intent.vault_id}")) == (is_first and is_seen)


@pytest.mark.security
def test_r12_a_contract_is_confirmed_only_together_with_the_text_of_its_descriptor(
    keyed, holder, monkeypatch
):
    descriptor = erc7730.document("claim()", [], intent="Claim a prize")
    text = ContractDescriptors.from_documents([descriptor]).encode().decode()
    contract = NamedContract("USDC", "chain 1", USDC_TEXT, descriptor=attachment_hash(text))
    book, store, path = replace(BOOK, contracts=(contract,)), keyed.store("a"), f"/policy/{VAULT}"
    monkeypatch.setattr(seen_policies, "find_policy", lambda *_: vault_policy(book=book))
    assert "you cannot confirm yet Contract USDC" in words(holder.get(path)[1])
    stale = holder.hidden(path)
    confirm(keyed)
    assert seen_policies.find_unread(store, VAULT, book) == AddressBook(contracts=(contract,))
    store.attachments.add(text)
    assert holder.post(path, **stale)[0].status >= 400
    for shown in (words(holder.get(path)[1]), keyed.command("a", "vault-policy", "show").output):
        assert "Unverified text of its descriptor" in shown
        assert "Claim a prize" in shown
    confirm(keyed)
    assert not seen_policies.find_unread(store, VAULT, book)


def test_a_service_signer_is_not_asked_to_read_anything(make_world):
    pin_unseen(world := make_world("a", "b", "s", kinds={"s": "service"}))
    assert seen_policies.list_unread_vaults(world.store("s")) == []
    assert seen_policies.load_seen_book(world.store("s"), VAULT, BOOK) is None


@pytest.mark.core
def test_the_node_asks_once_to_read_a_policy_that_it_has_never_shown(world):
    pin_unseen(world)
    for _ in range(2):
        event_notices.notify_unread_policies(world.restart("a").store)
    assert logged_codes(world).count("policy_unread") == 1
    assert [path for _, _, path in list_alerts(world.nodes["a"])] == ["/backup", f"/policy/{VAULT}"]
    shown = world.command("a", "vault-policy", "show").output
    for text in (
        PAYEE_TEXT,
        f"{USDC_TEXT}, 6 decimals",
        'Who may create "Sign" requests: administrators, service accounts',
        "confirm",
    ):
        assert text in shown
    confirm(world)
    lose_and_restore(world, "a", save_backup(world, "a"))
    resume(world.nodes["a"])
    assert [path for _, _, path in list_alerts(world.nodes["a"])] == ["/backup"]
    shown = world.command("a", "vault-policy", "show", VAULT).output
    assert PAYEE_TEXT in shown
    assert "confirm" not in shown


def test_a_node_that_lacks_the_policy_says_so(make_world):
    world = make_world(*"abx")
    assert "no vaults yet" in world.command("x", "vault-policy", "show").output
    assert "does not know vault" in world.command("x", "vault-policy", "show", VAULT).output
    world.keygen("ab")
    results = [world.command("x", "vault-policy", *each) for each in (["show"], ["confirm", VAULT, "--yes"])]
    assert [each.exit_code for each in results] == [0, 1]
    assert all("has not received the policy" in each.output for each in results)


def test_a_node_does_not_ask_to_read_a_policy_that_it_lacks(make_world):
    (world := make_world(*"abc")).keygen("bc")
    event_notices.notify_unread_policies(world.store("a"))
    assert (list_alerts(world.nodes["a"]), "policy_unread" in logged_codes(world)) == ([], False)
    with closing(Browser(world)) as browser:
        browser.open()
        response, page = browser.get(f"/policy/{VAULT}")
    assert (response.status, "has not received the policy" in page) == (404, True)


def test_the_page_confirms_only_the_policy_that_it_has_shown(keyed, holder):
    path = f"/policy/{VAULT}"
    assert "You have read all of it" in words(holder.get(path)[1])
    complete(keyed, change_policy(keyed, book=BOOK), "bc")
    keyed.announce("a")
    assert f"that you have not read Token USDC on Ethereum {USDC_TEXT}" in words(holder.get(path)[1])
    stale = holder.hidden(path)
    complete(keyed, change_policy(keyed, book=WITH_SHOP), "bc")
    keyed.announce("a")
    assert holder.post(path, **stale)[0].status >= 400
    assert seen_policies.find_unread(keyed.store("a"), VAULT, WITH_SHOP) == WITH_SHOP
    assert holder.post(path, **holder.hidden(path))[0].status == 303
    assert not seen_policies.find_unread(keyed.store("a"), VAULT, WITH_SHOP)


def test_reviewing_a_rule_shows_what_its_names_stand_for(keyed, holder):
    complete(keyed, change_policy(keyed, book=WITH_SHOP), "bc")
    keyed.announce("a")
    write_policies(keyed, "version = 7\n" + NAMES.replace("ETH = ", 'USDC = "5", ETH = '))
    printed = keyed.command("a", "policy").output
    write_policies(keyed, "version = 7\n")
    form = LIMIT | {"any_recipient": "", "to": "payroll", "asset_1": "USDC", "most_1": "1", "per_day_1": "2"}
    page = words(holder.post("/rules/review", token=holder.token, **form)[1])
    for text in (printed, page):
        assert f"Recipient payroll: {PAYEE_TEXT} on Ethereum (not yet confirmed" in text
        assert f"{USDC_TEXT}, 6 decimals" in text
    assert (SHOP.address in printed, SHOP.address in page) == (True, False)


def test_a_change_from_a_missing_address_book_shows_every_entry(store):
    old = vault_policy(book=AttachedAddressBook(bytes(32)))
    asked = replace(request("PolicyChange"), policy=old, new_policy=vault_policy(book=BOOK))
    seen_policies.record_approved(store, asked)
    assert not seen_policies.find_unread(store, asked.intent.vault_id, BOOK)


def test_the_policy_in_force_is_found_by_its_hash_in_the_history_or_in_a_request(store, monkeypatch):
    def find(policy):
        return seen_policies.find_policy(store, SimpleNamespace(vault_id=VAULT, policy_hash=policy.hash()))

    old, new, requested = (vault_policy(required_approvals=count) for count in (1, 2, 3))
    incomplete = vault_policy(book=AttachedAddressBook(bytes(32)))
    entries = [
        SimpleNamespace(new_policy="", policy=each.encode().decode()) for each in (old, new, incomplete)
    ]
    monkeypatch.setattr(store.history, "digests", lambda _: ["digest"])
    monkeypatch.setattr(store.history, "get", lambda _: entries)
    assert [find(each) for each in (new, requested, incomplete)] == [new, None, None]
    monkeypatch.setattr(store.requests, "find_policy", lambda _: requested.encode().decode())
    assert find(requested) == requested
