"""The TypeScript client, installed from its tarball."""

import json
from pathlib import Path

import pytest

from client import evm_address
from config.middleware.response_signing import public_key
from quorate.bitcoin.accounts import load_root
from tests.client.vectors import VECTORS
from tests.live.chains.external_clients import docs_code_blocks, run
from tests.live.clients.exchange import HOLDERS, PAYEE
from tests.quorate.bitcoin.conftest import bitcoin, outside_address, pipeline
from tests.quorate.console.live_server import serve
from tests.tss.simulation import SYSTEM
from vaults.scopes import ALL_SCOPES
from vaults.services import generate_api_key

__all__ = ["bitcoin", "pipeline"]


def run_script(project, name, **options):
    return run(
        *project.add_script(name, Path(__file__).with_name(name).read_text()),
        folder=project.folder,
        **options,
    )


@pytest.mark.core
def test_the_typescript_client_passes_the_shared_vectors_and_distrusts_the_coordinator(project):
    run_script(project, "mocked.mjs", given=json.dumps(VECTORS))


@pytest.mark.story
def test_the_manuals_examples_sign_and_pay(project, exchange):
    exchange.approve_everything()
    for index in (0, 3):
        exchange.deposit_ether(evm_address(exchange.xpub, index), 10**18)
    exchange.deposit_tokens(evm_address(exchange.xpub, 0), 250_500_000)
    ether, tokens = exchange.chain.balance(PAYEE), exchange.token_balance(PAYEE)
    source = "\n".join(docs_code_blocks("api/clients.md", "typescript", {}))
    printed = run(*project.add_script("manual.ts", source), folder=project.folder, **exchange.environment)
    exchange.chain.wait_for_success(printed.split()[-1])
    assert exchange.chain.balance(PAYEE) - ether == 10**16
    assert exchange.token_balance(PAYEE) - tokens == 250_500_000


@pytest.mark.story
def test_r35_nodes_verify_requests_and_replacements_from_the_typescript_client(project, exchange):
    exchange.require_requester()
    run_script(project, "replacements.ts", **exchange.environment)


@pytest.mark.story
def test_the_typescript_client_cancels_a_request_that_awaits_approval(project, exchange):
    for name in HOLDERS:
        exchange.stack.nodes[name].write_policy("ask")
    run_script(project, "cancel.ts", **exchange.environment)


@pytest.mark.story
def test_the_typescript_client_reaches_every_endpoint(project, exchange):
    exchange.approve_everything()
    exchange.chain.fund(evm_address(exchange.xpub, 6000))
    exchange.deposit_ether(exchange.vault.allocate_address("a b&c").address, 10**18)
    exchange.stack.wait_for(lambda: exchange.vault.deposits(external_id="a b&c"), "the deposit")
    run_script(project, "endpoints.ts", **exchange.environment)


@pytest.mark.story
@pytest.mark.paired
def test_the_typescript_client_pays_on_bitcoin(project, bitcoin):
    bitcoin.fund("1")
    key = generate_api_key(
        actor=SYSTEM, organisation=bitcoin.vault.organisation, name="ts", scopes=ALL_SCOPES
    )
    keys = {
        "API_SECRET": key.secret,
        "RESPONSE_KEY": public_key(),
        "VAULT_XPUB": load_root(bitcoin.vault).encode(),
    }
    with serve() as origin:
        run_script(project, "bitcoin.ts", QUORATE_URL=origin, **keys)
        bitcoin.deposit(130, 100_000)
        run_script(project, "bitcoin_coins.ts", QUORATE_URL=origin, PAYEE=outside_address(1), **keys)
