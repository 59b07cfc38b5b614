"""The settings that all deployments of the coordinator share, with their defaults."""

from pathlib import Path
from typing import Any

import product
from config.environment import read_choice
from foundation.runtime.redis_client import socket_options

BASE_DIR = Path(__file__).resolve().parent.parent.parent

INSTALLED_APPS = [
    # The dashboard comes before Django's admin, because it overrides the admin's templates.
    "quorate.dashboard.apps.DashboardConfig",
    "quorate.dashboard.apps.QuorateAdminConfig",
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.staticfiles",
    "rest_framework",
    "foundation.audit",
    "foundation.events",
    "quorate.webhooks",
    "vaults",
    "tss",
    "quorate.accounts",
    "quorate.relay",
    "quorate.waas",
    "quorate.payments",
    "quorate.deposits",
    "quorate.rpc",
]

# Every entry must be async-capable, so that long polls hold no thread.
# WARNING: `api_fast_path` calls the views of the API, the nodes, the relay and the health checks itself.
# The entries below it never see these requests: put middleware that must see them above it.
MIDDLEWARE = [
    "config.middleware.csp.content_security_policy",
    "config.middleware.api_fast_path.api_fast_path",
    "django.middleware.security.SecurityMiddleware",
    "config.middleware.static_files.AsyncStaticFilesMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "quorate.accounts.sessions.SessionRevocationMiddleware",
    "config.middleware.page_rate_limit.PageRateLimitMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
]

ROOT_URLCONF = "config.urls"
ASGI_APPLICATION = "config.asgi.application"
# The Cobo-compatible API has no trailing slashes and never redirects.
APPEND_SLASH = False

TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "DIRS": [],
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
                "config.views.context_processors.deployment_context",
            ],
        },
    }
]

AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "django.contrib.auth.password_validation.UserAttributeSimilarityValidator"},
    {"NAME": "django.contrib.auth.password_validation.MinimumLengthValidator", "OPTIONS": {"min_length": 12}},
    {"NAME": "django.contrib.auth.password_validation.CommonPasswordValidator"},
]

DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
LANGUAGE_CODE = "en"
USE_TZ = True
TIME_ZONE = "UTC"
STATIC_URL = "static/"
# Static files are served from the apps' own folders, so that a first run needs no collectstatic.
WHITENOISE_USE_FINDERS = True

# A request with a larger body gets a 400 response before the body is read completely. The limit must fit
# evidence, which contains two envelopes of up to 2.5 MiB each, and Base64 adds a third to that.
MAX_BODY_BYTES = 8 * 1024 * 1024
# This lower limit applies to the /v2 API and the wallet API, except for a body with an address book.
MAX_API_BODY_BYTES = 256 * 1024
DATA_UPLOAD_MAX_MEMORY_SIZE = MAX_BODY_BYTES

# A first run has no mail server, so e-mails to approvers are written to the coordinator's log.
EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
EMAIL_TIMEOUT = 20
DEFAULT_FROM_EMAIL = "quorate@localhost"

SECURE_CONTENT_TYPE_NOSNIFF = True
X_FRAME_OPTIONS = "DENY"
SESSION_COOKIE_HTTPONLY = True
SESSION_COOKIE_SAMESITE = "Strict"
CSRF_COOKIE_SAMESITE = "Strict"
LOGIN_URL = "/account/login"
LOGIN_REDIRECT_URL = "/account/"

# The host name that passkeys are bound to (the WebAuthn relying party id).
WEBAUTHN_RP_ID = "localhost"
# The exact origins of the pages on which passkeys may be used.
WEBAUTHN_ORIGINS = ["http://localhost"]

# Single sign-on (SSO) with an OpenID Connect identity provider. An empty ISSUER disables it.
OIDC = {"ISSUER": "", "CLIENT_ID": "", "CLIENT_SECRET": "", "NAME": "", "OFFLINE_ACCESS": "auto"}

