"""Real nodes pay the id of an output at most once, whatever the coordinator has checked (R35)."""

import pytest

from tests.signers.checks.bitcoin_transfers import BODY, BitcoinTransfers
from tests.signers.checks.client_requests import ASK, CLIENT, RULE
from tests.signers.node_records import stored_record

pytestmark = pytest.mark.security
RULES = f'version = 7\n{RULE}requesters = ["{CLIENT.key}"]\nper_day = {{ BTC = "1" }}\naction = "auto"\n{ASK}'


class Batches(BitcoinTransfers):
    def offer(self, coin, id, output_id=None, then="", **shape):
        output = {"to": BODY["to"], "amount": BODY["amount"], "external_id": output_id}
        return super().offer(coin, then=then, id=id, body={"network": "btc", "outputs": [output]}, **shape)


@pytest.fixture
def batches(keyed):
    return Batches(keyed, RULES)


@pytest.mark.paired
def test_r35_the_id_of_an_output_is_bound_to_the_anchor_like_that_of_a_transfer(batches):
    first = batches.offer(0, "june", "a")
    assert batches.sign_by("ab", first)
    for ids in (("july", "a"), ("a",), ("july", "june")):
        assert first.intent.request_id in batches.problem(batches.offer(1, *ids))
    assert batches.verdict(batches.offer(0, "june", "a", "speed_up", fee=5000)) == "auto"
    assert batches.verdict(batches.offer(1, "july", "b")) == "auto"


def test_r35_a_veto_covers_the_ids_of_the_outputs(batches):
    vetoed = batches.offer(0, "june", "a", fee=100_001)
    assert batches.problem(vetoed) == ""
    batches.world.nodes["a"].reject(stored_record(batches.world, vetoed), "no")
    for ids in (("july", "a"), ("a",), ("july", "june")):
        assert "a holder rejected" in batches.problem(batches.offer(1, *ids))
    assert batches.verdict(batches.offer(1, "july", "b")) == "auto"


def test_r35_no_rule_pays_an_id_that_the_holder_has_approved_in_another_batch(batches):
    batches.world.approve(batches.offer(0, "june", "a", fee=100_001), "a")
    assert [batches.verdict(batches.offer(1, "july", each)) for each in "ab"] == ["ask", "auto"]
