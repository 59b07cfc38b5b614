"""Sign requests at the coordinator: the choice of signers and share set, concurrency, and failures."""

import pytest
from pytest_django import Settings

from benchmarks.sign_throughput import verify
from mpc.curves import SECP256K1
from mpc.ecdsa_messages import announced_bytes
from mpc.errors import UnknownFault
from mpc.signing import Tweak
from tests.tss.consistency import assert_records_agree
from tests.tss.request_helpers import (
    active_set_hash,
    assign_nodes,
    create_member,
    intent,
    node_ids_of,
    overwrite_policy,
    request_error,
    voter_roles,
)
from tests.tss.sign_requests import MESSAGES, sign_params, submit_refusal
from tests.tss.simulation import SimulatedCoordinator, drive_ceremony, reload_request
from tss import job_queue
from tss.ceremonies import blame, signatures, startup, supervisor
from tss.ceremonies.attempts import BlameHistory, choose_next_dealers
from tss.ceremonies.supervisor import conclude_signing
from tss.documents import get_signing_context, parse_intent
from tss.errors import ItemRefused
from tss.models import Ceremony, TssRequest
from tss.reports.explanation import explain_request
from vaults.actors import Actor
from vaults.errors import ErrorCode
from vaults.models import Group
from wire.intents.sign_batch import PROTOCOLS, BatchItem, SignBatch

pytestmark = [pytest.mark.embedded, pytest.mark.paired]


@pytest.mark.core
@pytest.mark.parametrize("scheme", PROTOCOLS)
def test_approved_messages_get_valid_signatures_in_every_scheme(
    keyed: SimulatedCoordinator, scheme: str
) -> None:
    ceremony = keyed.started(**sign_params(scheme))
    assert (ceremony.protocol, ceremony.changes_shares) == (PROTOCOLS[scheme], False)
    request = keyed.sign(ceremony)
    assert (request.state, request.attempt) == ("Succeeded", 1)
    made = signatures.serialize_signatures(request)
    assert [each["path"] for each in made] == ["m/0/0", "m/0/1", "m/0/2"]
    assert len({each["public_key"] for each in made}) == 3
    for message, signed in zip(MESSAGES, made, strict=True):
        verify(scheme, message, signed)
    ceremony.refresh_from_db()
    assert (ceremony.state, ceremony.round) == ("succeeded", ceremony.rounds)
    assert {message.recipient for message in ceremony.messages.all()} == {0}


@pytest.mark.core
def test_r27_the_intent_names_the_active_share_set_and_the_eligible_signers(
    keyed: SimulatedCoordinator,
) -> None:
    request = keyed.request(**sign_params(source_node_ids=node_ids_of(*keyed.signers[1:])))
    asked = intent(request)
    assert asked.source == asked.target
    assert asked.source is not None
    assert asked.source.certificate_hash == active_set_hash(keyed.group)
    assert asked.eligible == tuple(node_ids_of(*keyed.signers[1:]))
    assert voter_roles(request) == {"Holder B": "source", "Holder C": "source"}
    assert (request.approvals_needed, request.protocol_minimum) == (2, 2)


def test_a_policy_may_ask_for_more_approvals_than_signers(keyed: SimulatedCoordinator) -> None:
    overwrite_policy(keyed, required_approvals=3)
    request = keyed.request(**sign_params())
    for signer in keyed.signers[:2]:
        signer.decide(request)
    assert reload_request(request).state == "AwaitingApproval"
    keyed.signers[2].decide(request)
    assert len(keyed.start(reload_request(request)).dealers) == 2


