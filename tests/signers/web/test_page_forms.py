"""Tests of forms on the node's page: a form confirms what it showed, whatever another tab has loaded since
(R3, R5, R10).
"""

from base64 import b64encode
from collections.abc import Iterator
from contextlib import closing

import pytest

from signers.store.identity import NodeIdentity
from tests.signers.holder_actions import approve_and_withhold, change_policy
from tests.signers.http_server import reply, server
from tests.signers.node_records import own_decision
from tests.signers.sign_requests import DOUBLE_PAYMENT_WARNING, request_payment
from tests.signers.web.page_client import Browser
from tests.signers.world import VAULT, World


def open_browser(world: World) -> Iterator[Browser]:
    with closing(Browser(world)) as browser:
        browser.open()
        yield browser


@pytest.fixture
def browser(world: World) -> Iterator[Browser]:
    yield from open_browser(world)


@pytest.fixture
def holder(keyed: World) -> Iterator[Browser]:
    yield from open_browser(keyed)


def swap_and_confirm(world: World, browser: Browser, path: str, read: object, swapped: object) -> list[int]:
    """Return the statuses of the first page's form while the coordinator shows `swapped`, and then `read`."""
    current, statuses = [read], []
    with server(lambda request, body: reply(current[0])(request, body)) as (url, _):
        world.store("a").set_setting("coordinator", url)
        world.nodes["a"]._transport = None
        form = browser.hidden(path, path)
        for current[0] in (swapped, read):
            browser.get(path)
            statuses.append(browser.post(path, **form, how="by telephone")[0].status)
    return statuses


@pytest.mark.security
def test_r6_the_form_pins_only_the_anchor_whose_fingerprint_was_shown(
    world: World, browser: Browser, make_world
) -> None:
    holders, forged = make_world("p", "q"), make_world("x", "y")
    answers = [
        {
            "intent": made.intent.encode().decode(),
            "certificate": b64encode(made.ceremony.certificate).decode(),
        }
        for made in (holders.keygen(), forged.keygen())
    ]
    assert swap_and_confirm(world, browser, f"/vault/{VAULT}", *answers) == [409, 303]
    assert world.nodes["a"].anchor(VAULT) == holders.nodes["p"].anchor(VAULT)


@pytest.mark.security
@pytest.mark.parametrize(("name", "kind"), [("bob", "service"), ("service-1", "api")])
def test_r5_the_form_pins_only_the_name_and_kind_that_were_shown(
    world: World, browser: Browser, name, kind
) -> None:
    node = NodeIdentity.generate()
    answers = [
        {"peers": [{"name": name, "holder_card": node.card(kind).to_json()}]}
        for name, kind in (("service-1", "service"), (name, kind))
    ]
    assert swap_and_confirm(world, browser, "/holders", *answers) == [409, 303]
    pin = world.store("a").pins.get(node.node_id, world.nodes["a"].data_key)
    assert (pin.label, pin.kind) == ("service-1", "service")


@pytest.mark.security
def test_r10_an_approval_is_refused_if_a_warning_appeared_after_the_page_was_loaded(
    keyed: World, holder: Browser
) -> None:
    first, second = request_payment(keyed, 1), request_payment(keyed, 2)
    keyed.sync("a")
    path = f"/request/{second.digest}"
    form = holder.hidden(path, "approve")
    keyed.approve(first, "a")
    response, text = holder.post(f"{path}/approve", **form)
    assert (response.status, DOUBLE_PAYMENT_WARNING in text, own_decision(keyed, second)) == (409, True, "")
    holder.post(f"{path}/approve", **holder.hidden(path, "approve"))
    assert own_decision(keyed, second) == "approve"


def test_r12_the_holder_lifts_a_restriction_on_the_page(keyed: World, holder: Browser) -> None:
    change = approve_and_withhold(keyed, change_policy(keyed, required_approvals=3), "a")
    assert change.intent.request_id in holder.get("/vaults")[1]
    form = holder.hidden("/vaults", "lift")
    assert [holder.post("/lift", **form | {"once": page})[0].status for page in "112"] == [303, 303, 409]
    assert keyed.store("a").pending_changes.all() == []
