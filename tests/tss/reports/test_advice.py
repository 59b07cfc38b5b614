"""The table of advice: it has a row for every code, and its advice is true for real failures."""

import ast
import re
from contextlib import closing
from datetime import timedelta
from importlib import import_module
from pathlib import Path

import pytest
from django.utils import timezone

from signers.workflow.notifications.event_notices import current_text
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.request_helpers import explanation_of, go_offline, replace_holder, sync_response_for
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import SYSTEM, drive_ceremony, reload_request
from tss import services
from tss.ceremonies import publish, rounds, supervisor
from tss.ceremonies.failure_reasons import FailureCode, classify_failure, name_nodes
from tss.models import Ceremony, RequestEvent, TssRequest
from tss.reports import advice_table
from tss.reports.advice import advise
from tss.reports.advice_table import ADVICE
from tss.reports.verification_documents import serialize_decisions
from tss.voting.node_decisions import accept_refusal
from vaults.models import Node
from vaults.services import HolderChoice

ROOT = Path(__file__).resolve().parents[3]
SOURCES = ("mpc", "signers/checks", "signers/workflow", "signers/store", "signers/errors.py")
SOURCES += ("signers/session_channel.py", "wire/votes")
# These exceptions end up in a refusal or an ABORT. The value is the position of the code in their arguments.
RAISERS = dict.fromkeys(
    (
        "RefusalError",
        "RuleRefusalError",
        "SessionAbort",
        "ForeignMessage",
        "ShareMissing",
        "UnknownFault",
        "PasskeyError",
    ),
    0,
) | dict.fromkeys(
    ("ProtocolAbort", "FaultyParticipant", "BannedParticipant", "FaultyParticipantOrCoordinator"), 1
)


def raised_codes():
    """Return the codes that the node's source gives as literals or constants, and those of the MPC errors."""
    codes = {
        each.code
        for each in vars(import_module("mpc.errors")).values()
        if isinstance(getattr(each, "code", None), str)
    }
    for path in (
        path for name in SOURCES for path in (*(ROOT / name).rglob("*.py"), ROOT / name) if path.is_file()
    ):
        for call in (each for each in ast.walk(ast.parse(path.read_text())) if isinstance(each, ast.Call)):
            position = RAISERS.get(getattr(call.func, "id", ""))
            if position is None or len(call.args) <= position:
                continue
            code = call.args[position]
            for choice in (code.body, code.orelse) if isinstance(code, ast.IfExp) else (code,):
                if isinstance(choice, ast.Constant):
                    codes.add(choice.value)
                elif isinstance(choice, ast.Name) and choice.id.isupper():
                    codes.add(
                        getattr(
                            import_module(".".join(path.relative_to(ROOT).with_suffix("").parts)), choice.id
                        )
                    )
    return codes


def specified_codes():
    """Return the codes in the specification's lists, which also have those that the source computes."""
    text = (ROOT / "docs/specification/protocol.md").read_text()
    refusals = text.partition("which are stable:")[2].partition("\n\nA node whose clock")[0]
    aborts = re.findall(
        r"^\* (`.*`):", text.partition("### Leaving a ceremony")[2].partition("Once a node")[0], re.M
    )
    faults = re.findall(r"^\| Blamed \| Faults \|\n((?:\|.*\n)+)", text, re.M)
    return set(re.findall(r"`([a-z_]+)`", " ".join([refusals, *aborts, *faults]))) - {"history"}


@pytest.mark.core
def test_every_refusal_code_and_failure_code_has_exactly_one_row():
    raised, specified = raised_codes(), specified_codes()
    assert min(len(raised), len(specified)) > 150
    known = {*raised, *specified, *FailureCode}
    assert known - ADVICE.keys() == set()
    assert ADVICE.keys() - known == {"wrong_code", "decide_on_node", "database_behind", "clock_behind"}
    assert sum(len(codes.split()) for codes in advice_table._ROWS) == len(ADVICE)


