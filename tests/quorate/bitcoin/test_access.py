"""The settings and conditions under which a vault gets Bitcoin, and what a read-only token sees of it."""

import pytest

from config.environment import InvalidSetting, read_bitcoin_confirmations, read_bitcoin_nodes
from quorate.payments.models import AddressCounter, RestoreCause
from quorate.restore import state
from tests.quorate.bitcoin.conftest import NETWORK, connect_network
from tests.quorate.bitcoin.simulated_node import SimulatedNode
from tests.tss.simulation import SYSTEM
from tests.vaults.api.tokens import Reader
from tss.signals import keys_generated
from vaults.services import create_organisation, create_vault


def test_a_network_may_have_several_urls_and_one_number_of_confirmations(monkeypatch):
    monkeypatch.setenv("NODES", "btc=http://u:p=@a:8332, btc-signet=https://b,btc=https://c")
    assert read_bitcoin_nodes("NODES") == {
        "btc": ["http://u:p=@a:8332", "https://c"],
        "btc-signet": ["https://b"],
    }
    monkeypatch.setenv("BLOCKS", "btc=3,btc-regtest=1")
    assert read_bitcoin_confirmations("BLOCKS") == {"btc": 3, "btc-regtest": 1}


@pytest.mark.parametrize(
    ("read", "text"),
    [
        *(
            (read_bitcoin_nodes, each)
            for each in (
                "http://u:secret@a",
                "doge=http://secret",
                "btc=secret:8332",
                "btc=http://u:secret#@a",
            )
        ),
        *((read_bitcoin_confirmations, each) for each in ("btc=0", "btc=1000", "6", "btc=3,btc=4")),
    ],
)
def test_a_malformed_setting_is_refused_without_its_password(monkeypatch, read, text):
    monkeypatch.setenv("SETTING", text)
    with pytest.raises(InvalidSetting, match="SETTING must") as caught:
        read("SETTING")
    assert "secret" not in str(caught.value)


@pytest.mark.django_db
@pytest.mark.security
def test_a_key_generation_that_ends_after_a_restore_starts_no_allocation(monkeypatch):
    def add_vault(name):
        return create_vault(actor=SYSTEM, organisation=organisation, name=name, type="Org-Controlled")

    connect_network(monkeypatch, SimulatedNode())
    organisation = create_organisation(actor=SYSTEM, name="Exchange")
    restored = add_vault("Restored")
    state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
    for vault, is_started in ((restored, False), (add_vault("New"), True)):
        keys_generated.send(None, vault_id=vault.pk)
        counters = AddressCounter.objects.get(vault=vault), vault.bitcoin_accounts.get()
        assert [bool(each.database_identity) for each in counters] == [is_started] * 2


@pytest.mark.paired
def test_a_read_only_token_sees_only_its_vaults_rows_and_no_signed_transaction(bitcoin):
    bitcoin.fund("1")
    transfer, organisation = bitcoin.send(), bitcoin.vault.organisation
    other = create_vault(actor=SYSTEM, organisation=organisation, name="Other", type="Org-Controlled")
    reader, stranger = Reader(organisation, bitcoin.vault), Reader(organisation, other)
    for kind in ("transfer", "deposit"):
        (row,) = reader.read(f"/{kind}s", f"network={NETWORK}")["data"]
        assert stranger.read(f"/{kind}s", f"network={NETWORK}")["data"] == []
        assert [each.get(f"/{kind}s/{row[f'{kind}_id']}").status for each in (reader, stranger)] == [200, 404]
    signed = transfer.attempts.get().signed.encode()
    assert [signed in each.get(f"/transfers/{transfer.pk}").body for each in (bitcoin.api, reader)] == [
        True,
        False,
    ]
