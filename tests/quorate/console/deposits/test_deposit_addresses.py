"""A vault's Receive tab shows its deposit addresses, and how to verify them."""

import re
from dataclasses import replace
from html import unescape

import pytest
from django.test import Client as Browser
from django.urls import reverse
from django.utils import timezone
from django.utils.text import slugify

from quorate.console.deposits.deposit_addresses import CHOICES, PAGE_SIZE, SCRIPT_TYPE_LABELS
from tests.tss.simulation import SimulatedCoordinator
from vaults.models import RootKey
from vaults.representation import addresses
from verifier.quorate_verify import verify
from wire.address_list import AddressQuery


def page(browser: Browser, coordinator: SimulatedCoordinator, query: str = "") -> str:
    answer = browser.get(reverse("admin:vault_receive", args=[coordinator.vault.pk]) + query)
    assert answer.status_code == 200
    return unescape(answer.content.decode())


def test_each_chain_and_address_type_shows_its_addresses_with_qr_codes(
    keyed: SimulatedCoordinator, ann: Browser, settings
) -> None:
    assert "Bitcoin Regtest" not in page(ann, keyed)
    settings.QUORATE = settings.QUORATE | {"BITCOIN_NODES": {"btc-regtest": ["http://127.0.0.1:1"]}}
    for chain, type in CHOICES:
        wanted = AddressQuery(chain=chain, type=type, first=5, count=PAGE_SIZE)
        shown = page(ann, keyed, f"?addresses={chain}/{type}&from=5")
        found = addresses(keyed.vault, wanted)
        for row in found["addresses"]:
            assert f">{row['address']}</strong>" in shown
            assert f"<title>QR code of {row['address']}</title>" in shown
        for kind in SCRIPT_TYPE_LABELS if found["descriptors"] else ():
            others = addresses(keyed.vault, replace(wanted, type=kind))
            assert [each for each in others["descriptors"] if each not in shown] == []
        # What is to be typed on a node to compare.
        assert (
            f"addresses {keyed.vault.pk} --chain {chain} --type {type} --from 5 --count {PAGE_SIZE}" in shown
        )


def test_r3_the_downloaded_address_file_passes_the_verifier(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    (link,) = re.findall(
        r'href="([^"]*addresses.json[^"]*)"', page(ann, keyed, "?addresses=eth/ecdsa&from=5")
    )
    answer = ann.get(link)
    owner = f"{slugify(keyed.organisation.name)}-{slugify(keyed.vault.name)}"
    assert answer.headers["Content-Disposition"] == f'attachment; filename="{owner}-eth.addresses.json"'
    assert len(answer.json()["addresses"]) == PAGE_SIZE
    _, fault = verify(answer.content.decode(), None, node_id=keyed.signers[0].node_id)
    assert fault is None, fault


def test_the_address_list_is_paged_up_to_the_last_valid_index(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    assert "m/44/60/0/0/0" in page(ann, keyed)
    first = page(ann, keyed, "?from=0")
    assert "m/84/0/0/0/0" in first
    assert re.findall(r'href="(\?addresses=[^"]*)">(\w+)<', first) == [
        ("?addresses=btc/p2wpkh&from=5#addresses", "Next")
    ]
    assert "&from=0#addresses" in page(ann, keyed, "?from=5")
    last = page(ann, keyed, f"?from={2**31 - PAGE_SIZE}")
    assert f"m/84/0/0/0/{2**31 - 1}" in last
    assert ">Next<" not in last


@pytest.mark.parametrize(
    "query", ["addresses=doge/x", "addresses=btc", "from=-1", "from=x", f"from={2**31}", f"from={'9' * 5000}"]
)
def test_an_invalid_chain_or_index_returns_404(keyed: SimulatedCoordinator, ann: Browser, query: str) -> None:
    address = reverse("admin:vault_receive", args=[keyed.vault.pk])
    assert ann.get(f"{address}?{query}").status_code == 404


def test_only_chains_whose_curve_has_a_root_key_are_offered(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    RootKey.objects.filter(curve="SECP256K1").delete()
    shown = page(ann, keyed)
    assert "m/44/501/0" in shown
    assert "Bitcoin</option>" not in shown


def test_the_page_warns_against_funding_a_vault_whose_key_was_exported(
    keyed: SimulatedCoordinator, ann: Browser
) -> None:
    assert "Before you send funds to an address" in page(ann, keyed)
    RootKey.objects.update(exported_at=timezone.now())
    shown = page(ann, keyed)
    assert "Do not send funds to these addresses" in shown
    assert "Before you send funds to an address" not in shown


def test_a_vault_without_a_key_shows_no_deposit_address(
    coordinator: SimulatedCoordinator, ann: Browser
) -> None:
    assert "no address to receive funds" in page(ann, coordinator)