def test_every_row_and_an_unknown_code_give_a_sentence_that_names_who_must_act(coordinator):
    request, node_id = coordinator.request(), coordinator.signers[0].node_id
    for code in (*ADVICE, "{from_the_future}"):
        message = advise(request, code, [node_id])["message"]
        assert re.fullmatch(r"(Holder A|The [a-z' ]+) must [^{}]+[^.]\.", message), message


def refuse(signer, request, code, message="no"):
    accept_refusal(node=signer.row, value={"digest": request.digest, "code": code, "message": message})


def advice_of(request):
    told = explanation_of(request)
    (step,) = told["advice"]
    assert told["next"].startswith(step["message"])
    return step["code"], step["actor"], told["retry"]["helps"]


def test_a_holder_who_has_unpinned_another_is_told_to_pin_and_the_retry_then_succeeds(db, tmp_path):
    with closing(CoordinatorWithRealNodes(tmp_path)) as real:
        for name in ("Alice", "Bob"):
            real.join(name)
        alice, bob = real.nodes.values()
        request = real.ask("KeyGen", real.group("Alice", "Bob"))
        for _ in range(2):
            alice.sync_once(0)
        alice.store.pins.remove(bob.identity.node_id)
        assert real.run(request).state == "Failed"
        told = explanation_of(request)
        assert advice_of(request) == ("unpinned_node", "holder", "after_fix")
        assert told["next"].startswith("Alice must pin the other holders")
        assert "online" not in told["next"]
        assert told["state_reason"] == (
            "Alice's node refused to take part: these nodes are not pinned on this node: Bob (unpinned_node)"
        )
        real.pin("Alice", "Bob")
        services.retry_request(actor=SYSTEM, request=request)
        assert "node_refused" not in str(explanation_of(request)["waiting_for"])
        assert real.run(request).state == "Succeeded"


def test_a_late_notice_of_a_successful_reshare_does_not_ask_for_an_objection(db, tmp_path):
    with closing(CoordinatorWithRealNodes(tmp_path)) as real:
        for name in ("Alice", "Bob", "Carol"):
            real.join(name)
        real.succeed("KeyGen", group := real.group("Alice", "Bob", "Carol"))
        ids = [real.nodes[name].identity.node_id for name in ("Alice", "Bob")]
        real.succeed("Reshare", group, holders=[*map(HolderChoice, ids)], threshold=2, source_node_ids=ids)
        store = real.nodes["Carol"].store
        (notice,) = (each for each in store.notices.recent(store.now()) if each.kind == "takeover")
        assert "press Object" in notice.text
        assert current_text(store, notice).endswith(
            ". Your node has verified that this request has succeeded. If you did not expect it, contact the "
            "other holders immediately."
        )


def time_out(coordinator, ceremony, settings, monkeypatch):
    Node.objects.update(last_seen_at=timezone.now() + timedelta(minutes=5))
    settings.QUORATE = settings.QUORATE | {"ROUND_TIMEOUT_S": 0}
    drive_ceremony(ceremony)


def sleep(coordinator, ceremony, settings, monkeypatch):
    # If all nodes were silent, that would be an outage of the coordinator.
    awake, *asleep = coordinator.signers
    awake.begin(ceremony)
    Node.objects.update(last_seen_at=timezone.now())
    go_offline(*(each.node_id for each in asleep))
    monkeypatch.setattr("tss.ceremonies.attempts.MAX_AUTOMATIC_ATTEMPTS", 1)
    settings.QUORATE = settings.QUORATE | {"ROUND_TIMEOUT_S": 0}
    drive_ceremony(ceremony)


def equivocate(coordinator, ceremony, settings, monkeypatch):
    coordinator.signers[0].send(ceremony, 0, b"one")
    with pytest.raises(Exception, match="different message"):
        coordinator.signers[0].send(ceremony, 0, b"two")


