"""The endpoint that lists a vault's addresses. tests/wire/test_address_list.py tests their derivation."""

import pytest

from mpc.curves import ED25519, SECP256K1
from mpc.xpub import ExtendedPublicKey
from tests.vaults.conftest import Tenant
from vaults.models import RootKey
from wire.address_list import DEFAULT_COUNT, AddressQuery, list_addresses

KEYS = [
    ExtendedPublicKey(curve.name, curve.base_multiply(b"\x07" * 32).encoded, b"\x11" * 32)
    for curve in (SECP256K1, ED25519)
]


@pytest.fixture
def addresses_path(tenant: Tenant) -> str:
    """The address list's path for a vault that has keys."""
    vault_id = tenant.vault()
    for key in KEYS:
        RootKey.objects.create(
            vault_id=vault_id, curve=key.curve.upper(), root_extended_public_key=key.encode()
        )
    return f"/vaults/{vault_id}/addresses"


def test_addresses_are_derived_for_the_requested_chain_type_and_range(
    tenant: Tenant, addresses_path: str
) -> None:
    answer = tenant.client.get(addresses_path, "chain=btc&type=p2tr&from=5&count=2").json
    assert answer == list_addresses(KEYS, AddressQuery(chain="btc", type="p2tr", first=5, count=2))
    assert [row["path"] for row in answer["addresses"]] == ["m/86/0/0/0/5", "m/86/0/0/0/6"]
    answer = tenant.client.get(addresses_path, "chain=sol").json
    assert answer == list_addresses(KEYS, AddressQuery(chain="sol"))
    assert len(answer["addresses"]) == DEFAULT_COUNT
    answer = tenant.client.get(addresses_path, "chain=cosmos&prefix=osmo&path=m/0").json
    assert answer == list_addresses(KEYS, AddressQuery(chain="cosmos", prefix="osmo", path="m/0"))


@pytest.mark.parametrize(
    ("query", "error"),
    [
        ("", (400, 2003, "chain")),
        ("chain=doge", (400, 2006, "chain")),
        ("chain=btc&chain=eth", (400, 2006, "chain")),
        ("chain=btc&type=legacy", (400, 2006, "type")),
        ("chain=btc&count=101", (400, 2006, "count")),
        ("chain=btc&count=0", (400, 2006, "count")),
        ("chain=btc&from=-1", (400, 2006, "from")),
        ("chain=btc&from=2147483647", (400, 2006, "from")),
        ("chain=btc&from=" + "9" * 5000, (400, 2006, "from")),
        ("chain=btc&path=m/44h", (400, 2006, "path")),
        ("chain=eth&prefix=osmo", (400, 2006, "prefix")),
        ("chain=eth&attest=2", (400, 2006, "attest")),
        ("chain=eth&attest=1", (400, 2029, "")),  # no nodes have made these keys
    ],
)
def test_an_invalid_address_query_is_refused_with_its_parameter_name(
    tenant: Tenant, addresses_path: str, query: str, error: tuple[int, int, str]
) -> None:
    assert tenant.client.get(addresses_path, query).error == error


def test_a_vault_without_a_key_has_no_addresses(tenant: Tenant) -> None:
    reply = tenant.client.get(f"/vaults/{tenant.vault()}/addresses", "chain=eth")
    assert reply.error == (400, 2006, "chain")


def test_an_empty_from_parameter_is_refused(tenant: Tenant, addresses_path: str) -> None:
    assert tenant.client.get(addresses_path, "chain=eth&from=").error == (400, 2006, "from")


@pytest.mark.parametrize("name", ["start", "offset", "index", "From"])
def test_a_misnamed_index_parameter_is_refused_with_the_valid_names(
    tenant: Tenant, addresses_path: str, name: str
) -> None:
    reply = tenant.client.get(addresses_path, f"chain=eth&{name}=100")
    assert reply.error == (400, 2006, name)
    names = "use one of chain, type, path, prefix, from, count, attest"
    assert ("did you mean from?" if name == "From" else names) in reply.json["error_message"]