REST_FRAMEWORK: dict[str, Any] = {
    "DEFAULT_AUTHENTICATION_CLASSES": ["vaults.api.authentication.SignedRequestAuthentication"],
    "DEFAULT_PERMISSION_CLASSES": ["vaults.api.permissions.HasScope"],
    "DEFAULT_PARSER_CLASSES": ["vaults.api.parsers.StrictJsonParser"],
    "DEFAULT_RENDERER_CLASSES": ["rest_framework.renderers.JSONRenderer"],
    "EXCEPTION_HANDLER": "vaults.api.errors.exception_handler",
    "UNAUTHENTICATED_USER": None,
    "COMPACT_JSON": True,
    "UNICODE_JSON": True,
}

# Tasks carry only row ids. The database records what has to be done (docs/development/architecture.md).
CELERY_TASK_IGNORE_RESULT = True
CELERY_TASK_ACKS_LATE = True
CELERY_TASK_REJECT_ON_WORKER_LOST = True
CELERY_WORKER_PREFETCH_MULTIPLIER = 1
CELERY_BROKER_CONNECTION_RETRY_ON_STARTUP = True
# Keep reconnecting however long the broker is down. By default Celery gives up after 100 attempts.
CELERY_BROKER_CONNECTION_MAX_RETRIES = None
# Reconnect too if Redis refuses a command, as it does when it is demoted, full or short of replicas.
CELERY_BROKER_CHANNEL_ERROR_RETRY = True
CELERY_TASK_DEFAULT_QUEUE = "coordinator"
# These modules write the workers' heartbeats and keep a worker alive when it loses the broker.
CELERY_IMPORTS = ("foundation.runtime.celery_heartbeats", "foundation.runtime.celery_broker_loss")
# This scheduler writes beat's heartbeat. It needs no state file, because the schedule is defined below.
CELERY_BEAT_SCHEDULER = "foundation.runtime.celery_heartbeats:HeartbeatScheduler"
# Tasks are short and mostly wait for the database. Threads share one connection pool, whereas each forked
# child would open its own connections.
CELERY_WORKER_POOL = "threads"
CELERY_WORKER_CONCURRENCY = 4
CELERY_WORKER_HIJACK_ROOT_LOGGER = False
# A web process gives up quickly if the broker is down, because the sweeper enqueues the task again.
CELERY_BROKER_CONNECTION_TIMEOUT = 2
CELERY_TASK_PUBLISH_RETRY = False
# With Redis as the broker, sockets time out, and the task of a killed worker is redelivered after a minute.
# The health check makes a worker replace a connection on which Redis has stopped replying.
REDIS_TRANSPORT_OPTIONS = socket_options(3.0) | {"health_check_interval": 5, "visibility_timeout": 60}
CELERY_BEAT_SCHEDULE = {
    "sweep": {"task": "tss.tasks.sweep", "schedule": 2.0},
    "wakeups": {"task": "tss.tasks.repeat_wakeups", "schedule": 2.0},
    "audit": {"task": "audit.tasks.append", "schedule": 2.0},
    "prune": {"task": "tss.tasks.prune", "schedule": 10.0},
    "compact": {"task": "tss.tasks.compact", "schedule": 10.0},
    "prune_console": {"task": "dashboard.tasks.prune", "schedule": 600.0},
    "checkpoint": {"task": "audit.tasks.checkpoint", "schedule": 60.0},
    "prune_audit": {"task": "audit.tasks.prune", "schedule": 3600.0},
    "webhooks": {"task": "webhooks.tasks.sweep", "schedule": 2.0},
    "wallets": {"task": "waas.tasks.sweep", "schedule": 30.0},
    "payments": {"task": "rpc.tasks.sweep", "schedule": 2.0},
    "letters": {"task": "dashboard.tasks.write_letters", "schedule": 10.0},
    "search": {"task": "dashboard.tasks.index_requests", "schedule": 2.0},
}


def log_format(default: str) -> str:
    """Return LOG_FORMAT from the environment: "line" for plain text, or "json"."""
    return read_choice("LOG_FORMAT", ("line", "json"), default)


