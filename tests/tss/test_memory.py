"""The owner of a vault does not read again what it has written, and the rows stay the truth all the same."""

import contextlib
import json
from collections.abc import Callable
from datetime import timedelta
from itertools import count, product
from typing import Any

import pytest
from django.db import OperationalError, connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from runtime import wakeups
from tests.tss.books import check_books
from tests.tss.nodes import SYSTEM, Signer, Site, drive, fresh, submit_envelope
from tests.tss.owning import Rounds, hand_in, vote
from tests.tss.syncing import base64
from tests.tss.test_signing import signing
from tss import memory, owners, services
from tss.ceremonies import signatures, supervisor
from tss.models import Approval, Ceremony, Message, Owner, SigningResult, TssRequest
from tss.requests import lifecycle, voting
from vaults.errors import ErrorCode, ServiceError
from vaults.models import Group, Node
from wire.abort import Abort
from wire.envelope import ABORT
from wire.fields import WireError

# What is kept is kept after a commit.
pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]


@pytest.fixture
def owned(keyed: Site) -> Site:
    """Its vault is this process's."""
    owners._seen.clear()
    assert owners.of(keyed.vault.pk) == wakeups.process()
    return keyed


def running(site: Site, scheme: str = "bip340") -> tuple[Ceremony, Rounds]:
    request = site.request(**signing(scheme))
    assert [vote(each, request) for each in site.signers[:2]] == [[], []]
    ceremony = request.ceremonies.get()
    return ceremony, Rounds.of(ceremony, site.participants(ceremony))


def is_kept(request: TssRequest) -> bool:
    with memory.of_owner() as kept, CaptureQueriesContext(connection) as asked:
        kept.requests([request.digest])
    return not asked


@pytest.mark.paired
@pytest.mark.parametrize("scheme", ["bip340", "ecdsa"])
def test_a_signature_is_made_without_reading_what_was_written(owned: Site, scheme: str) -> None:
    request, read = owned.request(**signing(scheme)), []

    def watching(execute: Callable[..., Any], sql: str, *rest: Any) -> Any:
        read.extend(each.partition(" FROM ")[0] for each in sql.split(";\n") if each.startswith("SELECT"))
        return execute(sql, *rest)

    with connection.execute_wrapper(watching):
        assert [vote(each, request) for each in owned.signers] == [[], [], []]
    ceremony = request.ceremonies.get()
    said = Rounds.of(ceremony, owned.participants(ceremony)).in_order
    with connection.execute_wrapper(watching):
        assert not any(hand_in(signer, messages=[envelope]) for signer, envelope in said)
    assert len(signatures.represent(fresh(request))) == 3
    check_books(request)
    assert any('"tss_tssrequest"."version"' in each for each in read)
    for column in ('"tss_approval"."signed"', '"tss_voter"', '"tss_message"', '"tss_participant"'):
        assert not [each for each in read if column in each]
    assert not is_kept(request)


def test_an_approval_that_another_process_took_is_counted(owned: Site) -> None:
    request, (alice, bob, _) = owned.request(**signing()), owned.signers
    assert is_kept(request)
    alice.decide(request)
    assert vote(bob, request) == []
    assert fresh(request).state == "Running"
    check_books(request)


def test_requests_that_are_read_anew_together_get_their_own_approvals(owned: Site) -> None:
    first, second = (owned.request(**signing()) for _ in range(2))
    alice, bob, _ = owned.signers
    alice.decide(first)
    bob.decide(second)
    assert hand_in(bob, [bob.decision(first), bob.decision(second, "withdraw")]) == []
    assert (fresh(first).state, fresh(second).state) == ("Running", "AwaitingApproval")
    assert set(first.approvals.values_list("decision", flat=True)) == {"approve"}
    check_books(first)


def test_a_step_on_a_request_that_is_gone_says_so() -> None:
    with pytest.raises(TssRequest.DoesNotExist):
        lifecycle.with_fresh("0" * 32, print)


