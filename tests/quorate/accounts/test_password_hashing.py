"""Password hashing is slow, and never runs inside a transaction, whose locks it would hold for seconds."""

from io import StringIO

import pytest
from django.contrib.auth.hashers import MD5PasswordHasher
from django.contrib.auth.models import User
from django.core.management import call_command
from django.db import connection
from django.urls import reverse

from quorate.accounts.services import passwords, recovery
from quorate.setup import initial_accounts
from tests.quorate.accounts.conftest import PASSWORD
from tests.quorate.console.conftest import recently_logged_in
from tests.tss.request_helpers import create_member
from vaults import services
from vaults.actors import Actor

ACTOR = Actor.system("tests")
NEW = "another long password"


@pytest.fixture
def open_transactions(db, monkeypatch):
    """The number of open transactions during each hashing, without the test's own transaction."""
    found, own, encode = [], len(connection.atomic_blocks), MD5PasswordHasher.encode

    def record(*arguments):
        found.append(len(connection.atomic_blocks) - own)
        return encode(*arguments)

    monkeypatch.setattr(MD5PasswordHasher, "encode", record)
    return found


def test_setup_hashes_the_password_outside_its_transaction(open_transactions):
    initial_accounts.ensure_organisation("Example", "ann")
    assert open_transactions == [0]


def test_create_organisation_hashes_the_password_outside_its_transaction(open_transactions):
    call_command("create_organisation", "--name=Example", "--admin-username=ann", stdout=StringIO())
    assert open_transactions == [0]


def test_the_account_services_hash_passwords_outside_their_transactions(open_transactions):
    user = services.create_user(actor=ACTOR, username="ann", password=PASSWORD)
    passwords.change(user=user, current_password=PASSWORD, password=NEW, address="192.0.2.1")
    code = recovery.create_recovery_code(actor=ACTOR, user=user)
    recovery.recover(code=code, password=PASSWORD, address="192.0.2.1")
    assert open_transactions == [0] * 4
    assert User.objects.get(username="ann").check_password(PASSWORD)


def test_an_invitation_hashes_no_password(coordinator, open_transactions):
    create_member(coordinator, "ada", "admin")
    browser = recently_logged_in("ada")
    open_transactions.clear()
    form = {"name": "Ben", "username": "ben", "role": "approver"}
    browser.post(reverse("desk:invite", args=[coordinator.organisation.id]), form)
    assert User.objects.filter(username="ben").exists()
    assert open_transactions == []


def test_a_password_is_stored_with_at_least_a_million_rounds_of_pbkdf2(db, real_password_costs):
    user = services.create_user(actor=ACTOR, username="ann", password=PASSWORD)
    algorithm, rounds, *_ = user.password.split("$")
    assert algorithm == "pbkdf2_sha256"
    assert int(rounds) >= 1_000_000
