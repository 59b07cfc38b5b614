"""Validation of the production settings: the coordinator does not start with missing or invalid ones.

A value that can mean only one thing is accepted. An error names the variable and never shows its value.
"""

import email.policy
import os
import runpy
import secrets
import subprocess
from urllib.parse import quote

import kombu
import psycopg
import pytest
import redis
from django.core.exceptions import ImproperlyConfigured
from django.db.utils import ConnectionHandler
from psycopg import sql

from config.database import postgres_settings
from config.url_parsing import normalize_redis_url
from quickstart.processes import python_command
from tests.config.settings.environments import VALID_ENVIRONMENT
from tests.services import provide_redis
from tests.services.databases import temporary_database
from tests.services.server import free_port

# Passwords with what has a meaning in addresses.
HARD = ["#hash", "a/b", "what?", "me@home", "100%", "x@y/z?a#b:c%", "a b+c&d=e"]


def run_deploy_check(**changes):
    return subprocess.run(
        python_command("manage.py", "check", "--deploy", "--fail-level", "WARNING"),
        env={**os.environ, **VALID_ENVIRONMENT, **changes},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.fixture
def load_settings(monkeypatch):
    """A function that loads the settings from valid variables and the given overrides."""

    def run(module="production", **changes):
        for variable, text in (VALID_ENVIRONMENT | changes).items():
            monkeypatch.setenv(variable, text)
        return runpy.run_module(f"config.settings.{module}")

    return run


def test_the_production_settings_pass_the_deployment_check():
    result = run_deploy_check()
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(
    "program",
    [
        ("manage.py", "migrate"),
        ("-m", "celery", "-A", "config", "worker"),
        ("-m", "celery", "-A", "config", "beat"),
        ("-m", "uvicorn", "config.asgi:application", "--port", "0"),
    ],
)
def test_every_process_exits_with_a_one_line_error_on_an_invalid_database_url(program):
    environment = {
        **os.environ,
        **VALID_ENVIRONMENT,
        "DATABASE_URL": "postgresql://quorate:secret@h:port/quorate",
    }
    done = subprocess.run(python_command(*program), env=environment, capture_output=True, text=True)
    assert done.returncode == 1
    assert (done.stdout, done.stderr.count("\n")) == ("", 1)
    assert done.stderr.startswith("DATABASE_URL is not a valid URL. In the username and password, write")


@pytest.mark.parametrize("wanted", [True, False])
def test_the_access_log_follows_the_uvicorn_setting(wanted):
    script = f"""
import logging, uvicorn
uvicorn.Config("config.asgi:application", access_log={wanted}).load()
print(logging.getLogger("uvicorn.access").hasHandlers())
"""
    done = subprocess.run(
        python_command("-c", script), env={**os.environ, **VALID_ENVIRONMENT}, capture_output=True, text=True
    )
    assert done.stdout == f"{wanted}\n", done.stderr


def test_a_command_without_its_database_says_so_in_one_line():
    url = f"postgresql://quorate:secret@127.0.0.1:{free_port()}/quorate"
    environment = {**os.environ, **VALID_ENVIRONMENT, "DATABASE_URL": url}
    command = python_command("manage.py", "create_organisation", "--name", "x", "--admin-username", "ann")
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (1, "", 1)
    assert done.stderr.startswith("Error: Cannot use the database: connection failed")
    assert "secret" not in done.stderr


@pytest.mark.core
def test_emails_need_an_smtp_host_and_a_sender_address(load_settings):
    assert load_settings(EMAIL_HOST="mail.example", EMAIL_FROM="quorate@example.com")["QUORATE"]["LETTERS"]
    with pytest.raises(ImproperlyConfigured, match="EMAIL_FROM"):
        load_settings(EMAIL_HOST="mail.example", EMAIL_FROM="")


@pytest.mark.core
@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("SECRET_KEY", ""),
        ("SECRET_KEY", "short"),
        ("MIN_SOFTWARE", "soon"),
        ("ALLOWED_HOSTS", "*"),
        ("ALLOWED_HOSTS", "quorate.example,.example"),
        ("ALLOWED_HOSTS", " , "),
        ("ALLOWED_HOSTS", "quorate.example:8443"),
        ("ALLOWED_HOSTS", "https://quorate.example/admin"),
        ("ALLOWED_HOSTS", "bücher.example"),
        ("RESPONSE_SIGNING_KEY", "zz" * 32),
        ("RESPONSE_SIGNING_KEY", "ab" * 31),
        ("REDIS_URL", "memory://"),
        ("REDIS_URL", "redis://:secret@redis.example/cache"),
        ("REDIS_URL", "redis://:secret@redis.example:port/0"),
        ("REDIS_URL", "redis://:secret@a.example,b.example/0"),
        ("REDIS_URL", "redis://:secret@a.example/0?master=main"),
        ("REDIS_URL", "sentinel://:secret@a.example;sentinel://:secret@b.example"),
        ("REDIS_URL", "redis+sentinel://:secret@a.example,b.example/0"),
        ("REDIS_URL", "redis+sentinel://:secret@a.example/0?master="),
        ("REDIS_URL", "redis+sentinel://:secret@a.example/main?master=main"),
        ("REDIS_URL", "redis+sentinel://:secret@a.example,,b.example?master=main"),
        ("REDIS_URL", "redis+sentinel://:secret@a.example,b.example:port?master=main"),
        ("REDIS_URL", "redis+sentinel://:secret@a.example:70000?master=main"),
        ("REDIS_URL", "redis+sentinel://a.example?master=main&sentinel_pasword=secret"),
        ("REDIS_URL", "redis+sentinel://a.example?master=main&ssl_ca_certs=/secret.pem"),
        ("REDIS_URL", "rediss+sentinel://a.example?master=main&ssl_check_hostname=no"),
        ("DATABASE_URL", "sqlite:///x"),
        ("DATABASE_URL", "postgresql://quorate:secret@db.example"),
        ("DATABASE_URL", "postgresql://quorate:secret@db.example:port/quorate"),
        ("DATABASE_URL", "postgresql://quorate:secret@db.example/quorate?sslmod=require"),
        ("DATABASE_URL", "postgresql://quorate:secret@db.example/quorate#part"),
        ("WEBAUTHN_RP_ID", "elsewhere.example"),
        ("WEBAUTHN_RP_ID", "192.0.2.7"),
        ("WEBAUTHN_ORIGINS", "https://notquorate.example"),
        ("WEBAUTHN_ORIGINS", "http://quorate.example"),
        ("WEBAUTHN_ORIGINS", "https://quorate.example/account"),
        ("LOG_FORMAT", "pretty"),
        ("EMAIL_SECURITY", "perhaps"),
        ("EMAIL_HOST", "mail.example:587"),
        ("EMAIL_PORT", "66000"),
        ("ROUND_TIMEOUT_S", "90s"),
        ("WEBHOOK_PORTS", "443,https"),
        ("WEBHOOK_NETWORKS", "10.0.0.1/8"),
        ("SITE_URL", "https://quorate.example/admin"),
        ("SITE_URL", "ftp://quorate.example"),
        ("METRICS_TOKEN", "guessable"),
        ("ETHEREUM_NODES", "https://node.example/secret"),
        ("ETHEREUM_NODES", "mainnet=https://node.example/secret"),
        ("ETHEREUM_NODES", "1=wss://node.example/secret"),
    ],
)
def test_unsafe_value_is_refused_by_name(name, value, load_settings):
    with pytest.raises(ImproperlyConfigured, match=name) as refused:
        load_settings(**{name: value})
    assert "\n" not in str(refused.value)
    assert "secret" not in str(refused.value)
    if len(value) > 5:
        assert value not in str(refused.value)


