"""Tests of downgrade protection: a coordinator cannot make new nodes run the first ECDSA protocol."""

import pytest

from mpc.signing import SIGN_ECDSA_1
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import write_policies
from tests.signers.node_records import code_after_sync
from tests.signers.sign_requests import ECDSA, sign
from tests.signers.world import ASK_POLICY, World

pytestmark = pytest.mark.security


def test_version_1_is_refused_if_the_request_requires_newer_nodes(keyed: World) -> None:
    request = keyed.ask.sign(ECDSA, protocol=SIGN_ECDSA_1, min_software="0.2.0")
    assert code_after_sync(keyed, request) == "protocol_downgrade"


@pytest.mark.paired
def test_version_1_is_refused_if_every_eligible_signer_has_run_version_2(keyed: World) -> None:
    write_policies(keyed, f"allow_old_ecdsa = true{ASK_POLICY}")
    sign(keyed, keyed.ask.sign(ECDSA, min_software="0.2.0"), "a", "b")
    keyed.restart("a")
    both = keyed.ask.sign(ECDSA, protocol=SIGN_ECDSA_1, eligible=(keyed.node_id("a"), keyed.node_id("b")))
    assert code_after_sync(keyed, both) == "protocol_downgrade"
    # Node c may be of 0.1.0.
    sign(keyed, anybody := keyed.ask.sign(ECDSA, protocol=SIGN_ECDSA_1), "a", "c")
    assert anybody.state == SUCCEEDED
