"""Tests of requests that the coordinator presents to a node for a second time."""

from signers.store.tables.requests import ASK
from tests.signers.holder_actions import write_policies
from tests.signers.node_records import stored_record
from tests.signers.sign_requests import text_to_sign
from tests.signers.world import DEMO_POLICY


def test_presenting_a_known_request_again_does_not_change_its_verdict(keyed):
    node, documents = keyed.nodes["a"], keyed.mailbox.shown(request := text_to_sign(keyed))
    assert node.decisions.handle_presented(documents, node.policy())
    write_policies(keyed, DEMO_POLICY, "a")
    assert not node.decisions.handle_presented(documents, node.policy())
    assert stored_record(keyed, request).verdict == ASK


def test_a_reopened_request_counts_towards_the_size_limit_again(keyed):
    requests, request = keyed.store("a").requests, text_to_sign(keyed)
    keyed.approve(request, "a")
    requests.close(request.digest, "Failed")
    assert requests.is_below_limits(10, 1)
    requests.open_again(request.digest)
    assert not requests.is_below_limits(10, 1)
