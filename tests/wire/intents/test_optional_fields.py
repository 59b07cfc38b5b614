"""The conditions under which an intent may have each of its optional fields (R8)."""

from dataclasses import replace

import pytest

from tests.wire.builders import intent
from wire.codec.fields import WireError
from wire.intents.intent import HistoryLink, Intent, LiftedFreeze

HASH = b"\xab" * 32


def refusal(type, **changes):
    """Return the field and the message with which the changed intent is refused, or ""."""
    try:
        Intent.parse(replace(intent(type), **changes).encode())
    except WireError as error:
        return f"{error.field.removeprefix('intent.')} {error.message}"
    return ""


@pytest.mark.parametrize(
    ("field", "in_sign", "in_key_gen"),
    [
        ("sign", "is missing", "is not allowed"),
        ("source", "is missing", "must be null"),
        ("expected", "must have one entry per curve", "must be empty"),
        ("eligible", "must not be empty", "must be empty"),
    ],
)
def test_a_refusal_says_whether_to_add_or_to_remove_the_field(field, in_sign, in_key_gen):
    assert refusal("Sign", **{field: getattr(intent("KeyGen"), field)}).startswith(f"{field} {in_sign}")
    assert refusal("KeyGen", **{field: getattr(intent("Sign"), field)}).startswith(f"{field} {in_key_gen}")


def test_the_erase_of_a_recovery_group_may_name_the_remaining_group():
    assert not refusal(
        "Erase", target=replace(intent("Erase").target, role="recovery"), remaining_recovery=HASH
    )


def test_only_a_policy_change_for_new_nodes_lifts_freezes_and_none_from_its_future():
    def lift(type, software, delay=0):
        return refusal(
            type, min_software=software, lifts=(LiftedFreeze("a", intent(type).not_before + delay),)
        )

    assert not lift("PolicyChange", "0.4.0")
    assert lift("PolicyChange", "0.4.0", delay=1).startswith("lifts")
    assert lift("PolicyChange", "0.3.0").startswith("lifts")
    assert lift("Refresh", "0.4.0").startswith("lifts")


def test_gas_top_ups_name_a_different_address_for_each_signed_item():
    assert not refusal("Sign", gas_for=(1, 2))
    for type, indexes in (("Sign", (1, 1)), ("Sign", (1,)), ("Refresh", (1,))):
        assert refusal(type, gas_for=indexes).startswith("gas_for")


def test_a_sign_request_has_no_place_in_the_history():
    assert not refusal("Refresh", history=HistoryLink(HASH))
    assert refusal("Sign", history=HistoryLink(HASH)).startswith("history")
