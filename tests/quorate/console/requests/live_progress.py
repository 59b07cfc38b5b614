"""Parsers for the live progress view on a request's page."""

import json
import re
from typing import Any

from django.test import Client as Browser

from tests.quorate.console.browsing import read_page
from tss.models import TssRequest
from tss.voting.node_decisions import accept_refusal


def get_live_fragment(browser: Browser, request: TssRequest, name: str = "request_live") -> dict[str, Any]:
    answer: dict[str, Any] = json.loads(read_page(browser, name, request.id))
    return answer


def progress_html(browser, request):
    parts = get_live_fragment(browser, request)["parts"]
    return parts["progress"] + parts["meters"]


def step_states(html):
    return re.findall(r'<li class="q-step-(\w+)"', html)


def tasks_by_holder(html):
    """Return the HTML of each waiting holder's labels and tasks, by name."""
    rows = re.findall(r"<strong><bdi>(.*?)</bdi></strong>(.*?)</div>", html, re.S)
    assert len(dict(rows)) == len(rows), "a holder is listed twice"
    return {name: row for name, row in rows if "q-holder-tasks" in row or "has not voted yet" in row}


def refuse(signer, request, code, message):
    accept_refusal(node=signer.row, value={"digest": request.digest, "code": code, "message": message})