def abandon(coordinator, ceremony, settings, monkeypatch):
    coordinator.play(ceremony, rounds=2)
    coordinator.signers[0].state(ceremony, "abandoned")


def crash(coordinator, ceremony, settings, monkeypatch):
    monkeypatch.setattr(rounds, "advance_round", lambda ceremony: 1 / 0)
    Ceremony.objects.update(deadline=timezone.now() - timedelta(minutes=1), looks=9)
    supervisor.supervise_ceremony(ceremony.pk)


def conflict(coordinator, ceremony, settings, monkeypatch):
    monkeypatch.setattr(
        publish, "find_conflict", lambda *_: "the vault has received a key from another request"
    )
    coordinator.run(ceremony)
    drive_ceremony(ceremony)


def abort(code, blamed=0):
    return lambda coordinator, ceremony, *_: coordinator.signers[0].abort(
        ceremony, 0, code=code, message="x" * 500, blamed=blamed
    )


def refusal(code):
    return lambda coordinator, ceremony, *_: refuse(
        coordinator.signers[0], ceremony.request, code, "(deadline)" * 50
    )


@pytest.mark.parametrize(
    ("fail", "expected"),
    [
        (time_out, ("timed_out", "holder", "after_fix")),
        (sleep, ("node_offline", "holder", "after_fix")),
        (equivocate, ("protocol_violation", "group", "no")),
        (abandon, ("share_abandoned", "holder", "after_fix")),
        (crash, ("coordinator_error", "operator", "no")),
        (conflict, ("result_unusable", "requester", "no")),
        (abort("storage_failed"), ("storage_failed", "holder", "after_fix")),
        (abort("deadline"), ("deadline", "group", "now")),
        (abort("bad_notes", 2), ("bad_notes", "group", "after_fix")),
        (refusal("withdrawn"), ("withdrawn", "requester", "no")),
        (refusal("bad_manifest"), ("bad_manifest", "operator", "no")),
        (refusal("From the future"), ("From the future", "holder", "after_fix")),
    ],
)
def test_the_advice_follows_the_cause_of_a_failure(coordinator, settings, monkeypatch, fail, expected):
    ceremony = coordinator.started()
    fail(coordinator, ceremony, settings, monkeypatch)
    assert advice_of(ceremony.request) == expected
    assert "Each holder" not in explanation_of(ceremony.request)["next"]


@pytest.mark.parametrize(
    ("source", "reason", "code"),
    [
        ("tss/ceremonies/startup.py", "request 01AB went ahead without waiting for A", "overtaken"),
        ("quorate/restore/state.py", "the database was restored", "database_restored"),
        (
            "tss/ceremonies/blame.py",
            "the nodes' messages do not produce a valid result: x (y)",
            "invalid_result",
        ),
    ],
)
def test_the_rarer_reasons_of_the_coordinator_have_their_codes(coordinator, source, reason, code):
    assert " ".join(reason.split()[2:4]) in (ROOT / source).read_text()
    ceremony = coordinator.started()
    ceremony.reason = reason
    assert classify_failure(ceremony).code == code


@pytest.mark.parametrize("fail", [abort("protocol_violation", 2), refusal("coordinator_error")])
def test_a_node_cannot_claim_a_finding_of_the_coordinator(coordinator, fail):
    ceremony = coordinator.started()
    fail(coordinator, ceremony)
    assert advice_of(ceremony.request) == ("", "holder", "after_fix")
    assert "provably" not in explanation_of(ceremony.request)["next"]


def test_a_new_request_is_advised_only_if_the_other_holders_cannot_approve_the_open_one(keyed):
    request, (first, second, _) = keyed.request(**sign_params()), keyed.signers
    for signer, code, expected in (
        (first, "own_card_mismatch", "The other holders can still approve the request: run "),
        (second, "no_rule", "to see whether the request still needs an approval."),
        (second, "own_card_mismatch", "Cancel it, and create a new one if you need it."),
    ):
        refuse(signer, request, code)
        told = explanation_of(request)["next"]
        assert expected in told
        assert ("a new " in told) == ("a new " in expected)


