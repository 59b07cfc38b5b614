"""The preflight checks of `quorate setup` name what is wrong and leave the machine unchanged."""

import os
import socket
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from quorate.setup.__main__ import main

GOOD = {
    "--url": "https://quorate.example.com",
    "--organisation": "Example Ltd",
    "--admin": "ann",
    "--database-name": "refusals",
}


@pytest.fixture
def setup(tmp_path, monkeypatch, capsys):
    """A function that runs the command in an empty folder, checks that it created nothing, and returns its
    output.
    """
    monkeypatch.setenv("DATABASE_ADMIN_URL", os.environ["DATABASE_URL"])
    monkeypatch.delenv("DATABASE_URL")

    def run(**changes):
        options = GOOD | {"--env": tmp_path / "etc" / "site.env", "--units": tmp_path / "units"}
        options |= {f"--{name}": value for name, value in changes.items()}
        words = [str(word) for pair in options.items() if pair[1] is not None for word in pair]
        assert main(words) == 1
        assert not list(tmp_path.iterdir())
        printed = capsys.readouterr()
        assert not printed.out
        assert len(printed.err.splitlines()) == 1
        return printed.err

    return run


@pytest.mark.core
@pytest.mark.parametrize(
    ("url", "words"),
    [
        ("https://203.0.113.7", "must have a host name"),
        ("https://[2001:db8::1]:8443", "must have a host name"),
        ("http://quorate.example.com", "must start with https://"),
        ("https://quorate.example.com/site", "must have a scheme and a host but no path"),
        ("https://quorate.example.com:x", "must have a scheme and a host but no path"),
        ("https://under_score.example.com", "must have a scheme and a host but no path"),
    ],
)
def test_an_unusable_public_url_is_refused_with_its_reason(setup, url, words):
    assert words in setup(url=url)


@pytest.mark.core
def test_all_missing_options_are_named_in_one_error(setup):
    assert "Specify --url, --organisation, --admin. Setup cannot prompt" in setup(
        url=None, organisation=None, admin=None
    )


@pytest.mark.core
def test_the_administrators_address_is_asked_for_only_with_the_username(setup, monkeypatch):
    assert "ann.example is not an e-mail address" in setup(**{"admin-email": "ann.example"})
    answers = ["ann", "typed.example"]
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.prompt", lambda *_, **__: answers.pop(0))
    assert "typed.example is not an e-mail address" in setup(admin=None)
    # No answer is left. The check of the port comes after the prompts.
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        assert str(port) in setup(port=port)


@pytest.mark.core
def test_an_address_without_a_username_is_refused_on_a_later_run(setup, monkeypatch):
    monkeypatch.setenv("DATABASE_URL", os.environ["DATABASE_ADMIN_URL"])
    monkeypatch.setattr("quorate.setup.database.check_database", lambda url: True)
    assert "--admin-email needs --admin" in setup(admin=None, **{"admin-email": "ann@example.com"})


@pytest.mark.core
def test_an_unreachable_redis_is_reported_with_its_host_and_port(setup, monkeypatch):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))  # and does not listen
        port = taken.getsockname()[1]
        said = setup(redis=f"redis://127.0.0.1:{port}/0")
    assert f"Redis (127.0.0.1, port {port}) is not responding" in said


@pytest.mark.core
def test_a_wrong_password_of_redis_is_not_shown(setup, monkeypatch):
    monkeypatch.setenv("REDIS_URL", os.environ["REDIS_URL"].replace("redis://:", "redis://:wrong"))
    said = setup()
    assert "requires a valid password" in said
    assert "wrong" not in said


def test_a_redis_password_on_the_command_line_is_refused(setup):
    assert "Set REDIS_URL in the environment" in setup(redis=os.environ["REDIS_URL"])


@pytest.mark.core
def test_an_unreachable_postgres_is_reported_without_its_password(setup, monkeypatch):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        monkeypatch.setenv("DATABASE_ADMIN_URL", f"postgresql://u:secret@127.0.0.1:{port}/postgres")
        said = setup()
    assert f"Cannot connect to Postgres (127.0.0.1, port {port})" in said
    assert "secret" not in said


@pytest.mark.core
@pytest.mark.parametrize(
    ("change", "words"),
    [
        (lambda url: url.replace("quorate:", "quorate:wrong"), "password authentication failed"),
        (lambda url: "mysql://root:wrong@localhost/x", "must be a postgresql:// URL"),
        (lambda url: f"{url}?sslmood=wrong", "has a query parameter that libpq does not recognise"),
    ],
)
def test_a_wrong_address_of_postgres_is_not_shown(setup, monkeypatch, change, words):
    monkeypatch.setenv("DATABASE_ADMIN_URL", change(os.environ["DATABASE_ADMIN_URL"]))
    said = setup()
    assert words in said
    assert "wrong" not in said


@pytest.mark.core
def test_setup_refuses_a_role_or_database_name_that_already_exists(setup):
    role = urlsplit(os.environ["DATABASE_ADMIN_URL"]).username
    assert f"already has a role named {role}" in setup(**{"database-name": role})
    assert "already has a database named postgres" in setup(**{"database-name": "postgres"})


@pytest.mark.story
def test_a_port_that_is_already_in_use_is_reported(setup):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        assert f"Cannot listen on 127.0.0.1:{port} (Address already in use" in setup(port=port)


@pytest.mark.core
def test_setup_refuses_a_caddyfile_that_configures_other_websites(setup, tmp_path_factory):
    read = tmp_path_factory.mktemp("caddy") / "Caddyfile"
    read.write_text("shop.example.com {\n\tfile_server\n}\n")
    assert f"{read} already configures other websites" in setup(caddy=read)
    assert read.read_text().startswith("shop")
    assert "Install Caddy" in setup(caddy=read.parent / "missing" / "Caddyfile")


@pytest.mark.core
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to be somebody else")
def test_an_unwritable_settings_folder_is_reported_with_the_advice_to_run_as_root(
    tmp_path, monkeypatch, capsys
):
    os.seteuid(65534)
    try:
        assert main(["--env", "/etc/quorate-refused/site.env"]) == 1
    finally:
        os.seteuid(0)
    assert "Cannot write to /etc/quorate-refused. Run this command as root" in capsys.readouterr().err


@pytest.mark.core
def test_an_install_path_that_the_services_cannot_access_is_refused(monkeypatch, capsys):
    monkeypatch.setattr("product.ROOT", Path("/root/quorate"))
    assert main(["--env", "/etc/quorate-refused/site.env"]) == 1
    assert (
        "services cannot access /root/quorate/bin/quorate. Install Quorate elsewhere"
        in capsys.readouterr().err
    )
