"""A vault takes no money while one lost disk would cost its key, and its health says so."""

import json
import re
from itertools import combinations, product
from types import SimpleNamespace

import pytest
from django.contrib.auth.models import User
from django.core.management import CommandError
from django.urls import reverse
from django.utils import timezone

from quorate.bitcoin.models import BitcoinAddress
from quorate.dashboard import metrics
from quorate.evm import accounts, addresses
from quorate.payments.models import BalanceSnapshot, RestoreCause, VaultRestore
from quorate.rpc import rpc_keys
from quorate.status import vault_health
from quorate.status.readiness import Survey
from tests.quorate.bitcoin.conftest import NETWORK, Bitcoin
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.quorate.cobo.backend import adopt
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.payments.conftest import RECIPIENT, connect_pipeline
from tests.quorate.rpc.conftest import VaultRpcClient
from tests.quorate.rpc.transit_client import call_transit
from tests.tss.request_helpers import assign_nodes, create_member, group_with_shares
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from tss.models import ShareBackup, ShareSet
from tss.nodes import backup_status, key_risk
from vaults import representation, services, upgrades
from vaults.errors import ServiceError
from vaults.models import Holder, HolderStatus, Node, RootKey, Vault
from vaults.scopes import ALL_SCOPES, WALLET_SCOPES
from wire.address_list import AddressQuery

MISSING = "these holders have no saved backup: Holder B."


def save(*signers):
    """Record a tested backup of each active share of the signers."""
    now = timezone.now()
    for signer in signers:
        for each in ShareSet.objects.filter(active=True, group__holders__node=signer.node_id):
            ShareBackup.objects.create(share_set=each, node_id=signer.node_id, made_at=now, drilled_at=now)


def health():
    Node.objects.update(last_seen_at=timezone.now())
    (found,) = vault_health.assess(Survey(list(Vault.objects.prefetch_related("root_keys")))).values()
    return found


def alerts():
    return next(x.samples[0].value for x in metrics.collect() if x.name == "quorate_vaults_at_risk")


def withheld():
    return key_risk.try_release_addresses(Vault.objects.get())


def disable(coordinator, *signers):
    member = create_member(coordinator, f"leaver{User.objects.count()}", "approver")
    assign_nodes(member, *signers)
    User.objects.filter(pk=member.user_id).update(is_active=False)


class Entrances:
    """A 2-of-2 vault in which only Holder A has a backup. Each method returns what a user gets to see."""

    def __init__(self, patch):
        self.coordinator = made = SimulatedCoordinator.with_key(2, 2)
        save(made.signers[0])
        scopes = sorted({*ALL_SCOPES, *WALLET_SCOPES})
        key = services.generate_api_key(actor=SYSTEM, organisation=made.organisation, name="a", scopes=scopes)
        self.pipeline, self.vault = connect_pipeline(made, key.secret, patch), made.vault
        self.api, self.path = self.pipeline.api, self.pipeline.path
        self.address = accounts.find_sender(self.vault, None).address
        self.bitcoin = Bitcoin(self.pipeline, SimulatedNode(), patch)
        addresses.watch_next_addresses()
        new_key = rpc_keys.create_key(actor=SYSTEM, vault=self.vault, name="script")
        self.rpc = VaultRpcClient(made, self.pipeline.chain, new_key)
        create_member(made, "ada", "admin")
        self.browser = recently_logged_in("ada")

    def reveals(self, text):
        """Return whether the text has one of the addresses that an entrance could show."""
        queries = [AddressQuery(chain=chain, count=5) for chain in ("eth", "btc", "sol")]
        queries += [AddressQuery(chain="eth", first=100, count=1)]
        queries += [AddressQuery(chain=NETWORK, first=first, count=5) for first in (0, 1000)]
        rows = (row for each in queries for row in representation.addresses(self.vault, each)["addresses"])
        return '"public_key"' in text or any(row["address"].lower() in text.lower() for row in rows)

    def get(self, name, query=""):
        return self.browser.get(reverse(name, args=[self.vault.pk]) + query, follow=True).content.decode()

    def post(self, name, /, **form):
        url = reverse(name, args=[self.vault.pk])
        return self.browser.post(url, form, follow=True).content.decode()

    def wallet(self):
        body = {"wallet_type": "MPC", "wallet_subtype": "Org-Controlled", "vault_id": str(self.vault.pk)}
        return self.api.post("/wallets", body | {"name": "Hot"}).json["wallet_id"]

    def adopt(self):
        try:
            adopt(wallet := self.wallet(), 0, 1)
        except CommandError as error:
            return str(error)
        return self.api.get(f"/wallets/{wallet}/addresses").json


