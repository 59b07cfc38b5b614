"""Checks that `quorate setup` runs before it changes anything. They raise SetupError or InvalidSetting."""

import os
import socket
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from urllib.parse import urlsplit

import redis
from django.core.exceptions import ValidationError
from django.core.validators import validate_email
from nacl.signing import SigningKey
from redis.sentinel import MasterNotFoundError

from config import url_parsing
from foundation.runtime import server_requirements
from foundation.runtime.redis_client import redis_client
from quorate.setup import smoke_test, systemd_units
from quorate.setup.errors import SetupError

LOCAL_REDIS = "redis://127.0.0.1:6379/0"


def check_folders_writable(*paths: Path) -> None:
    """Check that files can be created in each folder, or in its nearest existing parent."""
    for folder in paths:
        existing = next(path for path in (folder, *folder.parents) if path.exists())
        if not existing.is_dir() or not os.access(existing, os.W_OK | os.X_OK, effective_ids=True):
            hint = (
                ""
                if os.geteuid() == 0
                else " Run this command as root, or choose other locations with --env and --units."
            )
            raise SetupError(f"Cannot write to {folder}.{hint}")


def check_install_location() -> None:
    """Check that Quorate is installed in a place that the sandboxed services can read."""
    if hidden := systemd_units.find_hidden_program():
        raise SetupError(
            f"The systemd services cannot access {hidden}. Install Quorate elsewhere, for example in"
            " /opt/quorate, or choose another folder with --units."
        )


def validate_public_url(url: str) -> str:
    """Validate the coordinator's public URL, and return its origin as browsers send it.

    An empty `url` is returned unchanged.
    """
    if not url:
        return ""
    origin = url_parsing.parse_origin("--url", url)
    if not origin.startswith("https://"):
        raise SetupError("--url must start with https://, because the reverse proxy serves only HTTPS.")
    if url_parsing.is_ip(urlsplit(origin).hostname or ""):
        raise SetupError("--url must have a host name, because passkeys do not work with an IP address.")
    return origin


def check_redis(url: str, *, on_command_line: bool) -> None:
    """Check that Redis meets the requirements, and that its password was not given on the command line."""
    parts = url_parsing.parse_redis_url(url)
    normalized_url = url_parsing.normalize_redis_url(url)
    if on_command_line and (parts.password or "sentinel_password" in parts.options):
        raise SetupError(
            "Do not put a password in --redis, because other users can read the command line. Set REDIS_URL"
            " in the environment instead."
        )
    master = parts.options.get("master")
    location = (
        f"master {master}" if master else f"{parts.hosts[0] or 'localhost'}, port {parts.ports[0] or 6379}"
    )
    try:
        with redis_client(normalized_url, 3.0) as client:
            client.ping()
            for problem in server_requirements.check_redis(client):
                if problem.is_fatal:
                    raise SetupError(problem.text)
    except MasterNotFoundError:
        raise SetupError(
            f"No Sentinel ({', '.join(parts.hosts)}) reports a working master named {master}. Check the"
            " addresses, `master` and `sentinel_password` in REDIS_URL."
        ) from None
    except redis.AuthenticationError:
        raise SetupError(
            f"Redis ({location}) requires a valid password. Set REDIS_URL to a URL that includes it."
        ) from None
    except redis.RedisError as error:
        raise SetupError(f"Redis ({location}) is not responding: {error}") from None


def check_settings(values: Mapping[str, str]) -> None:
    """Add `values` to this process's environment, and check that the Django settings accept them."""
    os.environ.update(values)
    import_module(values["DJANGO_SETTINGS_MODULE"])


def check_port(port: int, host: str, signing_seed: str) -> None:
    """Check that the port is free, or that this same coordinator is already listening on it.

    The coordinator is recognized by its response key. `signing_seed` is RESPONSE_SIGNING_KEY, in hex.
    """
    with socket.socket() as probe:
        # The web server sets this option too, so connections that are still closing do not block the port.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError as error:
            own_key = SigningKey(bytes.fromhex(signing_seed)).verify_key.encode().hex()
            if smoke_test.fetch_response_key(port, host) != own_key:
                raise SetupError(
                    f"Cannot listen on 127.0.0.1:{port} ({error.strerror}). Choose another --port."
                ) from None


def is_email(text: str) -> bool:
    try:
        validate_email(text)
    except ValidationError:
        return False
    return True
