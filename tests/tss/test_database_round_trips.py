"""The round trips to Postgres that each step of an Ed25519 signature takes, with BEGIN and COMMIT."""

from contextlib import contextmanager

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from foundation.db.connection import BatchingConnection
from foundation.db.raw_sql import SEPARATOR
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM
from tests.tss.submitting import SigningTranscript, items_request, vote
from tests.vaults.client import Client
from tss.models import TssRequest
from tss.nodes.handlers import handle_submissions
from vaults.models import Node
from vaults.scopes import ALL_SCOPES
from vaults.services import generate_api_key

pytestmark = pytest.mark.django_db(transaction=True)

SIGN = {"type": "Sign", "sign": {"scheme": "ed25519", "hash": "none", "items": [{"message": "00"}]}}


def count_round_trips(coordinator, client):
    """Make a signature whose nodes answer at the same time, and return the round trips of each step."""
    counts, wait = {}, BatchingConnection.wait

    @contextmanager
    def step(name):
        def counting(self, *args, **kwargs):
            # The pool opens connections in threads of its own.
            counts[name] = counts.get(name, 0) + (self is connection.connection)
            return wait(self, *args, **kwargs)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(BatchingConnection, "wait", counting)
            patch.setattr(BatchingConnection, "_is_direct", True)  # A new connection asks this once.
            yield

    def submit(name, requests):
        with step(name):
            assert handle_submissions(requests) == [{"errors": []}] * len(requests)

    Node.objects.update(last_seen_at=timezone.now())
    with step("create"):
        created = client.send(client.sign("POST", f"/vaults/{coordinator.vault.id}/requests", body=SIGN))
    request = TssRequest.objects.get(pk=created.json["tss_request_id"])
    submit("approve", [items_request(each, [each.decision(request)]) for each in coordinator.signers])
    ceremony = request.ceremonies.get()
    rounds = SigningTranscript.of(ceremony, coordinator.participants(ceremony)).said
    for name, messages in zip(("first round", "last round"), rounds, strict=True):
        submit(name, [items_request(signer, messages=[envelope]) for signer, envelope in messages])
    with step("fetch"):
        assert client.send(client.sign("GET", f"/requests/{request.id}")).json["signatures"]
    return counts


def test_each_step_of_a_signature_takes_a_fixed_number_of_round_trips(keyed):
    key = generate_api_key(actor=SYSTEM, organisation=keyed.organisation, name="payer", scopes=ALL_SCOPES)
    count_round_trips(keyed, Client(key.secret))  # The first signature also stores proofs and templates.
    expected = {"create": 5, "approve": 4, "first round": 3, "last round": 5, "fetch": 2}
    assert count_round_trips(keyed, Client(key.secret)) == expected


def first_statements(act, table):
    """Return the statements of the first round trip of `act` that reads the table."""
    with CaptureQueriesContext(connection) as queries:
        act()
    return next(each["sql"] for each in queries if table in each["sql"]).split(SEPARATOR)


def test_creation_locks_the_vault_before_it_reads_the_state(keyed):
    lock, *_ = first_statements(lambda: keyed.request(**sign_params()), "tss_freeze")
    assert ("vaults_vault" in lock, lock.endswith("FOR SHARE")) == (True, True)


def test_a_vote_locks_the_vault_and_then_the_request_before_it_reads_the_state(keyed):
    request = keyed.request(**sign_params())
    vault, row, *_ = first_statements(lambda: vote(keyed.signers[0], request), "tss_freeze")
    assert ("vaults_vault" in vault, vault.endswith("FOR SHARE")) == (True, True)
    assert ("tss_tssrequest" in row, row.endswith("FOR NO KEY UPDATE")) == (True, True)
