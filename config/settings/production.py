"""Production settings: Postgres, Redis, several web and worker processes, and an HTTPS proxy in front.

The embedded worker and SQLite are not available. These environment variables are required:

* SECRET_KEY, DATABASE_URL and REDIS_URL.
* ALLOWED_HOSTS: comma-separated host names.
* RESPONSE_SIGNING_KEY: 64 hex digits.

These are optional:

* METRICS_TOKEN, RELAY_TOKEN, NEXT_RESPONSE_SIGNING_KEY, MIN_SOFTWARE, and LOG_FORMAT (json or line).
* WEBHOOK_NETWORKS: comma-separated private networks (CIDR) that webhooks may be sent to.
* WEBHOOK_PORTS: comma-separated ports that webhooks may be sent to.
* BITCOIN_NODES, BITCOIN_CONFIRMATIONS: like the next two, by network, as btc=http://... and btc=6.
* ETHEREUM_NODES: comma-separated RPC providers, as 1=https://... Repeat a chain id for failover.
* ETHEREUM_CONFIRMATIONS: comma-separated confirmation depths, as 137=128.
* DEPOSIT_SCAN_MODES: the reading of the scan for deposits, as 1=full,8453=selective.
* DEPOSIT_SCAN_RATES: the most requests a second of the scan for deposits, as 8453=20.
* CHAINS_WITHOUT_DEPOSITS, CHAINS_WITHOUT_TRACES and CHAINS_WITHOUT_BLOOMS: comma-separated chain ids.
* WEBAUTHN_RP_ID: by default the first host name in ALLOWED_HOSTS.
* WEBAUTHN_ORIGINS: comma-separated; by default https:// with each allowed host at or under WEBAUTHN_RP_ID.
* OIDC_ISSUER, OIDC_CLIENT_ID, OIDC_CLIENT_SECRET, OIDC_NAME and OIDC_OFFLINE_ACCESS, for single sign-on.
* Every integer of foundation/app_settings.py, by its name (CEREMONY_DEADLINE_S, JOB_LEASE_S, ...).
* EMAIL_HOST, which enables e-mails to approvers and then requires EMAIL_FROM. Also EMAIL_PORT,
  EMAIL_HOST_USER, EMAIL_HOST_PASSWORD and EMAIL_SECURITY (starttls, tls or none).
* SITE_URL, for links in e-mails: by default https:// with the first host name in ALLOWED_HOSTS.

Each variable NAME may instead come from the file that NAME_FILE points to.
"""

import re
from email.utils import formataddr
from urllib.parse import urlsplit

from django.utils.encoding import punycode

from config.database import postgres_settings
from config.environment import (
    InvalidSetting,
    read_bitcoin_confirmations,
    read_bitcoin_nodes,
    read_chain_ids,
    read_chain_numbers,
    read_choice,
    read_choices,
    read_confirmations,
    read_list,
    read_networks,
    read_port,
    read_ports,
    read_positive_int,
    read_rate,
    read_rpc_providers,
    read_scan_modes,
    read_secret,
    read_text,
    read_token,
    require_secret,
    require_text,
)
from config.settings.base import *  # noqa: F403
from config.settings.base import LOGGING, QUORATE, REDIS_TRANSPORT_OPTIONS, log_format
from config.url_parsing import is_ip, normalize_redis_url, parse_host, parse_origin
from foundation.runtime.redis_client import broker_settings
from wire.software_version import parse_version

_MIN_SECRET_KEY = 50
_SMTPS_PORT = 465
# These rate limits are disabled by 0. All other integer settings must be positive.
_OPTIONAL_RATES = ("API_RATE", "PAGE_RATE")


DEBUG = False
# A Celery worker in a checkout gets these settings, although manage.py works there without any.
if not any(map(read_secret, ("SECRET_KEY", "DATABASE_URL", "REDIS_URL"))):
    raise InvalidSetting(
        "SECRET_KEY is required, with the other production settings in docs/reference/settings.md. For"
        " development, use `manage.py runserver`, which needs no settings and includes a worker."
    )
SECRET_KEY = require_secret("SECRET_KEY")
if len(SECRET_KEY) < _MIN_SECRET_KEY:
    raise InvalidSetting(f"SECRET_KEY must have at least {_MIN_SECRET_KEY} characters.")
ALLOWED_HOSTS = [parse_host("ALLOWED_HOSTS", host) for host in read_list("ALLOWED_HOSTS")]
if not ALLOWED_HOSTS:
    raise InvalidSetting("Set ALLOWED_HOSTS or ALLOWED_HOSTS_FILE to the coordinator's host names.")
