"""Tests of the client's Bitcoin commands: signing PSBT files, and acting as Bitcoin Core's external
signer.
"""

import json
from base64 import b64encode
from collections.abc import Callable
from pathlib import Path
from typing import Any

import httpx2
import pytest
from embit.descriptor import Descriptor
from embit.finalizer import finalize_psbt
from embit.networks import NETWORKS
from embit.psbt import PSBT

from client import bitcoin_core, configuration
from tests.chains.psbt_builders import PATHS
from tests.client.conftest import ClientWorld
from tests.client.payments import Command, build_psbt, command, latest_request
from tests.client.vectors import XPUB
from tss.models import TssRequest

__all__ = ["command"]


def with_approval(world: ClientWorld) -> Callable[[Callable[[], httpx2.Response]], httpx2.Response]:
    """Return a fault hook that lets the nodes sign whatever the next HTTP request asks for."""

    def call(forward: Callable[[], httpx2.Response]) -> httpx2.Response:
        answer = forward()
        world.decide(latest_request())
        return answer

    return call


@pytest.mark.core
def test_the_sign_command_writes_the_signed_psbt_after_approval(
    world: ClientWorld, command: Command, tmp_path: Path
) -> None:
    file = tmp_path / "rent.psbt"
    file.write_text(build_psbt(world, "p2tr").to_base64())
    asked = "sign", str(file), "--note", "Rent", "--timeout", "0"
    code, _, said = command(*asked)
    assert (code, "Awaiting approval: http" in said, latest_request().description) == (1, True, "Rent")
    world.decide(latest_request())
    signed, sent = tmp_path / "rent.signed.psbt", tmp_path / "rent.txn"
    assert command(*asked)[:2] == (0, f"Signed: {signed}\nReady to broadcast: {sent}\n")
    assert TssRequest.objects.filter(type="Sign").count() == 1
    assert finalize_psbt(PSBT.parse(signed.read_bytes())).serialize().hex() == sent.read_text()
    code, _, said = command("sign", "-", given=file.read_text().encode("utf-16"))
    assert (code, "Save Base64 or hex as UTF-8" in said) == (1, True)
    # The same without files.
    code, answer, _ = command("sign", "-", "--note", "Rent", given=file.read_bytes())
    assert (code, answer.strip()) == (0, b64encode(signed.read_bytes()).decode())


@pytest.mark.paired
def test_the_external_signer_signs_inputs_of_every_script_type_in_one_signtx_call(
    world: ClientWorld, command: Command
) -> None:
    code, answer, _ = command("enumerate")
    (signer,) = json.loads(answer)
    descriptors = json.loads(command("--chain", "main", "getdescriptors", "--account", "0")[1])
    assert (code, signer["model"]) == (0, "quorate Treasury")
    core = "--fingerprint", signer["fingerprint"], "--chain", "main"
    for desc, internal in zip(descriptors["receive"], descriptors["internal"], strict=True):
        receiving = Descriptor.from_string(desc)
        assert receiving.keys[0].fingerprint.hex() == signer["fingerprint"]
        assert internal.partition("#")[0] == desc.partition("#")[0].replace("/0/*", "/1/*")
        # As Core infers it for one address.
        (key,) = receiving.derive(7).keys
        origin = "/".join([signer["fingerprint"], *map(str, key.derivation)])
        start, rest = desc.partition("[")[0], ")" * desc.count("(")
        one = f"{start}[{origin}]{key.sec().hex()}{rest}#aaaaaaaa"
        shown = json.loads(command(*core, "displayaddress", "--desc", one)[1])
        assert shown == {"address": receiving.derive(7).address(NETWORKS["main"])}
        assert command(*core, "displayaddress", "--desc", one.replace("/0/7]", "/1/7]"))[0] == 1

    psbt = build_psbt(world, *PATHS)
    vault = world.client().vault("Treasury")
    world.faults += [with_approval(world), lambda forward: forward(), with_approval(world)]
    signed = bitcoin_core.ExternalSigner(vault).signtx(psbt.to_base64())
    sent = finalize_psbt(PSBT.from_base64(signed["psbt"]))
    assert sent.vout[0].serialize() == psbt.tx.vout[0].serialize()


@pytest.mark.core
def test_signtx_cancels_a_payment_that_is_not_approved_automatically_and_says_why(
    world: ClientWorld, command: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bitcoin_core, "_WAIT_TIMEOUT_S", 0.0)
    psbt = build_psbt(world, "p2tr").to_base64()
    for given in (f"signtx {psbt}", f'signtx "{psbt}"'):
        code, answer, said = command("--stdin", "--chain", "main", given=given.encode())
        assert (code, answer, said.count("\n")) == (1, "", 1)
        assert "The payment was cancelled, because it was not approved automatically" in said
        assert latest_request().state == "Cancelled"
    assert "does not match the vault's fingerprint" in command("--fingerprint", "00000000", "enumerate")[2]


@pytest.mark.core
def test_the_descriptors_command_prints_receive_and_change_descriptors_of_each_type(command: Command) -> None:
    _, text, _ = command("descriptors")
    kinds = [Descriptor.from_string(each) for each in text.split()]
    assert [each.keys[0].allowed_derivation.indexes for each in kinds] == [[[0, 1], None]] * 4
    imported: list[dict[str, Any]] = json.loads(command("--chain", "regtest", "descriptors", "--core")[1])
    assert [each["internal"] for each in imported] == [False] * 4 + [True] * 4
    assert all("/1/0]tpub" in each["desc"] for each in imported)
    assert [each["range"] for each in imported] == [[0, 9999]] * 8
    assert json.loads(command("descriptors", "--core", "--last-index", "20000")[1])[0]["range"] == [0, 20000]
    assert command("descriptors", "--last-index", "20000")[0] == 1


@pytest.mark.security
@pytest.mark.parametrize("name", ["descriptors", "getdescriptors"])
def test_r3_descriptors_are_printed_only_if_they_are_verified_or_the_check_is_declined(
    command: Command, tmp_path: Path, name: str
) -> None:
    file, verified = tmp_path / "client.toml", command(name)
    without = file.read_text().partition("xpub")[0]
    for line, problem in {
        "": "must be verified",
        f'xpub = "{XPUB}"': "not those of your extended public key",
        'xpub = ""': "xpub must be",
        "xpub = true": "unquoted setting",
    }.items():
        file.write_text(without + line)
        code, printed, error = command(name)
        assert (code, printed, problem in error) == (1, "", True), error
    file.write_text(without + "xpub = false")
    assert command(name) == verified == (0, verified[1], "")
    file.write_text(without)
    assert command("enumerate")[0] == 0


@pytest.mark.core
def test_an_invalid_configuration_file_is_refused_with_its_cause(tmp_path: Path) -> None:
    file = tmp_path / "client.toml"

    def refusal() -> str:
        with pytest.raises(configuration.QuorateError) as refused:
            configuration.Configuration.read(file).open()
        return str(refused.value)

    assert "No such file" in refusal()
    file.write_text('url = "http://127.0.0.1:1"\n')
    file.chmod(0o640)
    assert f"chmod 600 {file}" in refusal()
    file.chmod(0o600)
    assert "has a missing, unknown or unquoted setting" in refusal()
    file.write_text("url = http")
    assert "The file must set" in refusal()
    file.write_text('url = "http://127.0.0.1:1"\nkey = "x"\nresponse_key = "x"\nvault = "Treasury"\n')
    assert "64 hex digits" in refusal()