ENTRANCES = {
    "derive": lambda x: x.api.get(f"{x.path}/addresses", "chain=sol").json,
    "allocate": lambda x: x.api.post(f"{x.path}/addresses", {"external_id": "1"}).json,
    "bitcoin": lambda x: x.api.post(f"{x.path}/addresses", {"external_id": "1", "network": NETWORK}).json,
    "balances": lambda x: x.api.get(f"{x.path}/balances").json,
    "cobo": lambda x: x.api.post(f"/wallets/{x.wallet()}/addresses", {"chain_id": "ETH", "count": 1}).json,
    "adopt": Entrances.adopt,
    "eth_accounts": lambda x: x.rpc.ask("eth_accounts"),
    "transit": lambda x: call_transit(x.rpc, "GET", f"keys/{x.vault.pk}").json,
    "receive": lambda x: x.get("admin:vault_receive"),
    "find index": lambda x: x.get("admin:vault_receive", f"?addresses=tron/ecdsa&find=3&{NETWORK}-find=3"),
    "old link": lambda x: x.get("admin:vault_recovery", "?from=0"),
    "file": lambda x: x.get("admin:vault_addresses"),
    "form": lambda x: x.post("desk:new_address", external_id="1"),
    "solana key": lambda x: x.post("desk:new_tool", name="bot", chain=0),
    "pay form": lambda x: x.get("desk:pay"),
}


@pytest.fixture
def entrances(transactional_db, monkeypatch):
    return Entrances(monkeypatch)


@pytest.mark.security
@pytest.mark.parametrize("name", ENTRANCES)
def test_an_entrance_shows_addresses_only_after_the_backups_and_then_goes_on(entrances, name):
    def ask():
        return json.dumps(ENTRANCES[name](entrances))

    refused = ask()
    assert not entrances.reveals(refused)
    assert MISSING in refused or name == "pay form"
    assert (health().label, alerts()) == ("Cannot receive yet", 0)
    save(entrances.coordinator.signers[1])
    assert entrances.reveals(ask())
    ShareBackup.objects.filter(node=entrances.coordinator.signers[1].node_id).delete()
    assert (withheld(), health().label, health().level, alerts()) == ("", "Key at risk", "bad", 1)
    assert MISSING in health().sentence


@pytest.mark.security
def test_the_admin_shows_no_address_before_the_vault_has_given_one_out(entrances):
    snapshot = BalanceSnapshot.objects.create(vault=entrances.vault, chain_id=1, look_at=timezone.now())
    rows = (
        accounts.find_watched(entrances.vault, entrances.address),
        BitcoinAddress.objects.first(),
    )

    def statuses():
        names = [(f"admin:{x._meta.app_label}_{x._meta.model_name}_change", x.pk) for x in (*rows, snapshot)]
        return {entrances.browser.get(reverse(name, args=[pk])).status_code for name, pk in names}

    assert statuses() == {302}
    save(entrances.coordinator.signers[1])
    assert (withheld(), statuses()) == ("", {200})


@pytest.mark.core
def test_payments_and_root_keys_are_not_withheld(entrances):
    api, path, address = entrances.api, entrances.path, entrances.address
    key = api.get(f"/wallets/mpc{path}").json["root_pubkeys"][0]["root_pubkey"]
    assert key in entrances.get("admin:vault_receive")
    assert api.get(f"{path}/balances", f"address={address}").status == 200
    body = {"chain_id": 1, "from": address, "to": RECIPIENT, "amount": "0.1", "asset": "ETH"}
    assert api.post(f"{path}/transfers", body | {"external_id": "1"}).status == 201
    assert re.search(r'<option value="0"[^>]*>Index 0<', entrances.get("desk:pay"))
    assert MISSING in withheld()


