"""A private Keycloak, from Maven Central, with a realm that has Keycloak's default settings."""

import hashlib
import secrets
import subprocess
import tarfile

import requests

from bin._bootstrap import CACHE, file_lock
from tests.live.identity_providers.provider_server import REDIRECT_URI, TIMEOUT_S, ProviderServer
from tests.quorate.accounts.oidc.model_provider import CLIENT_ID, CLIENT_SECRET
from tests.services import programs
from tests.services.server import ServiceError

VERSION = "26.7.3"
_SHA256 = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47"
_FOLDER = CACHE / "keycloak"
_KEY_PROVIDER = "org.keycloak.keys.KeyProvider"


def _install():
    """Download and unpack Keycloak unless it is in the cache, and return its start script."""
    home, archive = _FOLDER / f"keycloak-{VERSION}", _FOLDER / f"keycloak-quarkus-dist-{VERSION}.tar.gz"
    maven = programs.maven()
    with file_lock("keycloak.lock"):
        if not home.exists():
            _FOLDER.mkdir(exist_ok=True)
            command = maven.command(
                *(
                    "mvn",
                    "--quiet",
                    "--batch-mode",
                    "org.apache.maven.plugins:maven-dependency-plugin:2.8:copy",
                ),
                f"-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz",
                f"-DoutputDirectory={_FOLDER}",
            )
            subprocess.run(command, cwd=_FOLDER, stdin=subprocess.DEVNULL, check=True)
            with archive.open("rb") as file:
                if hashlib.file_digest(file, "sha256").hexdigest() != _SHA256:
                    raise ServiceError(
                        f"{archive} does not have the pinned SHA-256 hash. Delete it and retry."
                    )
            with tarfile.open(archive) as files:
                files.extractall(_FOLDER / "partial")  # noqa: S202 - its hash is pinned
            (_FOLDER / "partial" / home.name).replace(home)
            archive.unlink()
    return home / "bin" / "kc.sh"


class Keycloak(ProviderServer):
    name = "Keycloak"
    ready_seconds = 900

    def __init__(self, logout_uri):
        super().__init__(logout_uri)
        self.issuer, self._password, self._ids = f"{self.origin}/realms/acme", secrets.token_hex(16), {}

    def prepare(self):
        self._script = _install()
        # The password goes into a file, because every user can see a command line.
        settings = f"bootstrap-admin-username=admin\nbootstrap-admin-password={self._password}\n"
        (self.folder / "keycloak.conf").write_text(settings)

    def command(self):
        return [
            "env",
            # Keycloak looks for SSSD on the system bus. This address keeps it away from the machine's bus.
            f"DBUS_SYSTEM_BUS_ADDRESS=unix:path={self.folder}/no-bus",
            "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1",
            *(str(self._script), f"--config-file={self.folder}/keycloak.conf", "start-dev"),
            *("--db=dev-mem", "--cache=local", "--http-host=127.0.0.1", f"--http-port={self.port}"),
        ]

    def ping(self):
        self._admin("GET", "")

    def start(self):
        """Start the server, and register the client as docs/reference/settings.md describes."""
        super().start()
        self._admin("POST", "", {"realm": "acme", "enabled": True})
        client = {"clientId": CLIENT_ID, "secret": CLIENT_SECRET, "redirectUris": [REDIRECT_URI]}
        attributes = {
            "backchannel.logout.url": self.logout_uri,
            "backchannel.logout.session.required": "true",
            "pkce.code.challenge.method": "S256",
        }
        self._admin("POST", "/acme/clients", client | {"frontchannelLogout": False, "attributes": attributes})

    def login_fields(self, user):
        return {"username": user, "password": self._password}

    def add_user(self, user, email, is_verified):
        profile = {"username": user, "firstName": user, "lastName": "Test", "enabled": True}
        profile |= {"email": email, "emailVerified": is_verified}
        password = {"credentials": [{"type": "password", "value": self._password}]}
        location = self._admin("POST", "/acme/users", profile | password).headers["Location"]
        self._ids[user] = location.rpartition("/")[2]

    def change_email(self, user, email):
        profile = self._admin("GET", f"/acme/users/{self._ids[user]}").json()
        self._admin(
            "PUT", f"/acme/users/{self._ids[user]}", profile | {"email": email, "emailVerified": True}
        )

    def disable(self, user):
        self._admin("PUT", f"/acme/users/{self._ids[user]}", {"enabled": False})

    def log_out(self, user):
        """End the user's session on Keycloak's own logout page."""
        self.submit_forms(f"{self.issuer}/protocol/openid-connect/logout", user, {"confirmLogout": "Logout"})

    def log_out_as_administrator(self, user):
        self._admin("POST", f"/acme/users/{self._ids[user]}/logout")

    def rotate_key(self):
        """Replace the realm's RSA signing key."""
        components = self._admin("GET", f"/acme/components?type={_KEY_PROVIDER}").json()
        (old,) = (each for each in components if each["providerId"] == "rsa-generated")
        new = {name: old[name] for name in ("providerId", "providerType", "parentId")}
        self._admin("POST", "/acme/components", new | {"name": "next", "config": {"priority": ["200"]}})
        self._admin("DELETE", f"/acme/components/{old['id']}")

    def _admin(self, method, path, body=None):
        login = {"grant_type": "password", "client_id": "admin-cli"} | self.login_fields("admin")
        url = f"{self.origin}/realms/master/protocol/openid-connect/token"
        response = requests.post(url, login, timeout=TIMEOUT_S)
        response.raise_for_status()
        headers = {"Authorization": f"Bearer {response.json()['access_token']}"}
        url = f"{self.origin}/admin/realms{path}"
        response = requests.request(method, url, json=body, headers=headers, timeout=TIMEOUT_S)
        response.raise_for_status()
        return response