def test_a_retry_helps_at_once_only_if_it_can_leave_the_refusing_node_out(keyed, monkeypatch):
    monkeypatch.setattr("tss.ceremonies.attempts.MAX_AUTOMATIC_ATTEMPTS", 1)
    request, (first, second, third) = keyed.request(**sign_params()), keyed.signers
    for signer in (first, second):
        signer.decide(request)
    keyed.start(reload_request(request))
    refuse(first, request, "no_share")
    assert advice_of(request) == ("no_share", "requester", "no")
    third.decide(request)
    assert advice_of(request) == ("no_share", "requester", "now")
    assert explanation_of(request)["next"].endswith("take the place of Holder A.")
    TssRequest.objects.filter(pk=request.pk).update(expires_at=timezone.now())
    assert "cannot be retried, because it has expired" in explanation_of(request)["next"]


def test_a_long_reason_of_an_earlier_release_gets_names_and_its_code(coordinator):
    ceremony, (first, second, _) = coordinator.started(), coordinator.signers
    message = "; ".join([f"{second.node_id} with fingerprint {' '.join(['ab12'] * 16)}"] * 4)[:500]
    refuse(first, ceremony.request, "unpinned_node", message)
    reason = f"Holder A's node refused to take part: {message}"[:500]
    Ceremony.objects.update(reason=reason)
    TssRequest.objects.update(state_reason=reason)
    assert advice_of(ceremony.request)[0] == "unpinned_node"
    assert not re.search("quo|fingerprint|ab1", explanation_of(ceremony.request)["summary"])


def test_a_node_of_another_organisation_is_not_named(coordinator):
    request, (dora,) = coordinator.request(), coordinator.join("Dora")
    assert name_nodes(dora.node_id, request) == "Dora"
    request.organisation_id = "00000000-0000-0000-0000-000000000000"
    assert name_nodes(dora.node_id, request) == dora.node_id


def test_an_expired_request_keeps_the_advice_for_the_refusal_that_held_it_up(coordinator):
    request = coordinator.request()
    refuse(coordinator.signers[0], request, "no_rule")
    TssRequest.objects.update(expires_at=timezone.now())
    services.expire_overdue()
    assert re.fullmatch(
        "Holder A must .*policy.toml.* Create a new request.*", explanation_of(request)["next"]
    )


def test_late_feedback_on_a_confirmation_code_does_not_fail_a_ceremony(coordinator):
    request = coordinator.started().request
    refuse(coordinator.signers[0], request, "wrong_code", "you must decide on your node, because")
    assert reload_request(request).state == "Running"


def test_a_request_without_a_confirmation_code_is_not_recorded_as_refused(coordinator):
    request, (first, second, _) = coordinator.request(), coordinator.signers
    refuse(first, request, "wrong_code", "you must decide on your node, because it has a warning")
    assert reload_request(request).version == request.version
    assert "decide_on_node" in [each["code"] for each in explanation_of(request)["waiting_for"]]
    refuse(second, request, "wrong_code", "the confirmation code is wrong for this request; attempts left: 2")
    events = RequestEvent.objects.filter(request=request, kind="refused")
    assert [each.detail["node"] for each in events] == [second.node_id]
    assert [each["tss_node_id"] for each in serialize_decisions(request)["refusals"]] == [second.node_id]


def test_only_a_replaced_node_is_told_that_its_approval_does_not_count(keyed):
    (old, other, _), (new,) = keyed.signers, keyed.join("Dora")
    request = keyed.request(**sign_params())
    old.decide(request)
    replace_holder(keyed, old, new)
    responses = [sync_response_for(each, request.digest).to_json() for each in (old, other)]
    assert [(each.get("uncounted"), each["closed"]) for each in responses] == [
        ([request.digest], []),
        (None, []),
    ]
