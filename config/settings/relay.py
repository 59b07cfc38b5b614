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
from config.database import postgres, sqlite
from config.environment import text, token, words
from config.secret_files import secret_file
from config.settings.base import LOGGING, MAX_BODY_BYTES, QUORATE
from config.url_parsing import host, redis_url

__all__ = ["LOGGING", "MAX_BODY_BYTES"]

STATE_DIR = Path(os.environ.get("RELAY_STATE", product.state_folder() / "relay")).resolve()
STATE_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)

DEBUG = False
SECRET_KEY = secret_file(STATE_DIR / "secret_key").hex()
# Wildcards are allowed here, because a relay serves no web pages.
ALLOWED_HOSTS = [
    word if word == "*" or word.startswith(".") else host("ALLOWED_HOSTS", word)
    for word in words("ALLOWED_HOSTS") or ("127.0.0.1", "localhost", "[::1]")
]
INSTALLED_APPS = ["quorate.relay"]
MIDDLEWARE = ["django.middleware.security.SecurityMiddleware"]
ROOT_URLCONF = "quorate.relay.urls"
USE_TZ = True
TIME_ZONE = "UTC"
DATA_UPLOAD_MAX_MEMORY_SIZE = MAX_BODY_BYTES

_url = text("DATABASE_URL")
DATABASES = {"default": postgres(_url) if _url else sqlite(STATE_DIR / "relay.sqlite3")}

_redis_url = text("REDIS_URL")
QUORATE = QUORATE | {
    "RELAY_TOKEN": token("RELAY_TOKEN") or secret_file(STATE_DIR / "relay_token").hex(),
    "WAKEUPS": "redis" if _redis_url else "memory",
    "REDIS_URL": redis_url(_redis_url) if _redis_url else "",
}
