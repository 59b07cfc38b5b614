"""Invitation links that a mail service has rewritten."""

from urllib.parse import quote

import pytest

from signers.cli.join import parse_invitation
from signers.errors import NodeError

ESCAPED = quote("https://quorate.example.com/account/recover#account&node=code", safe="")


@pytest.mark.parametrize("start", ["eur01.safelinks.protection.outlook.com/?url", "www.google.com/url?q"])
def test_the_link_of_a_known_service_is_unwrapped(start):
    link = f" <https://{start}={ESCAPED}&data=05&reserved=0>\n"
    assert parse_invitation(link) == ("https://quorate.example.com", "code")


@pytest.mark.parametrize("host", ["gateway.example.com", "a.safelinks.protection.outlook.com.example.com"])
def test_another_wrapped_link_is_refused_with_the_way_out(host):
    with pytest.raises(NodeError, match="Show a new link for my node"):
        parse_invitation(f"https://{host}/?url={ESCAPED}")
