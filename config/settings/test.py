"""Settings for tests on real Postgres and Redis, whose URLs a pytest plugin puts into the environment."""

import os

from config.database import postgres_settings
from config.settings.base import *  # noqa: F403
from config.settings.base import QUORATE, REDIS_TRANSPORT_OPTIONS

DEBUG = False
SECRET_KEY = "tests only " * 5
ALLOWED_HOSTS = ["127.0.0.1", "localhost", "testserver"]
DATABASES = {"default": postgres_settings(os.environ["DATABASE_URL"])}
REDIS_URL = os.environ["REDIS_URL"]
CELERY_BROKER_URL = REDIS_URL
CELERY_BROKER_TRANSPORT_OPTIONS = REDIS_TRANSPORT_OPTIONS

QUORATE = QUORATE | {
    "RESPONSE_SIGNING_KEY": bytes(range(32)),
    "WALLET_TEST_ISSUER_KEY": bytes(range(1, 33)),
    # Some tests fill large tables in one statement.
    "DATABASE_TIMEOUT_S": 600,
    "WAKEUPS": "redis",
    "RELAY_TOKEN": "tests only",
    # Rate limits are off. The tests of the rate limits set their own values.
    "API_RATE": 0,
    "PAGE_RATE": 0,
    "REDIS_URL": REDIS_URL,
    "WEBHOOK_NETWORKS": ("127.0.0.0/8",),
}