CSRF_TRUSTED_ORIGINS = [f"https://{host}" for host in ALLOWED_HOSTS]
# This is the host name that users see. IP addresses are for health checks and nodes on the internal network.
_public_host = next((host for host in ALLOWED_HOSTS if not is_ip(host)), ALLOWED_HOSTS[0])
# Passkeys are permanently bound to this host name, so choose a name that will not change.
WEBAUTHN_RP_ID = parse_host("WEBAUTHN_RP_ID", read_text("WEBAUTHN_RP_ID", _public_host))
if is_ip(WEBAUTHN_RP_ID) and read_text("WEBAUTHN_RP_ID"):
    raise InvalidSetting("WEBAUTHN_RP_ID must be a host name. Passkeys do not work with an IP address.")
WEBAUTHN_ORIGINS = [parse_origin("WEBAUTHN_ORIGINS", origin) for origin in read_list("WEBAUTHN_ORIGINS")] or [
    f"https://{host}" for host in ALLOWED_HOSTS if f".{host}".endswith(f".{WEBAUTHN_RP_ID}")
]
_webauthn_urls = [urlsplit(origin) for origin in WEBAUTHN_ORIGINS]
if not 1 <= len(_webauthn_urls) <= 4 or not all(
    f".{url.hostname}".endswith(f".{WEBAUTHN_RP_ID}") for url in _webauthn_urls
):
    raise InvalidSetting(
        "WEBAUTHN_ORIGINS must list one to four origins whose host is "
        "WEBAUTHN_RP_ID or one of its subdomains."
    )
if any(url.scheme == "http" and not f".{url.hostname}".endswith(".localhost") for url in _webauthn_urls):
    raise InvalidSetting(
        "WEBAUTHN_ORIGINS must use https://, except for localhost. Browsers require HTTPS for passkeys."
    )
OIDC = {
    "ISSUER": read_text("OIDC_ISSUER").rstrip("/"),
    "CLIENT_ID": read_text("OIDC_CLIENT_ID"),
    "CLIENT_SECRET": read_secret("OIDC_CLIENT_SECRET"),
    "NAME": read_text("OIDC_NAME", "your organisation"),
    "OFFLINE_ACCESS": read_choice("OIDC_OFFLINE_ACCESS", ("auto", "consent", "scope", "off"), "auto"),
}
if OIDC["ISSUER"] and not (OIDC["ISSUER"].startswith("https://") and OIDC["CLIENT_ID"]):
    raise InvalidSetting("OIDC_ISSUER must begin with https://, and OIDC_CLIENT_ID must also be set.")
DATABASES = {"default": postgres_settings(require_text("DATABASE_URL"))}
if _direct_url := read_text("DIRECT_DATABASE_URL"):
    DIRECT_DATABASE = postgres_settings(_direct_url, "DIRECT_DATABASE_URL")

REDIS_URL = normalize_redis_url(require_text("REDIS_URL"))
CELERY_BROKER_URL, CELERY_BROKER_TRANSPORT_OPTIONS, CELERY_BROKER_USE_SSL = broker_settings(
    REDIS_URL, REDIS_TRANSPORT_OPTIONS
)

SECURE_PROXY_SSL_HEADER = ("HTTP_X_FORWARDED_PROTO", "https")
SECURE_SSL_REDIRECT = False  # The API never redirects, and the proxy accepts only HTTPS.
SECURE_HSTS_SECONDS = 31_536_000
# W005 and W021 (HSTS for subdomains, HSTS preload) affect other services under the operator's domain, so they
# are the operator's decision. For W008, see SECURE_SSL_REDIRECT above.
SILENCED_SYSTEM_CHECKS = ["security.W005", "security.W008", "security.W021"]
# A login session lasts for one working day.
SESSION_COOKIE_AGE = 12 * 3600
SESSION_COOKIE_SECURE = True
CSRF_COOKIE_SECURE = True

_response_keys = {
    "RESPONSE_SIGNING_KEY": require_text("RESPONSE_SIGNING_KEY"),
    "NEXT_RESPONSE_SIGNING_KEY": read_text("NEXT_RESPONSE_SIGNING_KEY"),
}
for _name, _text in _response_keys.items():
    if _text and not re.fullmatch(r"[0-9a-fA-F]{64}", _text):
        raise InvalidSetting(f"{_name} must be 64 hex digits.")

