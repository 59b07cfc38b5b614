"""A coordinator cannot make a node run the weaker ECDSA protocol of release 0.1.0."""

import pytest

from tests.signers.node_records import code_after_sync
from tests.signers.sign_requests import ECDSA


@pytest.mark.security
@pytest.mark.parametrize("min_software", ["0.1.0", "0.7.0"])
def test_the_first_ecdsa_protocol_is_refused(keyed, min_software):
    request = keyed.ask.sign(ECDSA, protocol="sign-ecdsa/1", min_software=min_software)
    assert code_after_sync(keyed, request) == "unknown_protocol"