def test_what_was_cancelled_elsewhere_takes_no_approval(owned: Site) -> None:
    request, (alice, bob, _) = owned.request(**signing()), owned.signers
    vote(alice, request)
    services.cancel_request(actor=owned.actor, request=request)
    assert vote(bob, request) == ["closed"]
    assert (fresh(request).state, Approval.objects.filter(request=request).count()) == ("Cancelled", 1)


def test_a_version_that_was_given_anew_is_not_taken_for_the_known_one(owned: Site) -> None:
    """As after a restore."""
    request, (alice, bob, _) = owned.request(**signing()), owned.signers
    vote(alice, request)
    request.approvals.all().delete()
    TssRequest.objects.filter(pk=request.pk).update(updated_at=timezone.now())
    assert vote(bob, request) == []
    assert fresh(request).state == "AwaitingApproval"


def test_a_group_that_was_retired_meanwhile_signs_nothing(owned: Site) -> None:
    request, (alice, bob, _) = owned.request(**signing()), owned.signers
    vote(alice, request)
    Group.objects.filter(pk=owned.group.pk).update(retired_at=timezone.now())
    vote(bob, request)
    assert fresh(request).state == "Unsatisfiable"


def test_p15_a_withdrawal_replaces_an_approval_that_is_kept(owned: Site) -> None:
    request, (alice, bob, _) = owned.request(**signing()), owned.signers
    vote(alice, request)
    assert vote(alice, request, "withdraw") == []
    assert request.approvals.get().decision == request.approvals.get().signed["decision"] == "withdraw"
    vote(bob, request)
    assert fresh(request).state == "AwaitingApproval"


