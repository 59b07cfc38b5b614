"""`changes accept` waives the refusals that it has shown, and no others."""

import pytest

from signers.checks.governance.acceptances import is_waived
from signers.store.tables.facts import Fact
from signers.workflow import repairs
from tests.signers.holder_actions import change_policy, freeze, record_old_acceptance
from tests.signers.node_records import code_after_sync, stored_record
from tests.signers.proved_vaults import announce, complete

pytestmark = pytest.mark.security


def accept(world, request):
    result = world.command("a", "changes", "accept", request.digest, "--yes")
    assert result.exit_code == 0, result.output
    return result.output


def test_an_acceptance_does_not_cover_a_later_withdrawal(keyed):
    change = complete(keyed, change_policy(keyed, required_approvals=3), "ab")
    assert "Nothing to accept" in accept(keyed, change)
    keyed.nodes["a"].withdraw(stored_record(keyed, change), "a mistake")
    announce(keyed, "a")
    assert not keyed.store("a").history.has(change.digest)
    assert "overrides this refusal: 2 holders of the source group must approve" in accept(keyed, change)
    announce(keyed, "a")
    assert keyed.store("a").history.has(change.digest)


def test_a_refusal_that_arises_while_the_holder_reads_is_not_waived(keyed):
    freeze(keyed)
    request = keyed.ask.share_to("ab")
    assert code_after_sync(keyed, request) == "frozen"
    digest, text, shown = repairs.describe_acceptance(keyed.store("a"), request.digest)
    assert [each in text for each in shown] == [True]
    _, of_unknown, _ = repairs.describe_acceptance(keyed.store("a"), "00" * 32)
    assert ["has not stored a request" in each for each in (text, of_unknown)] == [False, True]
    freeze(keyed)
    keyed.sync("a")
    keyed.nodes["a"].accept_change(digest, shown)
    assert code_after_sync(keyed, request) == "frozen"
    assert accept(keyed, request).count("overrides this refusal") == 1
    assert code_after_sync(keyed, request) == ""
    assert code_after_sync(keyed, keyed.ask.share_to("ab")) == "frozen"


@pytest.mark.released
def test_an_acceptance_of_an_older_release_keeps_its_meaning(keyed):
    freeze(keyed)
    store, request = keyed.store("a"), keyed.ask.share_to("ab")
    record_old_acceptance(store, request.digest)
    assert is_waived(store, request.intent, "any refusal")
    assert code_after_sync(keyed, request) == "frozen"
    (held,) = store.freezes.all_active()
    store.facts.add(Fact(f"accepted freeze {request.digest} {held.card.node_id} {held.time}", "", "", 1))
    assert keyed.nodes["a"].check(stored_record(keyed, request)).voter