@pytest.mark.parametrize(
    ("variables", "name", "expected"),
    [
        ({"ALLOWED_HOSTS": "https://Quorate.Example/"}, "ALLOWED_HOSTS", ["quorate.example"]),
        ({"ALLOWED_HOSTS": "quorate.example:443 ::1,"}, "ALLOWED_HOSTS", ["quorate.example", "[::1]"]),
        ({"ALLOWED_HOSTS": "127.0.0.1, quorate.example"}, "WEBAUTHN_RP_ID", "quorate.example"),
        ({"ALLOWED_HOSTS": "127.0.0.1,quorate.example"}, "WEBAUTHN_ORIGINS", ["https://quorate.example"]),
        ({"ALLOWED_HOSTS": "192.0.2.7"}, "ALLOWED_HOSTS", ["192.0.2.7"]),
        ({"WEBAUTHN_RP_ID": "Example."}, "WEBAUTHN_RP_ID", "example"),
        (
            {"WEBAUTHN_ORIGINS": "https://QUORATE.example:443/, https://quorate.example:8443"},
            "WEBAUTHN_ORIGINS",
            ["https://quorate.example", "https://quorate.example:8443"],
        ),
        ({"RESPONSE_SIGNING_KEY": f" '{'AB' * 32}' "}, "RESPONSE_SIGNING_KEY", b"\xab" * 32),
        ({"SITE_URL": "https://Quorate.Example/"}, "SITE_URL", "https://quorate.example"),
        ({"ALLOWED_HOSTS": "127.0.0.1,quorate.example"}, "SITE_URL", "https://quorate.example"),
        ({"ROUND_TIMEOUT_S": " 90 "}, "ROUND_TIMEOUT_S", 90),
        ({"WEBHOOK_PORTS": "443, 8080"}, "WEBHOOK_PORTS", (443, 8080)),
        (
            {"ETHEREUM_NODES": "1=https://node.example/a=b, 8453=http://10.0.0.7:8545"},
            "ETHEREUM_NODES",
            {1: "https://node.example/a=b", 8453: "http://10.0.0.7:8545"},
        ),
        ({"REDIS_URL": "'redis://redis.example/1'"}, "REDIS_URL", "redis://redis.example/1"),
        # kombu would trust any server otherwise.
        ({}, "CELERY_BROKER_URL", "rediss://redis.example/?ssl_cert_reqs=required"),
    ],
)
def test_unambiguous_variants_of_a_setting_are_normalised(variables, name, expected, load_settings):
    settings = load_settings(**variables)
    assert settings.get(name, settings["QUORATE"].get(name)) == expected


