"""The reset of what is known about RPC providers, which Redis would carry from one test to the next."""

import secrets

from quorate.networks.providers import endpoints, failover


def forget_providers():
    endpoints._PREFIX = f"quorate:provider:{secrets.token_hex(8)}:"
    failover._endpoint.cache_clear()