LOGGING["handlers"]["stderr"]["formatter"] = log_format("json")

_email_host = read_text("EMAIL_HOST")
if re.search(r"[:/@\s]", _email_host) and not is_ip(_email_host):
    raise InvalidSetting("EMAIL_HOST must be only a host name. Set the port in EMAIL_PORT.")
_email_port = read_port("EMAIL_PORT", 587)
# Port 465 uses implicit TLS (RFC 8314).
_email_security = read_choice(
    "EMAIL_SECURITY", ("starttls", "tls", "none"), "tls" if _email_port == _SMTPS_PORT else "starttls"
)
MAILERS = {
    "default": {
        "BACKEND": "django.core.mail.backends.smtp.EmailBackend",
        "OPTIONS": {
            "host": _email_host,
            "port": _email_port,
            "username": read_text("EMAIL_HOST_USER"),
            "password": read_secret("EMAIL_HOST_PASSWORD"),
            "use_tls": _email_security == "starttls",
            "use_ssl": _email_security == "tls",
            "timeout": 20,
        },
    }
}
if _email_host:
    # Python's smtplib can log in only with ASCII.
    for _name, _read in (("EMAIL_HOST_USER", read_text), ("EMAIL_HOST_PASSWORD", read_secret)):
        if not _read(_name).isascii():
            raise InvalidSetting(f"{_name} must have only ASCII characters. Change it on the mail server.")
    _sender = re.fullmatch(r"(?:(.*?) *<)?([!-;=?A-~]+)@([^@\s<>]+)(?(1)>)", require_text("EMAIL_FROM"))
    if not _sender:
        raise InvalidSetting("EMAIL_FROM must be an e-mail address.")
    # Django refuses a name with a period or a comma unless it is quoted.
    DEFAULT_FROM_EMAIL = formataddr(((_sender[1] or "").strip('"'), f"{_sender[2]}@{punycode(_sender[3])}"))

_min_software = read_text("MIN_SOFTWARE", QUORATE["MIN_SOFTWARE"])
if not parse_version(_min_software):
    raise InvalidSetting("MIN_SOFTWARE must be a version such as 1.2.3.")

_limits = {
    name: read_rate(name, value) if name in _OPTIONAL_RATES else read_positive_int(name, value)
    for name, value in QUORATE.items()
    if type(value) is int
}
_tokens = {name: read_token(name) for name in ("METRICS_TOKEN", "RELAY_TOKEN")}

QUORATE = (QUORATE | _limits | _tokens) | {
    **{name: bytes.fromhex(seed) or None for name, seed in _response_keys.items()},
    "WAKEUPS": "redis",
    # Holders run their nodes on their own machines, with the quorate-signer package.
    "SIGNER_COMMAND": "quorate-signer",
    "REDIS_URL": REDIS_URL,
    "SEPARATE_QUEUES": read_choices("SEPARATE_QUEUES", ("requests", "chains", "deliveries")),
    "WEBHOOK_NETWORKS": read_networks("WEBHOOK_NETWORKS"),
    "WEBHOOK_PORTS": read_ports("WEBHOOK_PORTS") or QUORATE["WEBHOOK_PORTS"],
    "BITCOIN_NODES": read_bitcoin_nodes("BITCOIN_NODES"),
    "BITCOIN_CONFIRMATIONS": read_bitcoin_confirmations("BITCOIN_CONFIRMATIONS"),
    "ETHEREUM_NODES": read_rpc_providers("ETHEREUM_NODES"),
    "ETHEREUM_CONFIRMATIONS": read_confirmations("ETHEREUM_CONFIRMATIONS"),
    "DEPOSIT_SCAN_MODES": read_scan_modes("DEPOSIT_SCAN_MODES"),
    "DEPOSIT_SCAN_RATES": read_chain_numbers("DEPOSIT_SCAN_RATES", "REQUESTS_PER_SECOND"),
    "CHAINS_WITHOUT_DEPOSITS": read_chain_ids("CHAINS_WITHOUT_DEPOSITS"),
    "CHAINS_WITHOUT_TRACES": read_chain_ids("CHAINS_WITHOUT_TRACES"),
    "CHAINS_WITHOUT_BLOOMS": read_chain_ids("CHAINS_WITHOUT_BLOOMS"),
    "SITE_URL": parse_origin("SITE_URL", read_text("SITE_URL", f"https://{_public_host}")),
    "MIN_SOFTWARE": _min_software,
    "LETTERS": bool(_email_host),
}