@pytest.mark.parametrize(
    ("typed", "name"),
    [("", ""), ("Example Ltd. ", "Example Ltd."), ('"Doe, J" ', "Doe, J"), ("Zürich AG", "Zürich AG")],
)
def test_the_senders_name_needs_no_quotes(typed, name, load_settings):
    sender = f"{typed}<q@example.com>"
    normalised = load_settings(EMAIL_HOST="mail.example", EMAIL_FROM=sender)["DEFAULT_FROM_EMAIL"]
    header = email.policy.default.header_factory("From", normalised)
    assert (header.defects, header.addresses[0].display_name) == ((), name)


@pytest.mark.parametrize(
    ("security", "option"), [({}, "use_ssl"), ({"EMAIL_SECURITY": "StartTLS"}, "use_tls")]
)
def test_port_465_uses_implicit_tls_unless_the_operator_says_otherwise(security, option, load_settings):
    options = load_settings(EMAIL_PORT="465", **security)["MAILERS"]["default"]["OPTIONS"]
    assert [name for name in ("use_ssl", "use_tls") if options[name]] == [option]


@pytest.mark.core
def test_a_setting_file_may_have_a_bom_and_a_final_newline_but_may_not_be_empty(
    load_settings, tmp_path, monkeypatch
):
    file = tmp_path / "url"
    file.write_bytes(b"\xef\xbb\xbfpostgresql://quorate:pw@db.example/quorate\r\n")
    monkeypatch.setenv("DATABASE_URL_FILE", str(file))
    assert load_settings(DATABASE_URL="")["DATABASES"]["default"]["NAME"] == "quorate"
    file.write_text("\n")
    with pytest.raises(ImproperlyConfigured, match="The file in DATABASE_URL_FILE is empty"):
        load_settings(DATABASE_URL="")


@pytest.mark.parametrize("way", ["celery", "poll"])
def test_the_obsolete_service_signer_setting_is_accepted_and_ignored(load_settings, way):
    assert load_settings(SERVICE_SIGNER=way)["QUORATE"] == load_settings()["QUORATE"]


