"""The program of `deposit_scan.py` that follows one chain, in a process of its own."""

import os
import secrets
import time
from datetime import timedelta
from typing import Any

# This is the root key of BIP 32's first test vector.
ROOT_KEY = (
    "xpub661MyMwAqRbcFtXgS5sYJABqqG9YLmC4Q1Rdap9gSE8NqtwybGhePY2gZ29ESFjqJoCu1Rupje8YtGqsefD265TMg7usUDFdp6W1E"
    "GMcet8"
)
# Celery beat wakes the workers this often.
_BEAT_S = 2


def set_up(services: dict[str, str], chain_id: int, tokens: list[str], size: int) -> list[str]:
    """Create a vault that lists the tokens, and return its watched addresses. No round of balances is due."""
    os.environ.update(
        services,
        DJANGO_SETTINGS_MODULE="config.settings.production",
        SECRET_KEY=secrets.token_hex(32),
        RESPONSE_SIGNING_KEY=secrets.token_hex(32),
        ALLOWED_HOSTS="127.0.0.1",
    )
    import django

    django.setup()
    from django.core.management import call_command
    from django.db import connection
    from django.utils import timezone

    from quorate.deposits.models import VaultScan
    from quorate.evm import addresses
    from quorate.evm.scanning import worker
    from quorate.payments.models import WatchedAddress
    from vaults import services as vaults
    from vaults.actors import Actor
    from vaults.models import Curve

    call_command("migrate", verbosity=0)
    actor = Actor.system("benchmark")
    organisation = vaults.create_organisation(actor=actor, name="benchmark")
    vault = vaults.create_vault(
        actor=actor, organisation=organisation, name="Exchange", type="Org-Controlled"
    )
    entries: list[dict[str, Any]] = [
        {"chain": f"chain {chain_id}", "contract": each, "symbol": f"TOK{each[-1]}", "decimals": 18}
        for each in tokens
    ]
    vaults.set_first_policy(actor=actor, vault=vault, changes={"book": {"tokens": entries}})
    vault.root_keys.create(curve=Curve.SECP256K1, root_extended_public_key=ROOT_KEY)
    addresses.state_first_free_index(actor=actor, vault=vault, index=size)
    while addresses.watch_next_addresses():
        pass
    connection.cursor().execute("ANALYZE")
    VaultScan.objects.create(vault=vault, chain_id=chain_id, check_at=timezone.now() + timedelta(days=1))
    worker.create_cursors()
    return list(WatchedAddress.objects.order_by("index").values_list("address", flat=True))


def follow(seconds: float) -> list[tuple[int, float]]:
    """Follow the chain. Return the first new block and the end of each series of passes that had no pause."""
    from quorate.evm.scanning.worker import JOB

    ends, series = time.monotonic() + seconds, []
    while time.monotonic() < ends:
        for cursor in JOB.select_due():
            while JOB.run_next(cursor.chain_id) and time.monotonic() < ends:
                pass
            series.append((cursor.tip[0] + 1, time.time()))
        time.sleep(-time.monotonic() % _BEAT_S)
    return series


def list_deposits() -> list[tuple[int, str, float]]:
    from quorate.deposits.models import Deposit

    return [(each.block_number, each.state, each.created_at.timestamp()) for each in Deposit.objects.all()]


def make_pass(has_round: bool) -> int:
    """Make passes until the next pause, and return the number of addresses that the round has compared."""
    from django.utils import timezone

    from quorate.deposits.models import ChainCursor, VaultScan
    from quorate.evm.scanning.worker import JOB

    if has_round:
        VaultScan.objects.update(check_at=timezone.now())
    ChainCursor.objects.update(look_at=timezone.now())
    while JOB.run_next(ChainCursor.objects.get().chain_id):
        pass
    return VaultScan.objects.get().check_index
