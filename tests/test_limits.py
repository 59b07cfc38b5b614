"""The manual's table of limits equals the code's constants, and each limit has a test at its edge.

This module also has the edge tests that belong to no other feature's tests.
"""

import json
import re
from dataclasses import replace
from pathlib import Path
from pkgutil import resolve_name
from unittest.mock import MagicMock

import pytest
from django.urls import reverse

from quorate.console import selectors as console_selectors
from quorate.rpc import views as rpc_views
from quorate.rpc.errors import RpcError
from signers.checks.rules import local_policy
from signers.errors import NodeError
from signers.store import backup_records
from signers.store import store as node_store
from signers.wallets import signer as wallet_signer
from signers.wallets.sync_messages import WalletCeremonyRequest, WalletSyncResponse
from signers.workflow.ceremonies import admission
from signers.workflow.sync import outbox
from tests.chains.evm_builders import BOOK
from tests.quorate.console.conftest import ann, coordinator
from tests.signers.conftest import _world_template, world
from tests.signers.world import ASK_POLICY, now_ms
from tests.tss.simulation import SYSTEM
from tests.vaults.api.callers import register
from tests.vaults.conftest import tenant
from tests.wire import builders
from tests.wire.outside_builders import approver
from tss.nodes import handlers
from vaults import services as vaults
from vaults.errors import ServiceError
from vaults.models import Node, Vault
from vaults.services import groups
from wire.codec.fields import WireError
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload
from wire.node_api.node_request_signature import sign_request, verify_request
from wire.policy import address_book
from wire.policy.address_book import AddressBook, NamedContract
from wire.policy.attachments import attachment_hash, is_attachment
from wire.policy.contract_descriptors import ContractDescriptors
from wire.policy.vault_policy import VaultPolicy
from wire.signing.signed_request import SignedHttpRequest, SignedRequestChain

__all__ = ["_world_template", "ann", "coordinator", "tenant", "world"]