@pytest.mark.core
def test_relay_and_service_signer_settings_are_normalised_and_validated_too(load_settings, tmp_path):
    relay = load_settings("relay", RELAY_STATE=str(tmp_path), ALLOWED_HOSTS="*, Relay.Example")
    assert relay["ALLOWED_HOSTS"] == ["*", "relay.example"]
    signer = {"SERVICE_SIGNER_STATE": "/x", "SERVICE_SIGNER_KEY_FILE": "/y"}
    with pytest.raises(
        ImproperlyConfigured, match="SERVICE_SIGNER_DATABASE_URL is not a valid URL"
    ) as refused:
        load_settings("service_signer", SERVICE_SIGNER_DATABASE_URL="postgresql://u:secret@h:p/db", **signer)
    assert "secret" not in str(refused.value)


def test_a_postgres_password_with_special_characters_works_raw_or_percent_encoded():
    """The password is tried as it is written in the URL, and percent-encoded."""
    with temporary_database() as url, psycopg.connect(url, autocommit=True) as admin:
        role = f"hard_{secrets.token_hex(4)}"
        admin.execute(sql.SQL("CREATE ROLE {} LOGIN").format(sql.Identifier(role)))
        try:
            for password in HARD:
                change = sql.SQL("ALTER ROLE {} PASSWORD {}")
                admin.execute(change.format(sql.Identifier(role), password))
                for written in (password, quote(password, safe="")):
                    place = url.rpartition("@")[2]
                    settings = postgres_settings(
                        f"postgresql://{role}:{written}@{place}?options=-c%20geqo%3Doff"
                    )
                    database = ConnectionHandler({"default": {}, "site": settings})["site"]
                    with psycopg.connect(**database.get_connection_params()) as connection:
                        found = connection.execute("SELECT current_user, current_setting('geqo')")
                        assert found.fetchone() == (role, "off")
        finally:
            admin.execute(sql.SQL("DROP ROLE {}").format(sql.Identifier(role)))


def test_a_redis_password_with_special_characters_works_raw_or_percent_encoded():
    """Both the coordinator's own Redis client and Celery's client read the URL."""
    with provide_redis() as server:
        admin = redis.Redis.from_url(server.url)
        place = server.url.rpartition("@")[2]
        for password in HARD:
            admin.acl_setuser(
                "site",
                enabled=True,
                reset=True,
                passwords=[f"+{password}"],
                commands=["+@all"],
                keys=["*"],
                channels=["*"],
            )
            for written in (password, quote(password, safe="")):
                url = normalize_redis_url(f"redis://site:{written}@{place}")
                assert redis.Redis.from_url(url).ping()
                with kombu.Connection(url) as broker:
                    assert broker.default_channel.client.ping()
                    assert password not in broker.as_uri()


def test_percent_encoded_parts_of_the_database_url_are_decoded():
    found = postgres_settings("postgresql://me%40corp:p%2Fw%25@%2Frun%2Fpostgresql/quorate")
    assert (found["USER"], found["PASSWORD"], found["HOST"]) == ("me@corp", "p/w%", "/run/postgresql")


def test_a_database_url_with_several_hosts_keeps_the_port_of_each():
    found = postgres_settings(
        "postgresql://q:pw@a.example:5433,[::1]:5434/quorate?target_session_attrs=read-write"
    )
    assert (found["HOST"], found["PORT"]) == ("a.example,::1", "5433,5434")


def test_production_has_one_database_and_no_replica_router(load_settings):
    """A replica that lags could show a vote that was taken back, or a share set that was superseded."""
    settings = load_settings()
    assert list(settings["DATABASES"]) == ["default"]
    assert not settings.get("DATABASE_ROUTERS")


def test_a_process_without_any_settings_is_told_about_runserver(load_settings):
    with pytest.raises(ImproperlyConfigured, match=r"SECRET_KEY is required.*manage\.py runserver"):
        load_settings(SECRET_KEY="", DATABASE_URL="", REDIS_URL="")
    with pytest.raises(ImproperlyConfigured, match="Set SECRET_KEY or SECRET_KEY_FILE"):
        load_settings(SECRET_KEY="")


@pytest.mark.parametrize("name", ["EMAIL_HOST_USER", "EMAIL_HOST_PASSWORD"])
def test_smtp_credentials_that_python_cannot_send_are_refused(name, load_settings):
    with pytest.raises(ImproperlyConfigured, match=f"{name} must have only ASCII") as refusal:
        load_settings(EMAIL_HOST="mail.example", EMAIL_FROM="q@example.com", **{name: "geheimä"})
    assert "geheim" not in str(refusal.value)
