"""The examples of refresh, import and export on the API's page, sent to real nodes as they are written."""

import json
import re
import shlex
from string import Template

import pytest
from coincurve import PrivateKey

from product import ROOT
from tests.signers.vertex_api.nodes import Party, key_gen, room, run_concurrently, running_nodes, sign

PAGE = (ROOT / "docs/reference/vertex-api.md").read_text("utf-8")


@pytest.fixture(scope="module")
def clients(tmp_path_factory):
    with running_nodes(tmp_path_factory.mktemp("examples"), 2) as nodes:
        yield [node.new_user(rights=["sign", "refresh", "import", "export"]) for node in nodes]


def send(party, path, **variables):
    """Send the page's `curl` command for a path, and return the response."""
    commands = re.findall(r"^curl .*", PAGE.replace("\\\n", ""), re.MULTILINE)
    (command,) = (each for each in commands if f"$NODE{path}" in each)
    variables |= {"NODE": party.client.url, "KEY": party.client.api_key, "KEY_ID": party.key_id}
    words = shlex.split(Template(command.partition(" # ")[0]).substitute(variables))
    options = {name: words[words.index(name) + 1] for name in ("-X", "-H", "-d") if name in words}
    assert options["-H"] == f"AUTHORIZATION: {party.client.api_key}"
    url = next(word for word in words if word.startswith(party.client.url))
    body = json.loads(options.get("-d", "null"))
    return party.client.call(options.get("-X", "GET"), url.removeprefix(party.client.url), body)


def test_the_example_refreshes_a_key(clients):
    parties = key_gen(clients, "ecdsa")
    place = room(parties[0], 2)
    renewed = run_concurrently(parties, lambda x: x.with_key(send(x, "/ecdsa/refresh", ROOM=place)["key_id"]))
    for party in parties:
        assert send(party, "/ecdsa/delete-key-share") == {}
    assert sign(renewed)


def test_the_example_imports_a_key(clients):
    secret, parties = PrivateKey(), [Party(client, "bip340") for client in clients]
    values = {"ROOM": room(parties[0], 2), "ID_A": parties[0].keygen_id, "ID_B": parties[1].keygen_id}
    paths = dict(zip(parties, ("key-importer", "import-key-share-recipient"), strict=True))
    answers = run_concurrently(
        parties, lambda x: send(x, f"/bip340/import/{paths[x]}", PRIVATE_KEY=secret.to_hex(), **values)
    )
    assert answers == [{}, {}]
    assert parties[1].post("derive-pubkey") == {"pubkey": secret.public_key.format()[1:].hex()}


def test_the_example_exports_a_key(clients):
    parties = key_gen(clients, "ecdsa")
    values = {"ROOM": room(parties[0], 2), "EXPORT_ID": send(parties[0], "/ecdsa/export-id")["export_id"]}
    received, nothing = run_concurrently(parties, lambda party: send(party, "/ecdsa/export/full", **values))
    public_key = PrivateKey.from_hex(received["private_key"]).public_key.format().hex()
    assert (public_key, nothing) == (parties[1].post("derive-pubkey")["compressed"], {})
