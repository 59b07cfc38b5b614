"""The credentials that `quorate setup` prints at its end."""

import re
from pathlib import Path

import pytest
from django.contrib.auth.models import User
from django.core.management import CommandError, call_command

from quorate.setup.__main__ import SetupOptions, SetupPlan, _create_accounts_and_print_next_steps
from quorate.setup.errors import SetupError
from tests.tss.simulation import SimulatedSigner
from vaults.services import enrol_node


@pytest.mark.core
@pytest.mark.django_db
def test_every_run_prints_the_response_public_key(client, capsys):
    url = "https://quorate.example.com"
    plan = SetupPlan({}, url, "Example", "ann", 8000, None)
    options = SetupOptions(
        url, "Example", "ann", (), "quorate", "", None, Path("site.env"), Path("units"), None
    )
    key = client.get("/.well-known/quorate-response-key").json()["public_key"]
    for is_first_run in (True, False):
        _create_accounts_and_print_next_steps(plan, options, is_started=True)
        output = capsys.readouterr().out
        assert f"response public key: {key}\n" in output
        assert ("secret key" in output) == is_first_run


@pytest.mark.django_db
def test_the_nodes_of_holders_belong_to_members_who_can_log_in(client, capsys):
    url, holders = "https://quorate.example.com", ("ann", "bob", "carol@example.com")
    options = SetupOptions(
        url, "Example", "ann", holders, "quorate", "", None, Path("env"), Path("units"), None
    )
    _create_accounts_and_print_next_steps(SetupPlan({}, url, "Example", "ann", 8000, None), options, True)
    output = capsys.readouterr().out
    assert "ETHEREUM_NODES=" in output
    for name, code in zip(holders, re.findall(r"[#&]node=(\w+)", output), strict=True):
        assert f"{name}:  quorate-signer join {url} {code} --start" in output
        node = enrol_node(code=code, holder_card=SimulatedSigner(name).card.to_json(), software="0.4.0")
        assert (node.name, node.owner.user.username) == (name, name)
    assert node.owner.user.email == "carol@example.com"
    for name, code in zip(holders, re.findall(r"/account/recover#(\S+)", output), strict=True):
        response = client.post("/account/recover", {"code": code, "password": "a long enough password"})
        assert (response.status_code, response.wsgi_request.user.username) == (302, name)


@pytest.mark.django_db
def test_add_member_gives_no_password_for_a_holder_whom_setup_has_added():
    url = "https://quorate.example.com"
    options = SetupOptions(
        url, "Example", "ann", ("bob",), "quorate", "", None, Path("env"), Path("units"), None
    )
    _create_accounts_and_print_next_steps(SetupPlan({}, url, "Example", "ann", 8000, None), options, True)
    with pytest.raises(CommandError, match="already a member"):
        call_command("access", "add-member", "--username", "bob", "--name", "Bob", "--role", "operator")
    assert not User.objects.get(username="bob").has_usable_password()


@pytest.mark.django_db
def test_the_administrator_gets_the_address_or_a_warning(capsys):
    url = "https://quorate.example.com"
    options = SetupOptions(url, "Example", "ann", (), "quorate", "", None, Path("env"), Path("units"), None)

    def run(admin, email):
        _create_accounts_and_print_next_steps(
            SetupPlan({}, url, "Example", admin, 8000, None, email), options, True
        )
        return User.objects.get().email, "gets no e-mails" in capsys.readouterr().out

    assert run("ann", "") == ("", True)
    assert run("ann", "ann@example.com") == run("ann", "") == run("bob", "") == ("ann@example.com", False)
    with pytest.raises(SetupError, match="bob is not an administrator"):
        run("bob", "bob@example.com")
