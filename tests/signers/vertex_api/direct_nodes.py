"""A node whose API a test calls in its own process, with the faults of its two stores."""

from dataclasses import replace
from uuid import uuid4

from click.testing import CliRunner

from quickstart.nodes import DemoNode, DemoNodeError
from signers.backups.second_store import API_KEY
from signers.cli import main
from signers.store.engine.encryption import read_key_file
from signers.store.engine.opening import open_database
from signers.vertex_api import server
from signers.vertex_api.app import VertexApp
from signers.vertex_api.errors import VertexError
from signers.vertex_api.service import VertexService
from signers.vertex_api.settings import load_settings
from tests.signers.vertex_api.nodes import (
    ApiNode,
    ApiRefusal,
    Client,
    Party,
)


class DirectClient(Client):
    """A client that calls the handlers of a `DirectNode`, which is its `url`."""

    def call(self, method, path, body=None):
        api, body = self.url.api, body or {}
        if method == "DELETE" and "key-share" in path:
            path, _, key_id = path.rpartition("/")
            path, body = path + "/{key_id}", {"key_id": key_id}
        endpoint = next(each for each in api.endpoints if each.path == path)
        try:
            return api._run_guarded(path, lambda: api._dispatch(endpoint, body, self.api_key, wait=True))
        except VertexError as error:
            raise ApiRefusal(error.status, error.to_json()) from None


class DirectCommands(DemoNode):
    """A node whose commands run in this process, where password hashing is cheap."""

    def run_command(self, *arguments):
        result = CliRunner().invoke(main, [*self._options(), *arguments], catch_exceptions=False)
        if result.exit_code:
            raise DemoNodeError(result.output)
        return result.stdout


class DirectNode(ApiNode):
    """A node without a server process, so that it restarts quickly and its writes can be interrupted."""

    node_class = DirectCommands

    def __init__(self, folder, relay, database=""):
        super().__init__(folder, relay, None, database, share_backup="encrypted", patience=30)
        self.admin = DirectClient(self, self.admin.api_key)
        self.start()
        self.user = self.new_user()

    def start(self, **changes):
        folder = self.node.folder
        settings = replace(load_settings(folder), **changes)
        self.service = VertexService(
            lambda: open_database(folder, self.node.database), read_key_file(self.node.key_file), settings
        )
        self.api = VertexApp(self.service)
        self.sweep()

    def sweep(self):
        server._sweep(self.service, read_all=True)
        self.service.database.close()

    def kill(self):
        self.service.database.close()

    def wait(self):
        pass

    def files_of(self, party):
        return list(self.second.glob(f"api/*/{API_KEY}{party.key_id}.*"))

    def limit(self, target, actions=("sign",), rule=None):
        """Attach a policy to a party's key or to a client's user. By default, it allows only the path m/7."""
        rule = rule or {"type": "Path", "paths": ["m/7"]}
        name, path = uuid4().hex, "/admin/policies/"
        made = self.admin.post(f"{path}add-built-in-rule", name=name, rule=rule, actions=list(actions))
        policy = self.admin.post(f"{path}create-policy", name=name, rules=[made["rule_id"]])
        if isinstance(target, Party):
            self.admin.post(f"{path}attach-policy-to-key", key_id=target.key_id, **policy)
        else:
            self.admin.post(f"{path}attach-policy-to-user", user_id=target.user_id, **policy)
        return made["rule_id"]

    def rules_of(self, party):
        found = self.admin.call("GET", "/admin/policies/get-effective-key-policy", {"key_id": party.key_id})
        return {rule["rule_id"] for rule in found["policy"]["rules"]} if found else set()
