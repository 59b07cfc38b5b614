"""A body's schema decides how it is parsed, and the parsers that nodes share agree with their schemas."""

import pytest

from quorate.bitcoin.api.schemas import BODIES
from quorate.networks.api.schemas import NEW_SWEEP, NEW_TRANSFER
from vaults.api.body import RequestBody
from vaults.api.declared import Body, Component, Parsed, find_components
from vaults.api.operations import BOOLEAN, TEXT, array, body_object, strict_object
from vaults.api.unknown_input import refuse_unknown_fields
from vaults.errors import ServiceError
from wire.codec.client_fields import ClientFields, MissingField
from wire.policy.address_book import AddressBook
from wire.signing.bitcoin_request import BitcoinTransferRequest
from wire.signing.sweep_request import SweepRequest
from wire.signing.transfer_request import TransferRequest

ROWS = array(strict_object({"name": TEXT}), maxItems=2)
OPTIONAL = {"note": TEXT, "flag": BOOLEAN, "count": {"type": "integer"}, "rows": ROWS}
KINDS = pytest.mark.parametrize("declare", [body_object, strict_object])


def read(declare, value):
    body, schema = RequestBody(value), declare({"name": TEXT}, OPTIONAL)
    refuse_unknown_fields(value, schema)
    fields = Body(body.as_client_fields() if declare is strict_object else body, schema).read_all()
    return fields | {"rows": [each.read_all() for each in fields["rows"] or ()]}


def refusal(declare, value):
    with pytest.raises(ServiceError) as raised:
        read(declare, value)
    return raised.value.code, raised.value.field


@pytest.mark.core
@KINDS
def test_an_optional_field_may_be_absent_or_null(declare):
    full = {"name": "a", "note": "", "flag": True, "count": 0, "rows": [{"name": "b"}]}
    empty = {"name": "a", "note": "", "flag": False, "count": None, "rows": []}
    assert read(declare, full) == full
    assert read(declare, {"name": "a"}) == read(declare, {"name": "a"} | dict.fromkeys(OPTIONAL)) == empty


@KINDS
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"name": None}, (2003, "name")),
        ({"note": 1}, (2006, "note")),
        ({"flag": "true"}, (2006, "flag")),
        ({"count": True}, (2006, "count")),
        ({"rows": [{"name": "b"}] * 3}, (2006, "rows")),
        ({"rows": [{"name": "b"}, {}]}, (2003, "rows[1].name")),
    ],
)
def test_an_error_names_the_field(declare, changes, expected):
    assert refusal(declare, {"name": "a"} | changes) == expected


@pytest.mark.core
def test_only_a_strict_body_refuses_an_unknown_field_and_no_view_can_read_one():
    value = {"name": "a", "other": 1}
    assert refusal(strict_object, value) == (2006, "other")
    assert refusal(strict_object, {"name": "a", "rows": [value]}) == (2006, "rows[0].other")
    assert "other" not in read(body_object, value)
    with pytest.raises(KeyError):
        Body(RequestBody(value), body_object({"name": TEXT}))["other"]


def test_a_field_with_its_own_parser_keeps_its_named_schema():
    field = Parsed(Component("Inner", TEXT), lambda body, name: body.text(name).upper())
    outer = Component("Outer", body_object({}, {"name": field}))
    assert Body(RequestBody({"name": "a"}), outer)["name"] == "A"
    assert [each.name for each in find_components([outer])] == ["Outer", "Inner"]


EVM = {"chain_id": 1, "asset": "ETH", "to": "0x" + "11" * 20, "external_id": "a"}
BITCOIN = {"network": "btc", "to": "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", "external_id": "a"}
SHARED_PARSERS = {
    "transfer": (
        NEW_TRANSFER,
        lambda body: TransferRequest.parse(body, AddressBook()),
        EVM | {"from": "0x" + "22" * 20, "amount": "1"},
    ),
    "sweep": (NEW_SWEEP, lambda body: SweepRequest.parse(body, AddressBook()), EVM | {"min_amount": "1"}),
    "bitcoin": (BODIES["NewTransfer"], BitcoinTransferRequest.parse, BITCOIN | {"amount": "1"}),
}
# A request needs these fields only if it lacks `senders` or `outputs`.
CONDITIONAL = {"NewSweep": {"min_amount"}, "NewBitcoinTransfer": {"to", "amount"}}


@pytest.mark.parametrize(("declared", "parse", "body"), SHARED_PARSERS.values(), ids=SHARED_PARSERS)
def test_a_parser_that_nodes_share_knows_and_requires_the_declared_fields(monkeypatch, declared, parse, body):
    asked, has = set(), ClientFields.has
    monkeypatch.setattr(ClientFields, "has", lambda fields, name: asked.add(name) or has(fields, name))
    parse(body)
    assert asked == set(declared.schema["properties"])
    assert set(body) - CONDITIONAL.get(declared.name, set()) == set(declared.schema["required"])
    for name in body:
        with pytest.raises(MissingField, match=name):
            parse(body | {name: None})
