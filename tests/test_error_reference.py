"""Tests of docs/reference/rest-api.md against the error codes of the REST API and of JSON-RPC."""

import re
from pathlib import Path

import pytest

from quorate.rpc import errors as rpc_errors
from vaults.errors import HTTP_STATUS, ErrorCode

PAGE = (Path(__file__).resolve().parent.parent / "docs" / "reference" / "rest-api.md").read_text()


def table_rows(heading):
    """Return the cells of the section's table rows that start with a number."""
    section = PAGE.partition(f"## {heading}\n")[2].partition("\n#")[0]
    return [row.split(" | ") for row in re.findall(r"^\| (-?\d+ \| .*) \|$", section, re.M)]


@pytest.mark.core
def test_every_rest_error_is_listed_with_its_status_and_meaning():
    rows = table_rows("Errors")

    listed = [(int(code), int(status)) for code, status, meaning in rows if meaning]
    assert sorted(listed) == sorted((code, HTTP_STATUS[code]) for code in ErrorCode)


@pytest.mark.core
def test_every_json_rpc_error_is_listed_with_its_meaning():
    rows = table_rows("JSON-RPC errors")

    listed = [int(code) for code, meaning in rows if meaning]
    assert sorted(listed) == sorted(value for value in vars(rpc_errors).values() if type(value) is int)