TESTS = Path(__file__).resolve().parent
UNITS = {"KiB": 1 << 10, "MiB": 1 << 20, "Days": 24 * 3600 * 1000, "Seconds": 1000}
OPEN = "wire.node_api.open_request_limits:MAX_OPEN_REQUESTS"
SIGN_RESERVE = f"{OPEN} + wire.node_api.open_request_limits:RESERVED_FOR_SIGN"
OTHER_RESERVE = f"{SIGN_RESERVE} + wire.node_api.open_request_limits:RESERVED_FOR_OTHER_TYPES"
COMMENTS_TEST = "tss/api/test_comments.py::test_bad_and_excess_comments_are_refused"
OPEN_TEST = (
    "tss/services/test_open_request_limits.py::"
    "test_each_request_type_is_admitted_up_to_its_count_and_size_limit"
)
# The rows of the table in their order: the start of the label, the constant, and the test at the edge. A test
# without a file is in this module.
LIMITS = [
    (
        "Holders in a group",
        "mpc.session:MAX_PARTICIPANTS",
        "mpc/test_session.py::test_the_number_of_participants_is_bounded",
    ),
    (
        "Holders in a group that",
        "mpc.session:MAX_PAIRED",
        "mpc/test_session.py::test_pairs_need_secp256k1_and_a_group_of_at_most_32",
    ),
    (
        "Groups in a vault",
        "wire.policy.policy_statement:MAX_GROUPS",
        "test_a_group_above_the_limit_per_vault_is_refused",
    ),
    (
        "Recipients",
        "wire.policy.address_book:MAX_RECIPIENTS",
        "wire/policy/test_recipient_names.py::test_an_address_book_has_at_most_5000_recipients",
    ),
    (
        "Tokens",
        "wire.policy.address_book:MAX_TOKENS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Contracts",
        "wire.policy.address_book:MAX_CONTRACTS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Size of an address book",
        "wire.policy.attachments:MAX_ATTACHMENT_BYTES",
        "test_an_attachment_above_3_mib_is_refused",
    ),
    (
        "Descriptors of",
        "wire.policy.contract_descriptors:MAX_DOCUMENTS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Functions and messages",
        "wire.policy.contract_descriptors:MAX_FORMATS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Size of a contract's",
        "chains.erc7730.descriptor:MAX_BYTES",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Size of all descriptors",
        "wire.policy.contract_descriptors:MAX_TOTAL_BYTES",
        "test_descriptors_above_the_total_size_limit_are_refused",
    ),
    (
        "Spending tiers",
        "wire.policy.vault_policy:MAX_SPENDING_TIERS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Approvers in a policy",
        "wire.policy.approvers:MAX_APPROVERS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Entries in a policy's",
        "wire.policy.vault_policy:MAX_CALLS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Watched addresses",
        "chains.bitcoin.change_outputs:MAX_INDEX",
        "chains/bitcoin/test_ownership.py::test_an_output_is_change_only_at_a_path_that_wallets_scan",
    ),
    (
        "Days until",
        "wire.intents.intent:MAX_LIFETIME_MS",
        "test_a_request_lifetime_above_one_week_is_refused_as_too_long",
    ),
    (
        "Attempts of a request",
        "wire.ceremonies.ceremony_context:MAX_ATTEMPTS",
        "signers/checks/test_approval_checks.py::test_r20_the_last_allowed_attempt_starts",
    ),
    (
        "Vaults in a bulk change",
        "quorate.bulk.new_vaults:MAX_VAULTS",
        "quorate/bulk/test_bulk_changes.py::test_a_bulk_change_has_at_most_400_vaults",
    ),
    (
        "Messages in a Sign",
        "mpc.signing:MAX_ITEMS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Size of all messages",
        "wire.intents.sign_batch:MAX_MESSAGE_BYTES",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Size of all PSBTs",
        "wire.intents.sign_batch:MAX_PSBT_BYTES",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    (
        "Rows in a payout",
        "quorate.evm.transfers.preparation:MAX_ROWS",
        "quorate/payments/test_payout_csv.py::test_a_batch_has_at_most_64_rows",
    ),
    (
        "Outputs of",
        "chains.bitcoin.transfers:MAX_PAYMENTS",
        "quorate/bitcoin/test_output_ids.py::test_ids_must_be_distinct_and_fit_into_the_note_for_a_restore",
    ),
    (
        "Characters in",
        "quorate.bitcoin.transfers.output_ids:MAX_TOTAL_LENGTH",
        "quorate/bitcoin/test_output_ids.py::test_ids_must_be_distinct_and_fit_into_the_note_for_a_restore",
    ),
    (
        "Nonces",
        "quorate.evm.transfers.services:MAX_NONCE_GAP",
        "quorate/payments/test_nonces.py::test_a_nonce_more_than_256_ahead_is_refused",
    ),
    (
        "Blocks in a rescan",
        "quorate.evm.scanning.rescans:MAX_RESCAN_BLOCKS",
        "quorate/deposits/test_api.py::test_a_rescan_needs_a_followed_chain_and_a_bounded_range",
    ),
    ("Comments on a request", "tss.services.comments:MAX_COMMENTS", COMMENTS_TEST),
    ("Characters in a comment", "tss.models.follow_ups:MAX_COMMENT", COMMENTS_TEST),
    (
        "Signed API requests",
        "wire.signing.signed_request:MAX_HTTP_REQUESTS",
        "test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it",
    ),
    ("Open requests, for a Sign in any", OPEN, OPEN_TEST),
    ("Open requests, for a Sign in a vault", SIGN_RESERVE, OPEN_TEST),
    ("Open requests in a vault's", "wire.node_api.open_request_limits:RESERVED_PER_VAULT", OPEN_TEST),
    ("Open requests, for a request", OTHER_RESERVE, OPEN_TEST),
    (
        "Open requests, for a Recovery",
        f"{OTHER_RESERVE} + wire.node_api.open_request_limits:RESERVED_FOR_RECOVERY",
        OPEN_TEST,
    ),
    ("Size of the open requests", "wire.node_api.open_request_limits:MAX_OPEN_BYTES", OPEN_TEST),
    (
        "Concurrent ceremonies that",
        "signers.store.tables.sessions:MAX_SESSIONS",
        "test_a_node_starts_no_key_generation_above_its_session_limit",
    ),
    (
        "Concurrent ceremonies of all",
        "wire.node_api.node_api_limits:MAX_CEREMONIES",
        "tss/sync/test_push_events.py::test_more_signatures_than_a_node_has_room_for_wait_for_their_turn",
    ),
    (
        "Groups whose epoch",
        "wire.node_api.node_api_limits:MAX_EPOCHS",
        "test_a_node_reports_all_its_groups_in_turn",
    ),
    (
        "Share sets whose backup",
        "wire.node_api.node_api_limits:MAX_BACKED_UP",
        "test_a_node_reports_all_its_groups_in_turn",
    ),
    (
        "Cards of other nodes",
        "wire.node_api.node_request_signature:MAX_PEERS",
        "test_the_list_of_peer_cards_is_cut_at_its_limit",
    ),
    (
        "Entries in a node's",
        "signers.store.store:MAX_LOG_ROWS",
        "test_a_full_security_log_drops_its_oldest_entry",
    ),
    (
        "Size of `policy.toml`",
        "signers.checks.rules.toml_file:MAX_FILE_BYTES",
        "test_a_rules_file_above_64_kib_is_refused",
    ),
    (
        "Size of the attachments",
        "signers.store.tables.attachments:MAX_UNAPPROVED_BYTES",
        "tss/nodes/test_policy_attachments.py::test_unapproved_address_books_cannot_fill_the_disk_or_displace_an_approved_one",
    ),
    (
        "Passkeys on a holder's",
        "wire.holders.passkey_credential:MAX_CREDENTIALS",
        "signers/checks/test_passkeys.py::test_r7_invalid_card_changes_and_a_fifth_passkey_are_refused",
    ),
    (
        "Pairings of a node",
        "signers.workflow.holders.pairing:MAX_RUNS_PER_DAY",
        "signers/workflow/test_pairing.py::test_r37_ten_runs_a_day_are_the_limit_also_after_a_restart_and_in_parallel",
    ),
    (
        "Attempts at a request's",
        "signers.store.tables.notification_log:MAX_CODE_ATTEMPTS",
        "signers/workflow/test_notifier.py::test_r33_a_confirmation_code_is_valid_for_one_request_and_three_attempts",
    ),
    (
        "Wrong backup passwords",
        "signers.web.backup_pages:MAX_PASSWORD_ATTEMPTS",
        "signers/web/test_backup_and_freeze_pages.py::test_r30_the_page_accepts_five_wrong_backup_passwords_an_hour",
    ),
    (
        "Desktop notifications",
        "signers.desktop.announcer:MAX_PER_HOUR",
        "signers/desktop/test_notifications.py::test_a_flood_of_requests_is_limited_and_does_not_hide_a_freeze",
    ),
    (
        "Seconds between",
        "wire.node_api.node_request_signature:MAX_SKEW_MS",
        "test_a_node_request_with_over_two_minutes_of_clock_skew_is_refused",
    ),
    (
        "Concurrent ceremonies of a wallet",
        "signers.wallets.signer:_MAX_CEREMONIES",
        "test_a_wallet_signer_runs_at_most_200_ceremonies",
    ),
    (
        "Backups of a wallet's",
        "quorate.waas.services.backups:_MAX_STORED",
        "quorate/waas/test_ceremonies.py::test_only_referenced_backups_and_the_newest_100_others_are_kept",
    ),
    (
        "Asynchronous operations",
        "signers.vertex_api.async_operations:_MAX_PER_USER",
        "signers/vertex_api/test_limits.py::test_a_new_operation_evicts_only_the_same_users_oldest_result",
    ),
    (
        "Size of an API request",
        "config.settings.base:MAX_API_BODY_BYTES",
        "test_an_api_request_above_256_kib_is_refused",
    ),
    (
        "Size of a request's",
        "config.middleware.body_limit:MAX_HEADER_BYTES",
        "test_long_input.py::test_headers_are_measured_before_django_parses_them",
    ),
    (
        "Size of `Accept`",
        "config.middleware.body_limit:MAX_MEDIA_TYPE_BYTES",
        "test_long_input.py::test_headers_are_measured_before_django_parses_them",
    ),
    (
        "Characters in a form",
        "wire.user_input:MAX_TYPED_LENGTH",
        "test_long_input.py::test_a_long_field_does_not_reach_its_view",
    ),
    ("Rows in a page", "vaults.api.pagination:MAX_LIMIT", "test_a_page_size_above_50_is_refused"),
    (
        "Requests in a JSON-RPC",
        "quorate.rpc.views:_MAX_BATCH",
        "test_a_json_rpc_batch_above_100_requests_is_refused",
    ),
    (
        "Waiting `Prefer",
        "foundation.runtime.prefer_wait:MAX_WAITING",
        "tss/api/test_prefer_wait.py::test_the_oldest_waiter_returns_early_when_the_limit_is_exceeded",
    ),
    (
        "Networks",
        "vaults.services.api_keys:_MAX_VALID_IPS",
        "test_an_api_key_with_more_than_100_networks_is_refused",
    ),
    (
        "Active webhook",
        "quorate.webhooks.services:MAX_ENDPOINTS",
        "quorate/webhooks/test_api.py::test_creating_or_enabling_an_endpoint_above_the_active_limit_is_refused",
    ),
    (
        "Headers of a webhook",
        "quorate.webhooks.custom_headers:MAX_HEADERS",
        "quorate/webhooks/test_custom_headers.py::test_the_largest_headers_are_delivered",
    ),
    (
        "Characters in such a header",
        "quorate.webhooks.custom_headers:MAX_VALUE",
        "quorate/webhooks/test_custom_headers.py::test_the_largest_headers_are_delivered",
    ),
    (
        "Events in one resend",
        "quorate.webhooks.services:MAX_RESENT",
        "quorate/webhooks/test_delivery.py::test_a_resend_is_refused_if_it_has_too_many_events",
    ),
    (
        "`total_count`",
        "quorate.webhooks.selectors:MAX_TOTAL",
        "quorate/webhooks/test_api.py::test_endpoints_and_events_are_filtered_and_listed_newest_first",
    ),
    (
        "Passkeys of an account",
        "quorate.accounts.services.passkeys:MAX_PASSKEYS",
        "quorate/accounts/test_login.py::test_an_account_has_at_most_ten_passkeys",
    ),
    (
        "Vaults on",
        "quorate.console.selectors:_LIST_LIMIT",
        "test_a_vault_list_above_its_limit_suggests_searching_by_name",
    ),
    ("Pages of the inbox", "quorate.console.views:_MAX_PAGE", "test_an_inbox_page_above_1000_returns_404"),
]


def test_the_table_of_limits_has_the_values_of_the_code():
    page = (TESTS.parent / "docs/reference/limits.md").read_text()
    rows = [row for row in re.findall(r"^\| (.+?) \| (.+?) \|", page, re.M) if row[0] != "Limit"]
    for (label, shown), (start, constants, _) in zip(rows, LIMITS, strict=True):
        assert label.startswith(start)
        number, _, unit = shown.replace(",", "").partition(" ")
        factor = UNITS[unit] if unit else UNITS.get(label.split()[0], 1)
        assert int(number) * factor == sum(map(resolve_name, constants.split(" + "))), label


def test_each_limit_has_a_test():
    for _, _, test in LIMITS:
        file, _, name = test.rpartition("::")
        assert f"def {name}(" in (TESTS / (file or __file__)).read_text(), test


def address(number):
    return f"0x{number + 1:040d}"


def book_with_tokens(count):
    tokens = (replace(BOOK.tokens[0], contract=address(n), symbol=f"T{n}") for n in range(count))
    return AddressBook.parse(AddressBook(tokens=tuple(tokens)).encode())


def book_with_contracts(count):
    names = (recipient.name for recipient in builders.many_recipients(count))
    contracts = (NamedContract(name, "chain 1", address(n)) for n, name in enumerate(names))
    return AddressBook.parse(AddressBook(contracts=tuple(contracts)).encode())


def policy_with_tiers(count):
    tiers = [{"above": {"ETH": str(n + 1)}, "approvals": n + 3} for n in range(count)]
    return VaultPolicy.from_json({**builders.policy().to_json(), "spending": tiers})


def policy_with_approvers(count):
    approvers = [approver(each.name).to_json() for each in builders.many_recipients(count)]
    return VaultPolicy.from_json({**builders.policy().to_json(), "approvers": approvers})


def policy_with_calls(count):
    call = {"contract": "Pool", "arguments": {}, "payable": False, "suffix": False}
    calls = [call | {"function": f"claim{n}()"} for n in range(count)]
    return VaultPolicy.from_json({**builders.policy().to_json(), "book": {"hash": "00" * 32}, "calls": calls})


def descriptors_of(*documents):
    return ContractDescriptors.from_json({"v": 1, "documents": list(documents)})


def abi_with(functions):
    return json.dumps([{"type": "function", "name": f"claim{n}"} for n in range(functions)])


def batch_of(*sizes):
    items = tuple(BatchItem(bytes(size), (n,)) for n, size in enumerate(sizes))
    return SignBatch.from_json(SignBatch("ed25519", "none", items).to_json())


def psbt_beside(kind, size):
    payloads = SignPayload(kind, b"x"), SignPayload("psbt", bytes(size - 1))
    return SignBatch.from_json(SignBatch("ecdsa", "none", (BatchItem(bytes(32)),), payloads).to_json())


def chain_of(count):
    return SignedRequestChain.parse(SignedRequestChain((SignedHttpRequest(b"x", b"y"),) * count).encode())


@pytest.mark.parametrize(
    ("parse", "limit"),
    [
        pytest.param(book_with_tokens, 100, id="tokens"),
        pytest.param(book_with_contracts, 500, id="contracts"),
        pytest.param(lambda count: descriptors_of(*map(abi_with, range(count))), 32, id="descriptors"),
        pytest.param(lambda count: descriptors_of(abi_with(count)), 1000, id="functions"),
        pytest.param(lambda size: descriptors_of(abi_with(1).ljust(size)), 1 << 20, id="size of descriptors"),
        pytest.param(policy_with_calls, 64, id="calls"),
        pytest.param(policy_with_tiers, 16, id="spending tiers"),
        pytest.param(policy_with_approvers, 32, id="approvers"),
        pytest.param(lambda count: batch_of(*[1] * count), 64, id="messages"),
        pytest.param(lambda size: batch_of(1, size - 1), 96 * 1024, id="size of the messages"),
        pytest.param(lambda size: psbt_beside("psbt", size), 224 * 1024, id="size of the PSBTs"),
        pytest.param(lambda size: psbt_beside("raw", size), 96 * 1024, id="size of mixed payloads"),
        pytest.param(chain_of, 32, id="signed API requests"),
    ],
)
def test_lists_in_signed_objects_are_accepted_at_their_limit_and_refused_above_it(parse, limit):
    parse(limit)
    with pytest.raises(WireError, match=f"{limit}|{limit:,}"):
        parse(limit + 1)


def test_descriptors_above_the_total_size_limit_are_refused(monkeypatch):
    descriptors = descriptors_of(abi_with(1))
    book = AddressBook(contracts=(NamedContract("Pool", "chain 1", address(0), descriptors.hash),))
    book = book.with_descriptors([descriptors])
    monkeypatch.setattr(address_book, "MAX_TOTAL_BYTES", len(descriptors.encode()))
    book.check_descriptors(AddressBook())
    monkeypatch.setattr(address_book, "MAX_TOTAL_BYTES", len(descriptors.encode()) - 1)
    with pytest.raises(WireError, match="MiB of descriptors"):
        book.check_descriptors(AddressBook())


def test_an_attachment_above_3_mib_is_refused():
    texts = ("x" * size for size in (3 << 20, (3 << 20) + 1))
    assert [is_attachment(text, attachment_hash(text)) for text in texts] == [True, False]


def test_a_node_request_with_over_two_minutes_of_clock_skew_is_refused():
    call = {"node_id": "node", "method": "POST", "path": "/", "time": 10**9, "body": b""}
    signature = bytes.fromhex(sign_request(builders.signer("alice"), **call)["X-Quorate-Signature"])
    key = bytes(builders.signing_key("alice").verify_key)
    for skew in (-120_001, -120_000, 120_000, 120_001):
        assert verify_request(key, **call, signature=signature, now=10**9 + skew) == (abs(skew) == 120_000)


def test_a_rules_file_above_64_kib_is_refused(tmp_path):
    path = tmp_path / "policy.toml"
    path.write_text(ASK_POLICY.ljust(1 << 16, "\n"))
    assert local_policy.load_policy(path, "https://example.com").rules
    path.write_text(path.read_text() + "\n")
    with pytest.raises(NodeError, match="larger than"):
        local_policy.load_policy(path, "https://example.com")


def test_a_json_rpc_batch_above_100_requests_is_refused():
    assert len(rpc_views._parse_body(json.dumps([{}] * 100).encode())) == 100
    with pytest.raises(RpcError, match="1 to 100"):
        rpc_views._parse_body(json.dumps([{}] * 101).encode())


def test_a_request_lifetime_above_one_week_is_refused_as_too_long(world):
    now, week = now_ms(), 7 * UNITS["Days"]
    requests = [world.open_request(not_before=now, expires=now + lifetime) for lifetime in (week, week + 1)]
    world.sync("a")
    codes = [world.store("a").requests.get(each.digest).code for each in requests]
    # The first request passes the fixed limit, and then meets the shorter lifetime in this vault's policy.
    assert codes == ["lifetime_above_policy", "lifetime_too_long"]


def test_a_node_starts_no_key_generation_above_its_session_limit(world, monkeypatch):
    world.approve(world.open_request())
    for room in (0, 1):
        monkeypatch.setattr(admission, "MAX_SESSIONS", room)
        for name in (*world.names, "a"):
            world.sync(name)
        assert len(world.store("a").sessions.not_closed()) == room


def test_a_full_security_log_drops_its_oldest_entry(world, monkeypatch):
    monkeypatch.setattr(node_store, "MAX_LOG_ROWS", 3)
    for code in "abcd":
        world.store("a").log(code, "")
    assert [entry.code for entry in world.store("a").log_entries()] == ["b", "c", "d"]


@pytest.mark.parametrize("count", [256, 257, 600])
def test_a_node_reports_all_its_groups_in_turn(world, monkeypatch, count):
    store, names = world.store("a"), [f"{number:064x}" for number in range(count)]
    monkeypatch.setattr(store.shares, "epochs", lambda: dict.fromkeys(names, 1))
    backup_records.record_backup_event(store, backup_records.BACKUP, names, 1)
    epochs, backed_up = set(), set()
    for minute in range(-(-count // 256)):
        for module in (outbox, backup_records):
            monkeypatch.setattr(module, "clock", lambda minute=minute: (7 + minute) * 60_000)
        body = outbox.SyncOutbox().body(store)
        assert len(body["epochs"]) == len(body["backups"]["backup"]["sets"]) == 256
        epochs.update(body["epochs"])
        backed_up.update(body["backups"]["backup"]["sets"])
    assert epochs == backed_up == set(names)


def test_a_wallet_signer_runs_at_most_200_ceremonies(monkeypatch):
    signer = wallet_signer.WalletSigner(MagicMock(), None, None, None)
    offered = tuple(WalletCeremonyRequest(str(number), None, "", "") for number in range(201))
    monkeypatch.setattr(wallet_signer, "_AT_CAPACITY_PAUSE_S", 0)
    response = WalletSyncResponse(offered, (), ())
    monkeypatch.setattr(signer, "_send_sync", lambda *_, **__: response)
    # The ceremonies that start never end.
    monkeypatch.setattr(signer, "_handle_request", lambda request: None)
    signer.sync_once(0)
    assert signer._running == {str(number) for number in range(200)}


def test_a_group_above_the_limit_per_vault_is_refused(tenant, monkeypatch):
    monkeypatch.setattr(groups, "MAX_GROUPS", 2)
    vault = tenant.vault()
    tenant.group(vault)
    tenant.group(vault)
    with pytest.raises(ServiceError, match="at most 2 groups"):
        vaults.create_group(
            actor=SYSTEM,
            vault=Vault.objects.get(),
            type="MainGroup",
            participants=2,
            threshold=2,
            holders=[vaults.HolderChoice(node.pk) for node in Node.objects.all()[:2]],
        )


def test_an_api_request_above_256_kib_is_refused(tenant):
    body = json.dumps({"name": "Treasury", "vault_type": "Org-Controlled"}).encode()
    calls = [
        tenant.client.sign("POST", "/wallets/mpc/vaults", body=body.ljust(size))
        for size in (262_144, 262_145)
    ]
    assert [tenant.client.send(call).status < 400 for call in calls] == [True, False]


def test_a_page_size_above_50_is_refused(tenant):
    assert [tenant.client.get("/wallets/mpc/projects", f"limit={rows}").status for rows in (50, 51)] == [
        200,
        400,
    ]


def test_an_api_key_with_more_than_100_networks_is_refused(tenant):
    networks = [f"192.0.2.{number}" for number in range(101)]
    with pytest.raises(ServiceError, match="at most 100"):
        register(tenant, valid_ips=networks)
    assert len(register(tenant, valid_ips=networks[1:]).valid_ips) == 100


def test_the_list_of_peer_cards_is_cut_at_its_limit(coordinator, monkeypatch):
    monkeypatch.setattr(
        handlers, "authenticate", lambda _: Node.objects.get(pk=coordinator.signers[0].node_id)
    )
    for limit in (2, 1):
        monkeypatch.setattr(handlers, "MAX_PEERS", limit)
        peers = handlers.handle_peers(handlers.NodeRequest("", "", 0, b"", b"{}"))["peers"]
        assert len(peers) == limit


def test_a_vault_list_above_its_limit_suggests_searching_by_name(coordinator, ann, monkeypatch):
    vaults.create_vault(
        actor=SYSTEM, organisation=coordinator.vault.organisation, name="New", type="Org-Controlled"
    )
    for limit in (2, 1):
        monkeypatch.setattr(console_selectors, "_LIST_LIMIT", limit)
        assert (b"Search by name to find" in ann.get(reverse("admin:vaults")).content) == (limit == 1)


def test_an_inbox_page_above_1000_returns_404(ann):
    assert [ann.get(reverse("admin:inbox"), {"page": page}).status_code for page in (1000, 1001)] == [
        200,
        404,
    ]