# Quorate's own settings. Names that end in _S are in seconds, and names that end in _MS are in milliseconds.
# In production, an environment variable of the same name overrides each integer.
QUORATE: dict[str, Any] = {
    # The largest allowed difference between an API request's nonce and the server's clock
    # (docs/reference/rest-api.md).
    "API_CLOCK_SKEW_MS": 120_000,
    # The sustained number of requests per second that one API key may send. 0 means no limit.
    "API_RATE": 50,
    # The number of requests that one API key may send in a burst.
    "API_BURST": 500,
    # The sustained number of page requests per second for one user, or for one IP address before login.
    # 0 means no limit.
    "PAGE_RATE": 10,
    # The number of page requests that one user or IP address may send in a burst.
    "PAGE_BURST": 100,
    # The number of event streams (GET /v2/events/stream) that one API key may have open in a web process.
    "STREAMS_PER_KEY": 4,
    # The total number of event streams that one web process may have open.
    "STREAMS": 200,
    # The maximum duration of an event stream. The client then reconnects with Last-Event-ID.
    "STREAM_S": 600,
    # The interval between heartbeats on an open stream.
    "STREAM_HEARTBEAT_S": 15,
    # How long an Idempotency-Key and its response are stored.
    "IDEMPOTENCY_S": 24 * 3600,
    # The hard deadline for a whole ceremony (R15).
    "CEREMONY_DEADLINE_S": 600,
    # How long one round of a ceremony may wait for a participant.
    "ROUND_TIMEOUT_S": 60,
    # Another worker takes over a job whose lease has not been renewed for this long.
    "JOB_LEASE_S": 15,
    # How long a TSS request may wait for approvals, as the default for new vaults. It must be well over a
    # day, because nodes wait for a day before they approve a Recovery (R17).
    "REQUEST_LIFETIME_MS": 3 * 24 * 3600 * 1000,
    # How long nodes keep a retired share after its successor was certified, as the default for new vaults
    # (R26).
    "ERASE_GRACE_MS": 24 * 3600 * 1000,
    # The minimum number of source holders who must approve, even if the protocol needs fewer, as the default
    # for new vaults (R12).
    "REQUIRED_APPROVALS": 2,
    # The maximum duration of a long poll.
    "LONG_POLL_S": 25,
    # A node counts as online for this long after its last request.
    "NODE_ONLINE_S": 60,
    # A node is shown in red if it has not passed a restore test of its backup for this long.
    "DRILL_OVERDUE_S": 90 * 24 * 3600,
    # The messages of a signing ceremony are deleted this long after it has succeeded.
    "MAILBOX_GRACE_S": 600,
    # The messages of other ceremonies, and the records of wallet ceremonies, are deleted this long after the
    # end (docs/operators/retention.md).
    "MAILBOX_RETENTION_S": 7 * 24 * 3600,
    # A request is compacted this long after the longest possible lifetime of seven days has passed.
    "COMPACTION_DELAY_S": 24 * 3600,
    # The timeout for one complete webhook POST.
    "WEBHOOK_TIMEOUT_S": 15,
    # The number of webhook endpoints to which one worker process delivers concurrently.
    "WEBHOOK_COURIERS": 32,
    # A failing webhook endpoint is disabled after this long without a successful delivery.
    "WEBHOOK_DISABLE_AFTER_S": 3 * 24 * 3600,
    # How long webhook events are stored.
    "WEBHOOK_RETENTION_S": 30 * 24 * 3600,
    # The ports on public addresses to which webhooks may be sent.
    "WEBHOOK_PORTS": (443, 8443),
    # The private networks (CIDR) to which webhooks may be sent. All other private addresses are blocked.
    "WEBHOOK_NETWORKS": (),
    # The coordinator's base URL for links in e-mails, without a trailing slash.
    "SITE_URL": "http://localhost:8700",
    # Whether e-mails are sent to approvers.
    "LETTERS": True,
    # Approvers get a reminder this long before a request expires.
    "REMIND_BEFORE_S": 4 * 3600,
    # The command that runs a node, as shown to holders. In the demo it is this machine's own command.
    "SIGNER_COMMAND": product.command("signer"),
    # Nodes with an older software version cannot take part in new requests.
    "MIN_SOFTWARE": "0.1.0",
    # How waiting requests are woken: "memory" works within one process, and "redis" works across processes.
    "WAKEUPS": "memory",
    # A connection is closed if Postgres does not reply for this long. It must exceed `statement_timeout`.
    "DATABASE_TIMEOUT_S": 20,
    # How long the result of /readyz is cached.
    "READINESS_S": 1,
    # /readyz reports jobs as late if a due job has waited this long for a worker.
    "LATE_JOB_S": 60,
    # The bearer token for /metrics. If it is empty, only loopback clients may read the metrics.
    "METRICS_TOKEN": "",
    # How long the parties have to join a relay room.
    "ROOM_JOIN_S": 600,
    # How long a full relay room is kept, so that a party that missed the end can still fetch it.
    "ROOM_KEPT_S": 24 * 3600,
    # The maximum total size of the messages in one relay room.
    "ROOM_BYTES": 64 * 1024 * 1024,
    # The number of relay rooms that may be created per second.
    "ROOM_RATE": 50,
    # The number of requests per second that one party may send to one relay room.
    "ROOM_CALL_RATE": 50,
    # The URLs of RPC providers for EVM chains, by chain id: one URL, or several in the order of preference
    # (`quorate.payments.provider`).
    "ETHEREUM_NODES": {},
    # The number of blocks after which a transfer is final, by chain id. Other chains use their provider's
    # "finalized" block.
    "ETHEREUM_CONFIRMATIONS": {},
    # The ids of the chains that are not scanned for deposits, whose blocks are not traced, and whose logs are
    # not compared with their bloom filters (`quorate.deposits.reading`).
    "CHAINS_WITHOUT_DEPOSITS": (),
    "CHAINS_WITHOUT_TRACES": (),
    "CHAINS_WITHOUT_BLOOMS": (),
    # The pause between two comparisons of all of a vault's recorded balances with the chain.
    "BALANCE_CHECK_S": 60 * 60,
    # A signed transfer that is not mined after this long counts as stuck in the metrics.
    "TRANSFER_STUCK_S": 15 * 60,
    # A mined transfer that is not final after this long gets a reason, and counts in the metrics.
    "TRANSFER_FINAL_S": 60 * 60,
    # The bearer token for POST /relay/v1/rooms. If it is empty, only the coordinator itself creates rooms.
    "RELAY_TOKEN": "",
    # How long a wallet's new share set waits for the request that activates it.
    "WALLET_PENDING_S": 24 * 3600,
    # The number of wallet ceremonies that one user may have open at the same time.
    "WALLET_CEREMONIES": 20,
    # The number of wallet ceremonies that one environment may have open. A wallet signer accepts up to 200.
    "ENVIRONMENT_CEREMONIES": 100,
    # The Ed25519 seed (32 bytes) of a test issuer of wallet user tokens. Production never sets it.
    "WALLET_TEST_ISSUER_KEY": None,
    # The Ed25519 seed (32 bytes) of the key that signs API responses. Every deployment sets it.
    "RESPONSE_SIGNING_KEY": None,
    # The seed of the next response signing key. While it is set, clients can switch to it one at a time.
    "NEXT_RESPONSE_SIGNING_KEY": None,
}

LOGGING: dict[str, Any] = {
    "version": 1,
    "disable_existing_loggers": False,
    "formatters": {
        "line": {"format": "%(asctime)s %(levelname)s %(name)s %(message)s"},
        "json": {"()": "config.json_logging.JsonFormatter"},
    },
    "filters": {"refusals": {"()": "config.json_logging.ClientErrorTracebackFilter"}},
    "handlers": {
        "stderr": {
            "class": "logging.StreamHandler",
            "formatter": log_format("line"),
            "filters": ["refusals"],
        }
    },
    "root": {"handlers": ["stderr"], "level": "INFO"},
    "loggers": {
        # One log line per task would flood the log: the sweeper alone runs every two seconds.
        **{
            name: {"level": "WARNING"}
            for name in ("celery.app.trace", "celery.worker.strategy", "celery.beat")
        },
        # At level INFO this library logs complete URLs, which may contain a password.
        "httpx2": {"level": "WARNING"},
        # Uvicorn configures its loggers before Django is loaded. These entries give its lines the common
        # format.
        "uvicorn": {"handlers": [], "propagate": True},
        "uvicorn.access": {"handlers": [], "propagate": True},
    },
}