def test_the_rule_agrees_with_losing_each_disk_in_every_small_layout():
    shapes = [(t, nodes) for n in (2, 3) for nodes in combinations("abcd", n) for t in range(2, n + 1)]
    subsets = [set(each) for count in range(5) for each in combinations("abcd", count)]
    for groups, saved, gone in product(combinations(shapes, 2), subsets, ("", "a", "ab")):
        # The second group's shares are newer than the backup of node b.
        seats = [
            SimpleNamespace(
                group_id=number,
                group=SimpleNamespace(threshold=threshold),
                node_id=node,
                name=node,
                status="Valid",
                is_counted=node not in gone,
                backed_up_at=node in saved and (number, node) != (1, "b"),
            )
            for number, (threshold, nodes) in enumerate(groups)
            for node in nodes
        ]

        def survives(lost, seats=seats, groups=groups):
            left = [x.group_id for x in seats if x.is_counted and (x.node_id != lost or x.backed_up_at)]
            return any(left.count(number) >= threshold for number, (threshold, _) in enumerate(groups))

        risk, fatal = key_risk.judge(seats), [node for node in "abcd" if not survives(node)]
        assert bool(risk) == bool(fatal)
        assert not risk or list(risk.names) == (fatal if survives("") else [])


@pytest.mark.core
def test_another_group_covers_the_loss_until_it_is_deleted(db):
    coordinator = SimulatedCoordinator.with_key(2, 2)
    assert withheld().endswith("backup: Holder A, Holder B.")
    group = group_with_shares(coordinator, "RecoveryGroup", "Dora", "Emil")
    assert not key_risk.find_risks([coordinator.vault])
    services.retire_group(actor=SYSTEM, group=group)
    assert withheld()


def test_the_backups_of_an_earlier_epoch_do_not_count(db):
    coordinator = SimulatedCoordinator.with_key(2, 2)
    save(*coordinator.signers)
    assert health().label == "Ready"
    coordinator.succeeded(type="Refresh")
    with pytest.raises(ServiceError, match="Holder A, Holder B"):
        key_risk.release_addresses(Vault.objects.get())


def test_a_restored_database_may_have_forgotten_an_address_so_it_alerts_and_still_withholds(db):
    coordinator = SimulatedCoordinator.with_key(2, 2)
    times = dict.fromkeys(("entered_at", "complete_until", "ended_at", "look_at"), timezone.now())
    VaultRestore.objects.create(vault=coordinator.vault, cause=RestoreCause.MOVED, **times)
    assert (health().label, alerts(), bool(withheld())) == ("Key at risk", 1, True)


def test_a_deposit_to_an_address_from_the_root_key_raises_the_alert(entrances):
    entrances.bitcoin.fund("0.1")
    assert (health().label, alerts(), bool(withheld())) == ("Key at risk", 1, True)


@pytest.mark.security
def test_a_new_key_waits_for_backups_during_an_upgrade_and_after_it(during_upgrade):
    SimulatedCoordinator.with_key(2, 2)
    assert withheld()
    upgrades.finish(SYSTEM)
    assert withheld()


@pytest.mark.security
def test_neither_disabled_holders_nor_their_backups_count(keyed):
    group_with_shares(keyed, "RecoveryGroup", "Dora", "Emil", "Finn")
    leavers = keyed.others[-3:-1]
    save(*leavers)
    assert health().label == "Ready"
    disable(keyed, *leavers)
    assert health().label == "Backups missing"
    assert not backup_status.serialize_backup_statuses([keyed.vault])[keyed.vault.pk]["recoverable"]
    save(*keyed.signers[:2])
    assert health().label == "Holders disabled"
    disable(keyed, keyed.signers[0])
    assert withheld().endswith("backup: Holder C.")
    disable(keyed, keyed.signers[1])
    assert health().label == "Cannot sign now"
    assert withheld().endswith("Replace these holders.")
    RootKey.objects.update(is_unused=False)
    assert (health().label, alerts()) == ("Key at risk", 1)


@pytest.mark.security
def test_a_holder_who_is_being_replaced_counts_only_with_a_saved_backup(db):
    lost, *others = SimulatedCoordinator.with_key().signers
    Holder.objects.filter(node=lost.node_id).update(
        status=HolderStatus.CHANGED, replacement=others[0].node_id
    )
    assert withheld().endswith("no saved backup: Holder B, Holder C.")
    save(lost)
    assert not withheld()
