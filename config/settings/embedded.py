"""Settings for the demo and a first run: one process with SQLite, an in-memory broker and a worker thread.

The coordinator accepts only loopback host names. Its data is in the folder QUORATE_STATE (default:
`product.state_folder()`), where the secrets are generated on the first start.
"""

import os
from pathlib import Path

import product
from config.database import sqlite_settings
from config.environment import (
    read_bitcoin_confirmations,
    read_bitcoin_nodes,
    read_chain_ids,
    read_chain_numbers,
    read_confirmations,
    read_positive_int,
    read_rpc_providers,
    read_scan_modes,
)
from config.secret_files import load_or_create_secret
from config.settings.base import *  # noqa: F403
from config.settings.base import QUORATE

STATE_DIR = Path(os.environ.get("QUORATE_STATE", product.state_folder())).resolve()
STATE_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)

DEBUG = False
SECRET_KEY = load_or_create_secret(STATE_DIR / "secret_key").hex()
ALLOWED_HOSTS = ["127.0.0.1", "localhost", "[::1]"]
# The demo's admin is served at http://localhost:PORT, on any port.
CSRF_TRUSTED_ORIGINS = ["http://localhost"]
# Passkeys need the exact origin, including the port. The demo and `runserver` pass it in QUORATE_PORT.
WEBAUTHN_ORIGINS = [f"http://localhost:{os.environ.get('QUORATE_PORT', '8700')}"]
# There is no TLS on loopback.
SESSION_COOKIE_SECURE = False
CSRF_COOKIE_SECURE = False

DATABASES = {"default": sqlite_settings(STATE_DIR / "coordinator.sqlite3", test=STATE_DIR / "test.sqlite3")}

CELERY_BROKER_URL = "memory://"
# Kombu's in-memory transport polls, and its default interval would delay each task by up to a second.
CELERY_BROKER_TRANSPORT_OPTIONS = {"polling_interval": 0.01}

QUORATE = QUORATE | {
    "RESPONSE_SIGNING_KEY": load_or_create_secret(STATE_DIR / "response_signing_key"),
    "RELAY_TOKEN": load_or_create_secret(STATE_DIR / "relay_token").hex(),
    "WAKEUPS": "memory",
    "EMBEDDED_WORKER": True,
    "WALLET_TEST_ISSUER_KEY": load_or_create_secret(STATE_DIR / "wallet_issuer_key"),
    "WEBHOOK_NETWORKS": ("127.0.0.0/8",),
    "BITCOIN_NODES": read_bitcoin_nodes("BITCOIN_NODES"),
    "BITCOIN_CONFIRMATIONS": read_bitcoin_confirmations("BITCOIN_CONFIRMATIONS"),
    "ETHEREUM_NODES": read_rpc_providers("ETHEREUM_NODES"),
    "ETHEREUM_CONFIRMATIONS": read_confirmations("ETHEREUM_CONFIRMATIONS"),
    "DEPOSIT_SCAN_MODES": read_scan_modes("DEPOSIT_SCAN_MODES"),
    "DEPOSIT_SCAN_INTERVAL_S": read_positive_int(
        "DEPOSIT_SCAN_INTERVAL_S", QUORATE["DEPOSIT_SCAN_INTERVAL_S"]
    ),
    "DEPOSIT_SCAN_RATES": read_chain_numbers("DEPOSIT_SCAN_RATES", "REQUESTS_PER_SECOND"),
    "CHAINS_WITHOUT_DEPOSITS": read_chain_ids("CHAINS_WITHOUT_DEPOSITS"),
    "CHAINS_WITHOUT_TRACES": read_chain_ids("CHAINS_WITHOUT_TRACES"),
    "CHAINS_WITHOUT_BLOOMS": read_chain_ids("CHAINS_WITHOUT_BLOOMS"),
    "SITE_URL": os.environ.get("SITE_URL", WEBAUTHN_ORIGINS[0]),
}
