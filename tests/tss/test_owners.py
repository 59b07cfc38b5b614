"""A vault has one owner among the web processes, to which the others pass what its nodes hand in."""

import asyncio
import uuid
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from runtime import wakeups
from runtime.forwarding import Gone
from tests.tss.nodes import Signer, Site
from tests.tss.syncing import call
from tss import owners
from tss.models import Approval, Owner
from tss.nodes import handing_in
from vaults import services as vaults
from wire.canonical import canonical_bytes

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]

ITEMS = "/node/v1/items"
Become = Callable[[str], None]


@pytest.fixture
def become(monkeypatch: pytest.MonkeyPatch) -> Iterator[Become]:
    """Lets this process be one of several, each with what it has seen."""
    seen: dict[str, dict[uuid.UUID, Any]] = {}

    def become(name: str) -> None:
        monkeypatch.setattr(wakeups, "process", lambda: name)
        monkeypatch.setattr(owners, "_seen", seen.setdefault(name, {}))

    monkeypatch.setattr(owners, "_BELIEVED_S", 0.0)
    monkeypatch.setattr(handing_in, "_next", {})
    return become


def test_the_first_owns_a_vault_and_the_next_another(site: Site, become: Become) -> None:
    other = vaults.create_vault(
        actor=site.actor, organisation=site.organisation, name="B", type="Org-Controlled"
    )
    become("one")
    assert owners.of(site.vault.pk) == "one"
    become("two")
    assert (owners.of(site.vault.pk), owners.of(other.pk)) == ("one", "two")
    assert (owners.is_own(site.vault.pk), owners.is_own(other.pk)) == (False, True)


def test_an_owner_with_work_keeps_its_lease(site: Site, become: Become) -> None:
    become("one")
    owners.of(site.vault.pk)
    Owner.objects.update(leased_until=timezone.now() - timedelta(seconds=1))
    owners.of(site.vault.pk)
    become("two")
    assert (owners.of(site.vault.pk), Owner.objects.get().fence) == ("one", 1)


@pytest.mark.parametrize("how", ["its lease is over", "it is gone"])
def test_another_takes_over_and_the_fence_tells_the_first(site: Site, become: Become, how: str) -> None:
    become("one")
    owners.of(site.vault.pk)
    become("two")
    if how == "it is gone":
        owners.give_up("somebody else")
        assert owners.of(site.vault.pk) == "one"
        owners.give_up("one")
    else:
        Owner.objects.update(leased_until=timezone.now() - timedelta(seconds=1))
    assert (owners.of(site.vault.pk), Owner.objects.get().fence) == ("two", 2)
    become("one")
    assert (owners.of(site.vault.pk), owners.is_own(site.vault.pk)) == ("two", False)


def items(*decisions: Any) -> bytes:
    return canonical_bytes({"decisions": list(decisions), "messages": []})


def test_calls_go_to_the_owner_once_it_is_known(
    site: Site, become: Become, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The answer is the same, also where the call is refused."""
    request, alice, asked = site.request(), site.signers[0], []

    async def elsewhere(process: str, question: bytes) -> bytes:
        asked.append(process)
        return await handing_in._asked(question)

    monkeypatch.setattr(handing_in.forwarding, "ask", elsewhere)
    become("one")
    owners.of(site.vault.pk)
    become("two")
    assert asyncio.run(call(alice, ITEMS, items(alice.decision(request)))) == (204, None)
    assert asked == []
    assert asyncio.run(call(alice, ITEMS, items(alice.decision(request, "withdraw")))) == (204, None)
    assert asyncio.run(call(Signer("Nobody"), ITEMS, items(), node_id=alice.node_id))[0] == 401
    status, answer = asyncio.run(call(alice, ITEMS, canonical_bytes({"decisions": []})))
    assert (status, answer["field"]) == (400, "messages")
    assert asked == ["one"] * 3
    assert Approval.objects.get().decision == "withdraw"


@pytest.mark.parametrize(("outcome", "owner"), [(Gone(), "two"), (b"", "one")], ids=["gone", "not reached"])
def test_who_gets_no_answer_takes_the_call_itself(
    site: Site, become: Become, monkeypatch: pytest.MonkeyPatch, outcome: Any, owner: str
) -> None:
    async def elsewhere(process: str, question: bytes) -> bytes:
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    request, alice = site.request(), site.signers[0]
    monkeypatch.setattr(handing_in.forwarding, "ask", elsewhere)
    become("one")
    owners.of(site.vault.pk)
    become("two")
    for decision in ("approve", "withdraw"):
        assert asyncio.run(call(alice, ITEMS, items(alice.decision(request, decision)))) == (204, None)
    assert (Approval.objects.get().decision, Owner.objects.get().process) == ("withdraw", owner)
