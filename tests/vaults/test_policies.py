"""Vault policies: the first is set before there is a key, and each later one needs a request (R12)."""

import json
import tomllib
from typing import Any

import pytest
from django.conf import settings

from bin._bootstrap import ROOT
from foundation.audit.sequencer import current_rows
from tests.chains.evm_builders import BOOK
from tests.vaults.api.callers import in_parallel
from tests.vaults.api.endpoints import policy_path
from tests.vaults.client import Client
from tests.vaults.conftest import ACTOR, Tenant
from tests.wire.builders import many_recipients
from tss.models import TssRequest
from tss.services import guarded_group_changes
from vaults import selectors, services
from vaults.errors import ServiceError
from vaults.models import PolicyAttachment, RootKey, Vault
from vaults.scopes import READ_SCOPES
from wire.intents.intent import REQUEST_TYPES
from wire.policy.address_book import AddressBook
from wire.policy.vault_policy import VaultPolicy

__all__ = ["policy_path"]

# The database decides these races and refusals: both databases have to.

DAY_MS = 24 * 3600 * 1000
# A new vault lets nobody ask for the others: whole private keys go in and out there.
ON = [type for type in REQUEST_TYPES if type not in ("Import", "Export", "Erase")]


@pytest.mark.core
def test_a_new_vault_has_the_default_policy(tenant: Tenant, policy_path: str) -> None:
    shown = tenant.client.get(policy_path).json
    assert set(shown) == {"vault_id", "policy", "policy_hash", "canonical"}
    policy = VaultPolicy.parse(shown["canonical"].encode())
    assert (policy.to_json(), policy.hash().hex()) == (shown["policy"], shown["policy_hash"])
    assert policy == VaultPolicy(
        vault_id=shown["vault_id"],
        # Approvers decide, auditors read: neither asks.
        creators=dict.fromkeys(ON, ("admin", "operator", "robot")),
        request_lifetime=settings.QUORATE["REQUEST_LIFETIME_MS"],
        required_approvals=2,
        erase_grace=DAY_MS,
        shared_nodes=True,
        erase_after_backup=True,
    )


def test_individual_policy_rules_can_be_edited_before_the_vault_has_a_key(
    tenant: Tenant, policy_path: str
) -> None:
    before = tenant.client.get(policy_path).json["policy"]
    changes = {"required_approvals": 3, "shared_nodes": False}
    reply = tenant.client.put(policy_path, changes)
    assert reply.status == 200
    assert reply.json == tenant.client.get(policy_path).json
    # Nothing preceded it: no key was ever under another policy.
    assert reply.json["policy"] == before | changes | {"predecessor": ""}
    audited = json.loads(current_rows().get(act="vault.policy_changed").detail)
    assert audited == {"policy_hash": reply.json["policy_hash"], "policy": reply.json["policy"]}


def test_r35_each_list_of_the_address_book_is_replaced_separately(tenant: Tenant, policy_path: str) -> None:
    book = BOOK.to_json()
    assert (
        tenant.client.put(policy_path, {"book": {"payees": book["payees"]}}).json["policy"]["book"]["tokens"]
        == []
    )
    assert tenant.client.put(policy_path, {"book": {"tokens": book["tokens"]}}).json["policy"]["book"] == book
    spending = [{"above": {"ETH": "1", "USDC": "5"}, "approvals": 3}]
    assert tenant.client.put(policy_path, {"spending": spending}).json["policy"]["spending"] == spending
    # What it counts in must stay known.
    assert tenant.client.put(policy_path, {"book": {"tokens": []}}).error == (
        400,
        2006,
        "spending[0].above.USDC",
    )
    bare = {"book": {"payees": [], "tokens": []}, "spending": []}
    assert not {"book", "spending"} & set(tenant.client.put(policy_path, bare).json["policy"])


def test_creators_are_replaced_as_a_whole(tenant: Tenant, policy_path: str) -> None:
    creators = {"KeyGen": ["admin"], "Refresh": ["admin", "robot"]}
    assert tenant.client.put(policy_path, {"creators": creators}).json["policy"]["creators"] == creators


