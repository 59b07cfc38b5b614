"""The routes of the REST API, and existing and unknown ids for their parameters."""

import re
import uuid
from collections.abc import Iterator

import pytest
from django.urls import URLPattern, URLResolver, get_resolver
from django.utils import timezone

from quorate.cobo.models import Entry, Wallet
from quorate.dashboard.models import BulkChange
from quorate.deposits.models import Deposit
from quorate.payments.models import Account, Attempt, Transfer, WatchedAddress
from tests.quorate.deposits.sweeping import create_finished_sweep
from tests.tss.request_helpers import create_member
from tests.vaults.conftest import ACTOR, Tenant
from vaults.services import create_read_token

_PARAMETER = re.compile(r"<id:(\w+)>")
UNKNOWN = {
    "project_id": "00000000-0000-4000-8000-000000000001",
    "vault_id": "00000000-0000-4000-8000-000000000002",
    "key_share_holder_group_id": "00000000-0000-4000-8000-000000000003",
    "tss_request_id": "20240711114129000132315000003970",
    "tss_node_id": "quoNobody",
    "endpoint_id": "00000000-0000-4000-8000-000000000004",
    "event_id": "00000000-0000-4000-8000-000000000005",
    "transfer_id": "00000000-0000-4000-8000-000000000006",
    "deposit_id": "00000000-0000-4000-8000-000000000007",
    "sweep_id": "00000000-0000-4000-8000-000000000008",
    "wallet_id": "00000000-0000-4000-8000-000000000009",
    "transaction_id": "00000000-0000-4000-8000-00000000000a",
    "member_id": "00000000-0000-4000-8000-00000000000b",
    "api_key_id": "00000000-0000-4000-8000-00000000000c",
    "token_id": "00000000-0000-4000-8000-00000000000d",
    "bulk_change_id": "00000000-0000-4000-8000-0000000000b1",
    "address": "0x" + "22" * 20,
}


def patterns(resolver: URLResolver, prefix: str = "") -> Iterator[tuple[str, URLPattern]]:
    for entry in resolver.url_patterns:
        path = prefix + str(entry.pattern)
        if isinstance(entry, URLResolver):
            yield from patterns(entry, path)
        else:
            yield path, entry


def routes() -> list[tuple[str, str]]:
    """(method, path after /v2 with its parameters) of everything under /v2, from the URL map."""
    found = [
        (method, path.removeprefix("v2").replace("<cobo_id:", "<id:"))
        for path, entry in patterns(get_resolver())
        if path.startswith("v2/")
        for method in entry.callback.view_class.operations  # type: ignore[attr-defined]
        if path != "v2/openapi.json"  # anybody's
    ]
    assert len(found) >= 20
    return found


def insert_transfer(user: Tenant, vault_id: str, request_id: str) -> str:
    """Store a transfer directly, because these vaults have no key with which the API could create one."""
    account = Account.objects.create(vault_id=vault_id, chain_id=1, address="0x" + "11" * 20, path=[])
    transfer = Transfer.objects.create(
        organisation=user.organisation,
        vault_id=vault_id,
        account=account,
        nonce_allocated=True,
        state="Confirmed",
        **dict.fromkeys(("nonce", "value", "decimals", "amount"), 0),
    )
    Attempt.objects.create(transfer=transfer, request_id=request_id, max_cost=0)
    return str(transfer.pk)


def insert_deposit(user: Tenant, vault_id: str) -> str:
    deposit = Deposit.objects.create(
        id=uuid.uuid4(),
        organisation=user.organisation,
        vault_id=vault_id,
        address=WatchedAddress.objects.create(vault_id=vault_id, index=0, address="0x" + "11" * 20),
        state="Confirmed",
        internal=False,
        mined_at=timezone.now(),
        **dict.fromkeys(("chain_id", "position", "decimals", "amount", "block_number"), 1),
    )
    return str(deposit.pk)


def insert_wallet(user: Tenant, vault_id: str) -> dict[str, str]:
    wallet = Wallet.objects.create(id=uuid.uuid4(), vault_id=vault_id)
    watched = WatchedAddress.objects.create(vault_id=vault_id, index=1, address=f"0x{wallet.pk.hex:0>40}")
    wallet.addresses.create(watched=watched, chain_id=1)
    details = {"source": {"address": ""}, "destination": {"address": ""}, "initiator_type": "External"}
    values = {"type": "Deposit", "status": "Completed", "chain_id": "ETH", "details": details}
    entry = Entry.objects.create(id=uuid.uuid4(), organisation=user.organisation, wallet=wallet, **values)
    return {"wallet_id": str(wallet.pk), "address": watched.address, "transaction_id": str(entry.pk)}


def insert_bulk_change(organisation, vault_id) -> str:
    """Store a bulk change that has ended without a request."""
    change = BulkChange.objects.create(organisation=organisation, type="Refresh")
    change.items.create(vault_id=vault_id, group_type="MainGroup", task="", problem="The group was busy.")
    return str(change.pk)


def ids_of(user: Tenant) -> dict[str, str]:
    vault_id = user.vault()
    group_id = user.group(vault_id)
    endpoint_id, request_id = user.endpoint(), user.request(vault_id, group_id)
    member = create_member(user, f"member-{uuid.uuid4()}", "approver")
    return {
        **insert_wallet(user, vault_id),
        "member_id": str(member.pk),
        "api_key_id": str(user.api_key.pk),
        "token_id": str(create_read_token(actor=ACTOR, member=member, name="wall").token.pk),
        "bulk_change_id": insert_bulk_change(user.organisation, vault_id),
        "deposit_id": insert_deposit(user, vault_id),
        "transfer_id": insert_transfer(user, vault_id, request_id),
        "sweep_id": str(create_finished_sweep(vault_id).pk),
        "endpoint_id": endpoint_id,
        "event_id": user.event(endpoint_id),
        "project_id": user.project(),
        "vault_id": vault_id,
        "key_share_holder_group_id": group_id,
        "tss_request_id": request_id,
        "tss_node_id": user.node_ids[0],
    }


def with_unknown_ids(path: str) -> str:
    """Return the path with ids that do not exist."""
    return _PARAMETER.sub(lambda match: UNKNOWN[match[1]], path)


@pytest.fixture
def policy_path(tenant: Tenant) -> str:
    return f"/vaults/{tenant.vault()}/policy"


def groups_path(vault_id: str) -> str:
    return f"/wallets/mpc/vaults/{vault_id}/key_share_holder_groups"
