"""The credentials that `quorate setup` prints at its end."""

import json
import re
from pathlib import Path

import pytest
from django.contrib.auth.models import User
from django.core.management import CommandError, call_command
from django.utils import timezone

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
def test_setup_output_and_add_member_stay_compatible_with_scripts_for_0_3_0(capsys):
    url = "https://quorate.example.com"
    options = SetupOptions(
        url, "Example", "ann", ("bob", "carol", "dan"), "quorate", "", None, Path("env"), Path("units"), None
    )
    _create_accounts_and_print_next_steps(SetupPlan({}, url, "Example", "ann", 8000, None), options, True)
    (command,) = re.findall(r"^bob: +(.*)", capsys.readouterr().out, re.M)

    def add(username, name, role="approver"):
        call_command("access", "add-member", "--username", username, "--name", name, "--role", role)
        return json.loads(capsys.readouterr().out)

    password = add("bob", "Bob Ray", "operator")["password"]
    card = SimulatedSigner("bob").card.to_json()
    owner = enrol_node(code=command.split()[3], holder_card=card, software="0.3.0").owner
    assert (owner.name, owner.role, owner.user.check_password(password)) == ("Bob Ray", "operator", True)

    add("carol", "carol")
    User.objects.filter(username="dan").update(last_login=timezone.now())
    for used in ("carol", "dan"):
        with pytest.raises(CommandError, match="already a member"):
            add(used, used)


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