def test_r12_export_creators_and_export_approvals_must_be_set_together(
    tenant: Tenant, policy_path: str
) -> None:
    exporting = {"creators": {"Export": ["admin"]}}
    assert tenant.client.put(policy_path, exporting).error == (400, 2006, "export_approvals")
    assert tenant.client.put(policy_path, {"export_approvals": 3}).error == (400, 2006, "export_approvals")
    shown = tenant.client.put(policy_path, exporting | {"export_approvals": 3})
    assert shown.json["policy"]["export_approvals"] == 3
    # Who takes the right away need not know of the number.
    without = tenant.client.put(policy_path, {"creators": {"KeyGen": ["admin"]}})
    assert "export_approvals" not in without.json["policy"]


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        # R12: one approval decides nothing, zero even less.
        ({"required_approvals": 0}, "required_approvals"),
        ({"required_approvals": 1}, "required_approvals"),
        ({"required_approvals": 101}, "required_approvals"),
        ({"required_approvals": "2"}, "required_approvals"),
        ({"required_approvals": True}, "required_approvals"),
        ({"request_lifetime": 59_999}, "request_lifetime"),
        ({"request_lifetime": 7 * DAY_MS + 1}, "request_lifetime"),
        ({"erase_grace": -1}, "erase_grace"),
        ({"erase_grace": 90 * DAY_MS + 1}, "erase_grace"),
        # Three days and two, in seconds.
        ({"request_lifetime": 259_200}, "request_lifetime"),
        ({"erase_grace": 172_800}, "erase_grace"),
        ({"shared_nodes": "no"}, "shared_nodes"),
        ({"creators": []}, "creators"),
        ({"creators": {"keygen": ["admin"]}}, "creators.keygen"),
        ({"creators": {"KeyGen": ["auditor"]}}, "creators.KeyGen[0]"),
        ({"creators": {"KeyGen": ["admin", "admin"]}}, "creators.KeyGen"),
        ({"book": {"payees": [{"name": "a", "chain": "chain 1"}]}}, "book.payees[0].address"),
        ({"book": {"people": []}}, "book.people"),
        ({"book": []}, "book"),
        ({"spending": {"ETH": "5"}}, "spending"),
    ],
)
def test_r12_a_policy_value_out_of_range_is_refused(
    tenant: Tenant, policy_path: str, changes: dict[str, Any], field: str
) -> None:
    before = tenant.client.get(policy_path).json
    assert tenant.client.put(policy_path, changes).error == (400, 2006, field)
    assert tenant.client.get(policy_path).json == before


@pytest.mark.core
@pytest.mark.parametrize("field", ["v", "vault_id", "predecessor", "required_aproval"])
def test_read_only_and_unknown_policy_fields_are_refused(
    tenant: Tenant, policy_path: str, field: str
) -> None:
    before = tenant.client.get(policy_path).json
    assert tenant.client.put(policy_path, {"erase_grace": 0, field: 3}).error == (400, 2006, field)
    assert tenant.client.get(policy_path).json == before


def test_r12_a_policy_edit_is_refused_while_a_key_gen_request_is_open(tenant: Tenant) -> None:
    vault_id = tenant.vault()
    path = f"/vaults/{vault_id}/policy"
    request_id = tenant.request(vault_id, tenant.group(vault_id))
    refused = tenant.client.put(path, {"erase_grace": 0})
    assert refused.error == (400, 2029, "")
    assert request_id in refused.json["error_message"]
    assert "request a policy change once the vault has a key" in refused.json["error_message"]
    assert (
        tenant.client.post(f"/wallets/mpc/vaults/{vault_id}/tss_requests/{request_id}/cancel").status == 201
    )
    assert tenant.client.put(path, {"erase_grace": 0}).status == 200