def test_the_signing_group_signs_where_there_is_one(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    request = keyed.request(**sign_params())
    assert request.target_group == signing_group
    error = request_error(keyed, **sign_params(target_group_id=str(keyed.group.id)))
    assert (error.code, error.field) == (ErrorCode.WRONG_STATE, "target_key_share_holder_group_id")
    assert keyed.sign(keyed.start(keyed.approve(request))).state == "Succeeded"


def test_a_vault_without_a_key_signs_nothing(coordinator: SimulatedCoordinator) -> None:
    assert request_error(coordinator, **sign_params()).code == ErrorCode.WRONG_STATE


ORDER = SECP256K1.order.to_bytes(32, "big")


@pytest.mark.core
@pytest.mark.parametrize(
    ("asked", "field"),
    [
        (
            SignBatch("bip340", "sha256", (BatchItem(b"a", (), (Tweak(ORDER, True),)),)),
            "sign.items[0].tweaks",
        ),
        (SignBatch("ecdsa", "none", (BatchItem(b"a" * 32), BatchItem(bytes(32)))), "sign.items[1].message"),
        (SignBatch("ecdsa", "none", (BatchItem(ORDER),)), "sign.items[0].message"),
    ],
    ids=["a tweak that is no scalar", "a digest of zeros", "a digest that is the order"],
)
def test_an_unsignable_batch_is_refused_before_a_request_is_created(
    keyed: SimulatedCoordinator, asked: SignBatch, field: str
) -> None:
    error = request_error(keyed, **sign_params(batch=asked))
    assert (error.code, error.field) == (ErrorCode.INVALID, field)
    assert not TssRequest.objects.filter(type="Sign").exists()


def test_r14_a_requester_who_owns_two_of_the_three_holders_is_refused(keyed: SimulatedCoordinator) -> None:
    ann = create_member(keyed, "ann")
    assign_nodes(ann, keyed.signers[0], keyed.signers[1])
    assert request_error(keyed, **sign_params(actor=Actor.of_member(ann))).code == ErrorCode.FORBIDDEN


def test_r24_signing_ceremonies_run_concurrently_with_each_other_and_a_refresh(
    keyed: SimulatedCoordinator,
) -> None:
    first, second = (keyed.started(**sign_params()) for _ in range(2))
    refresh = keyed.started(type="Refresh")
    third = keyed.started(**sign_params("ed25519"))
    open_now = Ceremony.objects.filter(state="open").order_by("started_at")
    assert list(open_now) == [first, second, refresh, third]
    for ceremony in (third, first, second):
        assert keyed.sign(ceremony).state == "Succeeded"
    assert keyed.finish(refresh).state == "Succeeded"


def test_the_last_required_approval_starts_the_signing_ceremony(keyed: SimulatedCoordinator) -> None:
    request, (first, second, third) = keyed.request(**sign_params()), keyed.signers
    first.decide(request)
    assert reload_request(request).state == "AwaitingApproval"
    second.decide(request)
    assert reload_request(request).state == "Running"
    third.decide(request)
    happened = request.events.order_by("version").values_list("kind", "state")
    assert list(happened) == [
        ("created", "AwaitingApproval"),
        ("approved", "AwaitingApproval"),
        ("transition", "Approved"),
        ("transition", "Running"),
        ("approved", "Running"),
    ]
    assert job_queue.list_due_jobs() == []
    assert_records_agree(request)


@pytest.mark.parametrize("step", ["_open_ceremony", "get_approvals"], ids=["first", "last"])
def test_an_approval_is_kept_if_starting_the_ceremony_fails(
    keyed: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch, step: str
) -> None:
    def fail(*_: object) -> None:
        raise RuntimeError("a fault of ours")

    with monkeypatch.context() as patch:
        patch.setattr(startup, step, fail)
        request = keyed.approved(**sign_params())
    assert (request.state, request.approvals.count()) == ("Approved", 2)
    assert keyed.sign(keyed.start(request)).state == "Succeeded"


def test_r27_a_set_that_was_superseded_signs_nothing(keyed: SimulatedCoordinator) -> None:
    waiting, retried = keyed.request(**sign_params()), keyed.started(**sign_params())
    supervisor.fail_ceremony(retried, actor=keyed.actor, reason="once more", blamed=[])
    assert reload_request(retried.request).state == "Approved"
    keyed.succeeded(type="Refresh")
    for request in (waiting, retried.request):
        assert reload_request(request).state == "Unsatisfiable"
        assert "group have changed since the request was created" in reload_request(request).state_reason


def test_r21_one_bad_holder_does_not_keep_the_others_from_signing(keyed: SimulatedCoordinator) -> None:
    """It leaves each session and blames its partner: no one proves it, and the others can do without it."""
    overwrite_policy(keyed, required_approvals=3)
    request, cheat = keyed.approve(keyed.request(**sign_params())), keyed.signers[0]
    partners = []
    for _ in range(3):
        ceremony = keyed.start(reload_request(request))
        if cheat.node_id not in ceremony.dealers:
            break
        (partner,) = set(ceremony.dealers) - {cheat.node_id}
        partners.append(partner)
        place = keyed.signer(partner).place(ceremony)
        cheat.abort(ceremony, 0, code="bad_share", message="no good", blamed=place)
    assert partners == [signer.node_id for signer in keyed.signers[1:]]
    assert set(ceremony.dealers) == set(partners)
    assert keyed.sign(ceremony).state == "Succeeded"


def test_r21_a_failure_without_a_known_culprit_is_retried_with_other_signers(
    keyed: SimulatedCoordinator,
) -> None:
    overwrite_policy(keyed, required_approvals=3)
    request, tried = keyed.approve(keyed.request(**sign_params("ecdsa"))), []
    for _ in range(3):
        ceremony = keyed.start(reload_request(request))
        tried.append(frozenset(ceremony.dealers))
        first, second = map(keyed.signer, ceremony.dealers)
        words = {"code": "echo_mismatch", "message": "has seen other announcements"}
        first.abort(ceremony, 0, **words, blamed=second.place(ceremony))
        assert reload_request(request).failed_node_ids == [], "nobody is named"
    assert len(set(tried)) == 3


def test_r21_two_different_signed_announcements_prove_their_signer_guilty(
    keyed: SimulatedCoordinator,
) -> None:
    overwrite_policy(keyed, required_approvals=3)
    request = keyed.approve(keyed.request(**sign_params("ecdsa")))
    ceremony = keyed.start(request)
    honest, liar = map(keyed.signer, ceremony.dealers)
    context, place = get_signing_context(ceremony), liar.place(ceremony)

    def announced(said: bytes) -> bytes:
        return said + liar.sign(announced_bytes(context, place, said))

    proof = (announced(bytes(97)), announced(b"\x01" * 97))
    said = {"code": "two_announcements", "message": "has announced different nonces", "blamed": place}
    honest.abort(ceremony, 1, **said, proof=proof)
    failed = Ceremony.objects.get(pk=ceremony.pk)
    assert (failed.blamed_node_ids, failed.proven) == ([liar.node_id], True)
    second = keyed.start(reload_request(request))
    assert liar.node_id not in second.dealers
    assert keyed.sign(second).state == "Succeeded"


def test_r21_the_next_attempt_excludes_guilty_signers_and_avoids_unreliable_ones(
    keyed: SimulatedCoordinator,
) -> None:
    """guilty: never again; unreliable: last; apart: not together, while others are left."""
    overwrite_policy(keyed, required_approvals=3)
    request = keyed.approve(keyed.request(**sign_params()))
    holders = dict(zip("abc", parse_intent(request.intent).eligible, strict=True))
    names = {node_id: name for name, node_id in holders.items()}

    def chosen(guilty: str = "", unreliable: str = "", apart: str = "") -> str | None:
        pairs = frozenset(frozenset(map(holders.__getitem__, pair)) for pair in apart.split())
        blamed = BlameHistory(
            frozenset(map(holders.__getitem__, guilty)),
            frozenset(map(holders.__getitem__, unreliable)),
            pairs,
        )
        dealers = choose_next_dealers(request, blamed)
        return None if dealers is None else "".join(map(names.__getitem__, dealers))

    assert chosen() == "ab"
    assert (chosen(guilty="a"), chosen(guilty="b"), chosen(guilty="ab")) == ("bc", "ac", None)
    assert (chosen(unreliable="a"), chosen(unreliable="ab"), chosen(unreliable="abc")) == ("bc", "ac", "ab")
    assert (chosen(apart="ab"), chosen(apart="ab ac"), chosen(apart="bc")) == ("ac", "bc", "ab")
    assert chosen(apart="ab ac bc") == "ab", "they are all that there are"
    assert chosen(unreliable="a", apart="bc") == "ab"
    # Before the next attempt begins.
    supervisor.fail_ceremony(keyed.start(request), actor=keyed.actor, reason="once more", blamed=[])
    keyed.signer(holders["a"]).decide(request, "withdraw")
    request = reload_request(request)
    assert chosen() == "bc"


@pytest.mark.core
def test_r21_announcements_that_the_accused_did_not_sign_leave_the_blame_unproven(
    keyed: SimulatedCoordinator,
) -> None:
    ceremony = keyed.started(**sign_params("ecdsa"))
    liar, accused = map(keyed.signer, ceremony.dealers)
    context, place = get_signing_context(ceremony), accused.place(ceremony)
    proof = tuple(said + liar.sign(announced_bytes(context, place, said)) for said in (bytes(97), b"1" * 97))
    liar.abort(ceremony, 1, code="two_announcements", message="lies", blamed=place, proof=proof)
    failed = Ceremony.objects.get(pk=ceremony.pk)
    assert (failed.blamed_node_ids, failed.proven) == ([accused.node_id], False)


@pytest.mark.core
def test_r21_a_bad_signature_without_a_known_culprit_blames_no_node() -> None:
    verdict = blame.explain_protocol_abort(Ceremony(), UnknownFault("bad_signature", "the sum is none"))
    assert (verdict.blamed, verdict.proven) == ([], False)


def test_r26_a_signing_ceremony_never_counts_as_having_prepared_shares() -> None:
    """Else nobody could sign again after a bad last message."""
    ceremony = Ceremony(protocol=PROTOCOLS["ecdsa"], changes_shares=False, round=3)
    assert not blame.have_all_prepared(ceremony)


def test_r21_a_retry_leaves_out_a_silent_signer(keyed: SimulatedCoordinator, settings: Settings) -> None:
    request = keyed.request(**sign_params())
    for signer in keyed.signers[:2]:
        signer.decide(request)
    ceremony = keyed.start(reload_request(request))
    keyed.signers[2].decide(request)  # a stand-in, once the ceremony runs
    silent = keyed.signer(ceremony.dealers[0])
    for signer in keyed.participants(ceremony):
        if signer is not silent:
            signer.begin_signing(ceremony)
    settings.QUORATE = settings.QUORATE | {"ROUND_TIMEOUT_S": 0}
    drive_ceremony(ceremony)
    settings.QUORATE = settings.QUORATE | {"ROUND_TIMEOUT_S": 60}
    assert reload_request(request).state == "Approved"
    second = keyed.start(reload_request(request))
    assert silent.node_id not in second.dealers
    assert keyed.sign(second).state == "Succeeded"


def test_r23_a_node_that_lost_its_session_signs_in_the_next_attempt(
    keyed: SimulatedCoordinator, signing_group: Group
) -> None:
    """The group is 2 of 2, so no other holder can replace a signer."""
    ceremony = keyed.started(**sign_params())
    lost, other = keyed.participants(ceremony)
    other.begin_signing(ceremony)
    submit_refusal(lost, ceremony.request, "stale_attempt")
    request = reload_request(ceremony.request)
    assert (request.state, request.attempt) == ("Approved", 2)
    assert keyed.sign(keyed.start(request)).state == "Succeeded"


def test_sender_of_a_bad_signature_share_is_blamed_and_left_out_of_the_retry(
    keyed: SimulatedCoordinator,
) -> None:
    request = keyed.request(**sign_params())
    for signer in keyed.signers:
        signer.decide(request)
    ceremony = keyed.start(reload_request(request))
    cheat, honest = keyed.participants(ceremony)
    for signer in (cheat, honest):
        signer.begin_signing(ceremony)
    honest.answer_signing(ceremony)
    (message,) = cheat.machine.receive(cheat._heard(ceremony)).outgoing
    corrupted = message.body[:-1] + bytes([message.body[-1] ^ 1])
    cheat.send(ceremony, message.round, corrupted)
    ceremony.refresh_from_db()
    assert (ceremony.state, ceremony.blamed_node_ids, ceremony.proven) == ("failed", [cheat.node_id], True)
    assert cheat.name in ceremony.reason
    second = keyed.start(reload_request(request))
    assert cheat.node_id not in second.dealers
    assert keyed.sign(second).state == "Succeeded"


def test_r20_a_succeeded_ceremony_keeps_its_signatures_and_refuses_new_messages(
    keyed: SimulatedCoordinator,
) -> None:
    ceremony = keyed.started(**sign_params())
    request = keyed.sign(ceremony)
    before = signatures.serialize_signatures(request)
    conclude_signing(ceremony)  # as a worker that comes late
    assert signatures.serialize_signatures(reload_request(request)) == before
    with pytest.raises(ItemRefused, match="its state is succeeded"):
        keyed.participants(ceremony)[0].send(ceremony, 1, b"other")


def test_a_private_message_in_a_broadcast_round_is_refused(keyed: SimulatedCoordinator) -> None:
    ceremony = keyed.started(**sign_params())
    first, second = keyed.participants(ceremony)
    with pytest.raises(ItemRefused, match="addressed to all participants"):
        first.send(ceremony, 0, b"x", recipient=second.place(ceremony))


def test_a_node_of_older_software_leaves_the_request_to_the_others(keyed: SimulatedCoordinator) -> None:
    request = keyed.request(**sign_params())
    old = keyed.signers[0]
    submit_refusal(old, request, "unknown_type")
    answer = explain_request(reload_request(request))
    assert "node_refused" in {reason["code"] for reason in answer["waiting_for"]}
    assert any(old.name in reason["message"] for reason in answer["waiting_for"])
    for signer in keyed.signers[1:]:
        signer.decide(request)
    assert keyed.sign(keyed.start(reload_request(request))).state == "Succeeded"
