"""The settings that all deployments of the coordinator share, with their defaults."""

from pathlib import Path
from typing import Any

from config.environment import read_choice
from foundation import app_settings
from foundation.runtime.redis_client import socket_options

BASE_DIR = Path(__file__).resolve().parent.parent.parent

INSTALLED_APPS = [
    # These come before Django's apps, because they override its commands and the admin's templates.
    "quorate.console",
    "quorate.django_commands",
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
    "quorate.evm",
    "quorate.bitcoin",
    "quorate.cobo",
    "quorate.rpc",
    "quorate.restore",
    "quorate.setup",
]

# Every entry must be async-capable, so that long polls hold no thread.
# WARNING: `api_fast_path` calls the views of the API, the nodes, the relay and the health checks itself.
# The entries below it never see these requests: put middleware that must see them above it.
MIDDLEWARE = [
    "config.middleware.csp.ContentSecurityPolicyMiddleware",
    "config.middleware.access_gate.access_gate",
    "config.middleware.api_fast_path.api_fast_path",
    "django.middleware.security.SecurityMiddleware",
    "servestatic.middleware.ServeStaticMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "quorate.accounts.sessions.SessionRevocationMiddleware",
    "config.middleware.page_rate_limit.PageRateLimitMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "config.middleware.access_warnings.access_warnings",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "config.middleware.field_limit.FieldLimitMiddleware",
    "config.middleware.time_zone.TimeZoneMiddleware",
]

ROOT_URLCONF = "config.urls"
ASGI_APPLICATION = "config.asgi.application"
# The Cobo-compatible API has no trailing slashes and never redirects.
APPEND_SLASH = False

TEMPLATES = [
    {
        "BACKEND": "quorate.console.display.template_backend.SanitizingTemplates",
        "NAME": "django",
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
    {"NAME": "django.contrib.auth.password_validation.NumericPasswordValidator"},
]

DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
LANGUAGE_CODE = "en"
FORMAT_MODULE_PATH = "quorate.console.formats"
USE_TZ = True
TIME_ZONE = "UTC"
STATIC_URL = "static/"
# Static files are served from the apps' own folders, so that a first run needs no collectstatic.
SERVESTATIC_USE_FINDERS = True

# A request with a larger body gets a 400 response before the body is read completely. The limit must fit
# evidence, which contains two envelopes of up to 2.5 MiB each, and Base64 adds a third to that.
MAX_BODY_BYTES = 8 * 1024 * 1024
# This lower limit applies to the /v2 API and the wallet API, except for a body with an address book, a
# PSBT, a batch of transfers or rates.
MAX_API_BODY_BYTES = 256 * 1024
DATA_UPLOAD_MAX_MEMORY_SIZE = MAX_BODY_BYTES

# Backups and restores use these settings instead of the default database's, to bypass a pooler.
DIRECT_DATABASE: dict[str, Any] = {}

# A first run has no mail server, so e-mails to approvers are written to the coordinator's log.
MAILERS: dict[str, dict[str, Any]] = {
    "default": {"BACKEND": "django.core.mail.backends.console.EmailBackend"}
}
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
CELERY_TASK_ROUTES = ("config.task_routes.route",)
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
    "statements": {"task": "tss.tasks.repeat_statements", "schedule": 3600.0},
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


# Quorate's own settings. foundation/app_settings.py describes them.
QUORATE: dict[str, Any] = dict(app_settings.DEFAULTS)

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
        # At level DEBUG this one logs the headers of responses, which may echo a secret.
        "httpcore2": {"level": "WARNING"},
        # Uvicorn configures its loggers before Django is loaded. These entries give its lines the common
        # format.
        "uvicorn": {"handlers": [], "propagate": True},
        "uvicorn.access": {"handlers": [], "propagate": True},
    },
}