def test_r12_a_key_gen_racing_a_policy_edit_always_names_the_current_policy(tenant: Tenant) -> None:
    """Asking for the key and changing its first policy at once: whoever comes second sees the other."""
    for turn in range(20):
        vault_id = tenant.vault()
        group_id = tenant.group(vault_id)
        change = tenant.client.sign("PUT", f"/vaults/{vault_id}/policy", body={"erase_grace": 0})
        ask = tenant.client.sign(
            "POST", f"/wallets/mpc/vaults/{vault_id}/tss_requests", body=tenant.key_gen_body(group_id)
        )
        replies = in_parallel(tenant.client, [change, ask] if turn % 2 else [ask, change])
        assert sorted(reply.status for reply in replies) in ([200, 201], [201, 400])
        assert TssRequest.objects.get(vault_id=vault_id).policy == Vault.objects.get(pk=vault_id).policy


def test_r12_a_direct_policy_edit_is_refused_once_the_vault_has_a_key(
    tenant: Tenant, policy_path: str
) -> None:
    RootKey.objects.create(vault=Vault.objects.get(), curve="ED25519", root_extended_public_key="xpub")
    refused = tenant.client.put(policy_path, {"erase_grace": 0})
    assert refused.error == (400, 2029, "")
    assert "PolicyChange" in refused.json["error_message"]


def test_r12_a_policy_edit_is_refused_if_the_vault_got_its_key_after_it_was_read(
    tenant: Tenant, policy_path: str
) -> None:
    """It waited for the vault while the KeyGen was published: what it read then no longer counts."""
    read = selectors.get_vault(organisation=tenant.organisation, vault_id=str(Vault.objects.get().pk))
    RootKey.objects.create(vault=read, curve="ED25519", root_extended_public_key="xpub")
    with pytest.raises(ServiceError, match="The vault already has a key"):
        guarded_group_changes.set_first_policy(actor=ACTOR, vault=read, changes={"erase_grace": 0})


def test_a_read_only_api_key_cannot_edit_the_policy(tenant: Tenant, policy_path: str) -> None:
    key = services.generate_api_key(
        actor=ACTOR, organisation=tenant.organisation, name="reader", scopes=READ_SCOPES
    )
    reader = Client(key.secret)
    assert reader.get(policy_path).status == 200
    assert reader.put(policy_path, {"erase_grace": 0}).error == (403, 2025, "")


def test_r17_the_default_request_lifetime_exceeds_the_longest_example_rule_delay_by_a_day() -> None:
    rules = tomllib.loads((ROOT / "signers/checks/policy.example.toml").read_text())["rule"]
    longest = max(rule.get("delay", 0) for rule in rules)
    assert longest >= 86_400
    # A day at least is left to look and to approve.
    assert settings.QUORATE["REQUEST_LIFETIME_MS"] >= (longest + 86_400) * 1000


def test_an_address_book_of_5000_recipients_is_stored_and_survives_other_edits(
    tenant: Tenant, policy_path: str
) -> None:
    book = AddressBook(many_recipients(5000), BOOK.tokens)
    assert len(book.encode()) > settings.MAX_API_BODY_BYTES
    assert tenant.client.put(policy_path, {"book": book.to_json()}).status == 200
    assert tenant.client.put(policy_path, {"erase_grace": 0}).status == 200
    shown = tenant.client.get(policy_path).json
    assert shown["policy"]["book"] == book.to_json()
    assert json.loads(shown["canonical"])["book"] == {"hash": book.hash.hex()}
    assert PolicyAttachment.objects.get().content == book.encode().decode()

    # A hash could name the address book of another vault.
    by_hash = tenant.client.put(policy_path, {"book": {"hash": book.hash.hex()}})
    assert by_hash.error == (400, 2006, "book.hash")
    emptied = tenant.client.put(policy_path, {"book": {"payees": []}}).json
    assert json.loads(emptied["canonical"])["book"] == emptied["policy"]["book"]


def test_only_a_request_with_an_address_book_may_have_a_large_body(tenant: Tenant, policy_path: str) -> None:
    path, policy = (
        policy_path.replace("policy", "requests"),
        {"book": AddressBook(many_recipients(4000)).to_json()},
    )
    assert (
        "no active Main group"
        in tenant.client.post(path, {"type": "PolicyChange", "policy": policy}).json["error_message"]
    )
    assert (
        "larger than 262144"
        in tenant.client.post(path, {"type": "Sign", "policy": policy}).json["error_message"]
    )
