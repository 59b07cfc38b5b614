"""JSON logging: one object per line, which names its HTTP request, TSS request or ceremony."""

import asyncio
import json
import logging
from collections.abc import Iterator
from io import StringIO
from typing import Any

import pytest
from django.conf import settings
from django.core.exceptions import PermissionDenied

from config.asgi import application
from config.json_logging import ClientErrorTracebackFilter, JsonFormatter
from foundation.audit import log_context
from tests.tss.simulation import SimulatedCoordinator, run_job
from tss.ceremonies import driver
from tss.job_queue import JobKind

logger = logging.getLogger("quorate.test")


@pytest.fixture
def log_records() -> Iterator[Any]:
    """The JSON objects that the root logger has written."""
    stream = StringIO()
    handler = logging.StreamHandler(stream)
    handler.setFormatter(JsonFormatter())
    root = logging.getLogger()
    level = root.level
    root.addHandler(handler)
    root.setLevel(logging.INFO)
    yield lambda: [json.loads(line) for line in stream.getvalue().splitlines()]
    root.removeHandler(handler)
    root.setLevel(level)


def test_a_json_log_line_includes_the_ids_bound_to_its_context(log_records: Any) -> None:
    with log_context.bind_ids(request_id="r1"), log_context.bind_ids(ceremony_id="c1"):
        logger.info("one %s\ntwo", "text")
    logger.info("after")
    first, second = log_records()
    assert (first["message"], first["level"], first["logger"]) == ("one text\ntwo", "INFO", "quorate.test")
    assert (first["request_id"], first["ceremony_id"]) == ("r1", "c1")
    assert first["time"].endswith("+00:00")
    assert "request_id" not in second


def test_an_exception_stays_on_one_line(log_records: Any) -> None:
    try:
        raise ValueError("first\nsecond")
    except ValueError:
        logger.exception("it failed")
    (line,) = log_records()
    assert line["exception"].startswith("Traceback")
    assert "second" in line["exception"]


@pytest.mark.parametrize(("error", "told"), [(PermissionDenied, False), (ValueError, True)])
def test_a_permission_error_is_logged_without_a_traceback(error: type[Exception], told: bool) -> None:
    """A denied page is not a coordinator error, and its 50-line traceback would hide real errors."""
    assert "refusals" in settings.LOGGING["handlers"]["stderr"]["filters"]
    stream = StringIO()
    handler = logging.StreamHandler(stream)
    handler.addFilter(ClientErrorTracebackFilter())
    handler.handle(logging.makeLogRecord({"msg": "refused", "exc_info": (error, error(), None)}))
    assert (len(stream.getvalue().splitlines()) > 1) == told


@pytest.mark.django_db(transaction=True)
def test_the_response_header_and_the_log_lines_have_the_same_request_id(log_records: Any) -> None:
    answer = asyncio.run(send_request("/v2/wallets/mpc/vaults"))
    assert answer["status"] == 401
    request_id = dict(answer["headers"])[b"x-request-id"].decode()
    assert len(request_id) == 32
    assert {line["request_id"] for line in log_records() if line["logger"] == "quorate.api"} == {request_id}


async def send_request(path: str) -> dict[str, Any]:
    sent: list[Any] = []
    coming = [{"type": "http.request", "body": b"", "more_body": False}]

    async def receive() -> dict[str, Any]:
        if not coming:
            await asyncio.Event().wait()  # the client stays
        return coming.pop()

    async def send(message: Any) -> None:
        sent.append(message)

    scope = {
        "type": "http",
        "method": "GET",
        "path": path,
        "raw_path": path.encode(),
        "query_string": b"",
        "headers": [(b"host", b"localhost")],
        "client": ("127.0.0.1", 1),
        "server": ("127.0.0.1", 80),
        "scheme": "http",
    }
    await application(scope, receive, send)
    return dict(sent[0])


@pytest.mark.django_db
def test_the_log_lines_of_a_job_include_its_tss_request_id(
    coordinator: SimulatedCoordinator, log_records: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = coordinator.approved()

    def step(reference: str) -> None:
        logger.info("working")

    monkeypatch.setitem(driver._STEPS, JobKind.START_CEREMONY, step)
    assert run_job(JobKind.START_CEREMONY, request.id)
    (line,) = [line for line in log_records() if line["message"] == "working"]
    assert line["tss_request_id"] == request.id
