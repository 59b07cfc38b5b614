"""Parsers for the query parameters that transfers, addresses and deposits share. All raise error 2006."""

from django.db.models import Q

from chains.addresses import evm_checksum_address
from tss.api import filters
from vaults.api.base import ApiRequest
from vaults.errors import as_api_errors, invalid
from wire.codec.canonical_json import MAX_SAFE_INTEGER
from wire.signing.transfer_request import parse_address

FLAGS = ("true", "false")


def parse_chain_id(request: ApiRequest) -> int:
    """Return the chain id, or 0 if there is none."""
    return request.query_int("chain_id", low=1, high=MAX_SAFE_INTEGER, default=0)


def parse_addresses(request: ApiRequest, name: str) -> list[str]:
    """Return the addresses in a filter, with their checksums."""
    with as_api_errors():
        return [evm_checksum_address(parse_address(text, name)) for text in request.query_values(name)]


def parse_texts(request: ApiRequest, name: str) -> list[str]:
    values = request.query_values(name)
    if any("\x00" in value for value in values):
        raise invalid(name, "must not contain U+0000")
    return values


def parse_times(request: ApiRequest, *names: str) -> Q:
    """Return the condition of these filters from `filters.TIME_FILTERS`."""
    given = {name: text for name in names if (text := request.query_value(name))}
    return Q(**{filters.TIME_FILTERS[name]: filters.parse_time(name, text) for name, text in given.items()})


def parse_flag(request: ApiRequest, name: str, condition: Q) -> Q:
    values = request.query_choices(name, FLAGS)
    return condition if values == ["true"] else ~condition if values == ["false"] else Q()
