"""Tests of `quickstart.api`, the client of release 0.1.0, against a real web server."""

import pytest
from nacl.signing import SigningKey

from client import NotVerified
from config.middleware.response_signing import public_key
from quickstart.api import Api, ApiError
from tests.config.web_server import port  # noqa: F401
from tests.vaults.conftest import ACTOR
from vaults import services
from vaults.scopes import ALL_SCOPES

# The key pair of the example in docs/reference/rest-api.md.
SECRET = bytes(range(32)).hex()
PUBLIC_KEY = "03a107bff3ce10be1d70dd18e74bc09967e4d6309ba50d5f1ddc8664125531b8"


@pytest.fixture
def base_url(transactional_db, port):  # noqa: F811
    organisation = services.create_organisation(actor=ACTOR, name="acme")
    services.register_api_key(
        actor=ACTOR, organisation=organisation, name="example", public_key=PUBLIC_KEY, scopes=ALL_SCOPES
    )
    return f"http://127.0.0.1:{port}/v2"


@pytest.mark.core
def test_the_documented_request_lists_a_vault_that_was_created_and_renamed(base_url):
    api = Api(base_url=base_url, secret=SECRET, response_key=public_key())
    vault = api.post("/wallets/mpc/vaults", body={"name": "Treasury", "vault_type": "Org-Controlled"})
    renamed = api.put(path=f"/wallets/mpc/vaults/{vault['vault_id']}", body={"name": "Trésor"})
    assert renamed == vault | {"name": "Trésor"}
    assert api.get("/wallets/mpc/vaults", vault_type="Org-Controlled", limit="10")["data"] == [renamed]


@pytest.mark.core
def test_an_error_response_raises_api_error_with_status_and_body(base_url):
    with pytest.raises(ApiError) as raised:
        Api(base_url, SECRET, public_key()).post("/wallets/mpc/vaults")
    assert (raised.value.status, raised.value.body["error_code"]) == (400, 2003)
    assert str(raised.value) == f"400 2003: {raised.value.body['error_message']}"


@pytest.mark.core
def test_a_response_signed_with_another_key_is_rejected(base_url):
    with pytest.raises(NotVerified):
        Api(base_url, SECRET, SigningKey.generate().verify_key.encode().hex()).get("/developers/api_key_info")
