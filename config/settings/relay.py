"""Settings for a standalone relay (bin/relay), which serves only rooms for signer nodes and wallets.

These environment variables are read:

* RELAY_TOKEN: the bearer token for creating rooms, at least 32 characters.
* ALLOWED_HOSTS: comma-separated; by default only loopback.
* DATABASE_URL: by default SQLite in the folder RELAY_STATE, which defaults to "relay" in
  `product.state_folder()`.
* REDIS_URL: required with more than one process.

Each secret or URL may instead come from the file that NAME_FILE points to.
"""

import os
from pathlib import Path

import product
from config.database import postgres_settings, sqlite_settings
from config.environment import read_list, read_text, read_token
from config.secret_files import load_or_create_secret
from config.settings.base import LOGGING, MAX_BODY_BYTES, QUORATE
from config.url_parsing import normalize_redis_url, parse_host

__all__ = ["LOGGING", "MAX_BODY_BYTES"]

STATE_DIR = Path(os.environ.get("RELAY_STATE", product.state_folder() / "relay")).resolve()
STATE_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)

DEBUG = False
SECRET_KEY = load_or_create_secret(STATE_DIR / "secret_key").hex()
# Wildcards are allowed here, because a relay serves no web pages.
ALLOWED_HOSTS = [
    host if host == "*" or host.startswith(".") else parse_host("ALLOWED_HOSTS", host)
    for host in read_list("ALLOWED_HOSTS") or ("127.0.0.1", "localhost", "[::1]")
]
INSTALLED_APPS = ["quorate.relay"]
MIDDLEWARE = ["django.middleware.security.SecurityMiddleware"]
ROOT_URLCONF = "quorate.relay.urls"
USE_TZ = True
TIME_ZONE = "UTC"
DATA_UPLOAD_MAX_MEMORY_SIZE = MAX_BODY_BYTES

_url = read_text("DATABASE_URL")
DATABASES = {"default": postgres_settings(_url) if _url else sqlite_settings(STATE_DIR / "relay.sqlite3")}

_redis_url = read_text("REDIS_URL")
QUORATE = QUORATE | {
    "RELAY_TOKEN": read_token("RELAY_TOKEN") or load_or_create_secret(STATE_DIR / "relay_token").hex(),
    "WAKEUPS": "redis" if _redis_url else "memory",
    "REDIS_URL": normalize_redis_url(_redis_url) if _redis_url else "",
}