def test_an_approval_that_was_refused_is_not_kept(owned: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    def spoilt(*_: object) -> None:
        raise WireError("policy", "is spoilt")

    request, alice = owned.request(**signing()), owned.signers[0]
    with monkeypatch.context() as patch:
        patch.setattr(voting, "_approve", spoilt)
        assert vote(alice, request) == ["malformed"]
    assert vote(alice, request) == []
    assert request.approvals.count() == 1


@pytest.mark.slow
def test_messages_may_each_come_by_the_owner_or_by_another_process(
    owned: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    for ways in product((True, False), repeat=4):
        ceremony, rounds = running(owned)
        letters: list[dict[str, str]] = []
        with monkeypatch.context() as patch:
            patch.setattr(wakeups, "send", letters.append)
            for by_owner, (signer, envelope) in zip(ways, rounds.in_order, strict=True):
                if by_owner:
                    assert hand_in(signer, messages=[envelope]) == []
                else:
                    submit_envelope(node=signer.row, data=envelope)
        assert fresh(ceremony.request).state == "Succeeded", ways
        for (signer, _), (_, of_other) in zip(rounds.said[0], reversed(rounds.said[0]), strict=True):
            told = [json.loads(each[signer.node_id]) for each in letters if each.get(signer.node_id)]
            [round] = [each["messages"][0] for each in told if "messages" in each]
            assert round["envelopes"] == [base64(of_other)], ways


def test_nodes_fetch_a_round_that_is_too_large_to_keep(owned: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    ceremony, rounds = running(owned)
    letters: list[dict[str, str]] = []
    monkeypatch.setattr(wakeups, "send", letters.append)
    monkeypatch.setattr(memory, "_MAX_BODY", 0)
    assert not any(hand_in(signer, messages=[envelope]) for signer, envelope in rounds.in_order)
    assert dict.fromkeys(ceremony.dealers, "") in letters
    assert fresh(ceremony.request).state == "Succeeded"


def test_a_ceremony_that_failed_elsewhere_takes_no_message(owned: Site) -> None:
    ceremony, rounds = running(owned)
    supervisor.fail(Ceremony.objects.get(pk=ceremony.pk), actor=SYSTEM, reason="over", blamed=[], final=True)
    signer, envelope = rounds.in_order[0]
    assert hand_in(signer, messages=[envelope]) == ["closed"]
    assert not ceremony.messages.exists()


def test_leaving_comes_too_late_also_where_the_last_message_came_elsewhere(
    owned: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    ceremony, rounds = running(owned)
    *first, (last, envelope) = rounds.in_order
    assert not any(hand_in(signer, messages=[each]) for signer, each in first)
    with monkeypatch.context() as killed:
        killed.setattr(supervisor, "conclude_all", lambda _: {})
        submit_envelope(node=last.row, data=envelope)
    leaving = last.envelope(ceremony, 1, Abort("deadline", "late").encode(), type=ABORT)
    assert hand_in(last, messages=[leaving]) == []
    drive(ceremony)
    assert fresh(ceremony.request).state == "Succeeded"


def test_r22_two_messages_for_a_slot_are_evidence_wherever_the_first_came(owned: Site) -> None:
    ceremony, rounds = running(owned)
    signer, envelope = rounds.in_order[0]
    submit_envelope(node=signer.row, data=envelope)
    assert hand_in(signer, messages=[signer.envelope(ceremony, 0, b"another")]) == ["equivocation"]
    assert ceremony.evidence.count() == 1


def test_rows_that_are_gone_cost_one_call(owned: Site) -> None:
    ceremony, rounds = running(owned)
    signer, envelope = rounds.in_order[0]
    ceremony.delete()
    with pytest.raises(ValueError, match="unpack"):
        hand_in(signer, messages=[envelope])
    assert hand_in(signer, messages=[envelope]) == ["unknown_session"]


def test_a_node_that_is_enrolled_no_more_is_told_so(owned: Site) -> None:
    request, [stranger] = owned.request(**signing()), owned.join("Dora")
    assert vote(stranger, request) == ["unknown_digest"]
    with connection.constraint_checks_disabled(), connection.cursor() as cursor:
        cursor.execute("UPDATE vaults_enrolmentcode SET node_id = NULL")
    Node.objects.filter(pk=stranger.node_id).delete()
    with pytest.raises(ServiceError) as refusal:
        vote(stranger, request)
    assert refusal.value.code is ErrorCode.KEY_UNKNOWN


def test_what_stands_still_or_is_of_anothers_vault_is_not_kept(
    owned: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = owned.request(**signing())
    assert is_kept(request)
    with monkeypatch.context() as patch:
        patch.setattr(memory, "_KEPT", timedelta(0))
        vote(owned.signers[0], request)
    assert not is_kept(request)
    assert is_kept(request)
    Owner.objects.update(process="another", fence=7)
    owners._seen.clear()
    vote(owned.signers[0], request)
    assert not is_kept(request)
    assert not is_kept(owned.request(**signing()))


@pytest.mark.slow
@pytest.mark.parametrize("successor", ["the same", "another"])
def test_t05_the_owner_fails_before_each_statement_of_a_signature(owned: Site, successor: str) -> None:
    """Its node says the same again, to a process that has its memory or none."""

    def until_taken(signer: Signer, **items: Any) -> int:
        for statement in count(1):
            numbers = count(1)

            def failing(
                execute: Callable[..., Any], *rest: Any, at: int = statement, n: Any = numbers
            ) -> Any:
                if next(n) == at:
                    raise OperationalError("gone")
                return execute(*rest)

            with contextlib.suppress(OperationalError), connection.execute_wrapper(failing):
                assert hand_in(signer, **items) == []
                return statement - 1
            with memory.of_owner() as kept:
                if successor == "the same":
                    kept.requests([request.digest])
        raise AssertionError

    request = owned.request(**signing())
    failures = sum(until_taken(each, decisions=[each.decision(request)]) for each in owned.signers[:2])
    owned.start_job(request)
    ceremony = request.ceremonies.get()
    said = Rounds.of(ceremony, owned.participants(ceremony)).in_order
    failures += sum(until_taken(signer, messages=[envelope]) for signer, envelope in said)
    drive(ceremony)
    assert failures > 10
    assert fresh(request).state == "Succeeded"
    assert (request.approvals.count(), SigningResult.objects.filter(request=request).count()) == (2, 1)
    assert Message.objects.filter(ceremony=ceremony).count() == len(said)
    check_books(request)
