"""From an empty machine to a key, by running the commands of docs/operators/install.md in order."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from quickstart.processes import ROOT
from tests.live.setup.documented_commands import LIMIT, adapted_command, documented_commands

HOLDERS = ("alice", "bob", "carol")


def test_the_documented_setup_stays_within_its_command_limit():
    assert (
        sum(len(HOLDERS) if re.search("signer|install node", each) else 1 for each in documented_commands())
        <= LIMIT
    )


@pytest.mark.story
def test_the_documented_commands_give_three_holders_the_same_key(machine, setup_output):
    homes = {name: {"HOME": str(machine.folder / name)} for name in HOLDERS}

    def join(name):
        (code,) = re.findall(
            rf"^{name}: +quorate-signer join {machine.url} (\w+) --start$", setup_output, re.M
        )
        return machine.run(
            adapted_command("quorate-signer join", machine).replace("CODE", code), **homes[name]
        )

    def pin(name):
        others = [other for other in HOLDERS if other != name]
        shown = machine.run(
            adapted_command("quorate-signer pin", machine), typed="y\ny\ntelephone\n", **homes[name]
        )
        for other in others:
            # The holder compares the fingerprint on this node with the one that the other node printed.
            (code,) = re.findall(rf"^{other}, .*:\n +fingerprint +(.+)$", shown, re.M)
            assert len(bytes.fromhex(code)) == 32
            assert code == re.search(r"^fingerprint +(.+)$", joined[other], re.M)[1]

    def approve(name):
        return machine.run(adapted_command("quorate-signer approve", machine), typed="y\n", **homes[name])

    with machine.proxy("caddy"), ThreadPoolExecutor(len(HOLDERS)) as at_once:
        joined = dict(zip(HOLDERS, at_once.map(join, HOLDERS), strict=True))
        for name in HOLDERS:
            machine.start_node(name, homes[name])
        list(at_once.map(pin, HOLDERS))
        ask = adapted_command("create_key", machine)
        asked = json.loads(machine.run(ask))
        assert asked["state"] == "AwaitingApproval"
        list(at_once.map(approve, HOLDERS))
        machine.wait_for(lambda: json.loads(machine.run(ask))["state"] == "Succeeded", "the key")
        keys = [json.loads(machine.run(f"{ROOT}/bin/signer keys --json", **homes[name])) for name in HOLDERS]
    # The proxy holds no node's stream back.
    logs = [machine.processes.children[f"node-{name}"].log.read_text() for name in HOLDERS]
    assert all("event=started" in each and "event=no_stream" not in each for each in logs)
    roots = [{root["xpub"] for key in held for root in key["root_keys"]} for held in keys]
    assert len(roots[0]) == 2
    assert roots[0] == roots[1] == roots[2]
    assert {key["vault_id"] for held in keys for key in held} == {asked["vault_id"]}
