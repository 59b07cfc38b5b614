"""Names are normalized so that names that look the same are equal, and invisible characters are rejected."""

import pytest

from tests.vaults.conftest import Tenant
from vaults.errors import ServiceError
from vaults.models import Holder
from vaults.services.holder_names import unique_holder_names
from vaults.text_validation import validate_name

ACCENT = "Tre\u0301sor"


@pytest.mark.parametrize(
    ("typed", "kept"),
    [
        (ACCENT, "Tr\u00e9sor"),
        (
            "\u0422\u0440\u0435\u0437\u043e\u0440 \u26a1\ufe0f 1",
            "\u0422\u0440\u0435\u0437\u043e\u0440 \u26a1\ufe0f 1",
        ),
        ("Cold\u00a0store", "Cold store"),
        ("Cold \u2003 store", "Cold store"),
        ("e\u0301" * 30, "\u00e9" * 30),
    ],
)
def test_accents_and_spaces_in_a_name_are_normalised(typed: str, kept: str) -> None:
    assert validate_name(typed, field="name", max_length=30) == kept


@pytest.mark.parametrize(
    "character",
    ["\u3164", "\u2800", "\u200b", "\u202e", "\u034f", "\uffa0", "\ufe0f", "\U000e0101", "\n", "\u00ad"],
)
def test_a_name_with_an_invisible_character_is_refused(character: str) -> None:
    for name in (f"Treasury{character}", f"Trea{character}sury"):
        with pytest.raises(ServiceError, match="name: must not"):
            validate_name(name, field="name", max_length=30)


def test_holders_of_a_group_have_different_names() -> None:
    asked = [("Ann", "node 1"), ("", "bob"), ("", "Bob"), ("", "ann"), ("bob 2", "x")]
    assert unique_holder_names(asked, "holders") == ["Ann", "bob", "Bob 3", "ann 2", "bob 2"]
    with pytest.raises(ServiceError, match=r"holders\[2\]\.name: is already the name of holders\[0\]"):
        unique_holder_names([("Ann", ""), ("Bob", ""), ("ann", "")], "holders")


def test_a_group_with_two_holders_of_the_same_name_is_refused(tenant: Tenant) -> None:
    path = f"/wallets/mpc/vaults/{tenant.vault()}/key_share_holder_groups"
    holders = tenant.holders()
    same = tenant.group_body(key_share_holders=[each | {"name": "alice"} for each in holders])
    assert tenant.client.post(path, same).error == (400, 2006, "key_share_holders[1].name")
    assert not Holder.objects.exists()


def test_accents_may_be_typed_in_either_form(tenant: Tenant) -> None:
    """As JSON writes them, and as bytes: the second vault's name is taken."""
    first = tenant.client.post("/wallets/mpc/vaults", {"name": ACCENT, "vault_type": "Org-Controlled"})
    assert (first.status, first.json["name"]) == (201, "Tr\u00e9sor")
    body = f'{{"name": "{ACCENT}", "vault_type": "Org-Controlled"}}'.encode()
    second = tenant.client.send(tenant.client.sign("POST", "/wallets/mpc/vaults", body=body))
    assert second.error == (400, 2040, "name")
