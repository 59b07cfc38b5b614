"""The test cases of the public ERC-7730 registry, run through the `decode` command."""

import json
import re
import subprocess

import pytest
from click.testing import CliRunner

from signers.cli import main
from signers.offline.directory import load_descriptor
from tests.chains.erc7730.builders import REGISTRY_ARCHIVE
from tests.shared_files import require
from vaults.descriptor_input import import_files
from wire.summaries.descriptor_previews import outline_descriptors

_ADDRESS = r"0x[0-9a-fA-F]{40}"
# These cases are not described, each for a reason.
REFUSED = {
    "eip712-withdraw.tests.json": "The name of its type has a colon, which EIP-712 does not allow.",
    "eip712-permit-avalanche_c_chain-yetiswap.tests.json": "Its domain lacks a field that its types declare.",
    "eip712-rarible-exchange-v2-meta-tx.tests.json": "Its domain has no chainId, so no deployment matches.",
}


@pytest.fixture(scope="module")
def registry(tmp_path_factory):
    folder = tmp_path_factory.mktemp("registry")
    subprocess.run(["tar", "-xf", require(REGISTRY_ARCHIVE), "-C", folder], check=True)
    return folder


def run_case(suite_path, suite, case, file):
    descriptor = suite_path.parent / suite["descriptor"]
    has_nested_call = any(isinstance(field["value"], dict) for field in case["expected"]["fields"])
    others = sorted(descriptor.parent.glob("calldata-*.json")) if has_nested_call else []
    options = [f"--descriptor={path}" for path in (descriptor, *others)]
    for address, token in suite.get("dataProvider", {}).get("tokens", {}).items():
        options.append(f"--token={address}:{token['symbol']}:{token['decimals']}")
    options += [f"--from={case['from']}"] if "from" in case else []
    file.write_text(case.get("rawTx") or json.dumps(case["data"]))
    result = CliRunner().invoke(main, ["decode", str(file), "--json", *options], catch_exceptions=False)
    return {} if result.exit_code else json.loads(result.output)


def without_our_additions(text, names):
    """Return the ways in which the registry may write a value that we display with more detail."""
    text = re.sub(rf" base units of (token {_ADDRESS}|an unknown token)| \(given as {_ADDRESS}\)", "", text)
    text = re.sub(rf"\S+ \(({_ADDRESS})\)", r"\1", text).replace("native coins", "ETH")
    text = text.replace("testETH", "ETH")
    text = re.sub(rf"Sender {_ADDRESS}", "Sender", text)
    text = re.sub(rf"Unlimited \(token {_ADDRESS}\)", str(2**256 - 1), text)
    return {
        text,
        *(
            re.sub(_ADDRESS, lambda found, each=each: each.get(found[0].lower(), found[0]), text)
            for each in names
        ),
    }


def differences(expected, actual, names):
    labels = [[field["label"] for field in each.get("fields", ())] for each in (expected, actual)]
    if (expected["intent"], expected["owner"], labels[0]) != (
        actual.get("intent"),
        actual.get("owner"),
        labels[1],
    ):
        yield expected, actual
        return
    pairs = [(a["value"], b["value"]) for a, b in zip(expected["fields"], actual["fields"], strict=True)]
    if "interpolatedIntent" in expected:
        pairs.append((expected["interpolatedIntent"], actual.get("interpolatedIntent", "")))
    for wanted, found in pairs:
        if isinstance(wanted, dict) and isinstance(found, dict):
            yield from differences(wanted, found, names)
        elif wanted != found and str(wanted).strip() not in without_our_additions(str(found), names):
            yield wanted, found


def outside_names(suite):
    """Return the tables of names that the registry's wallet has from ENS and token lists, by address."""
    provider = suite.get("dataProvider", {})
    tokens = provider.get("tokens", {}).items()
    tables = [provider.get("ensNames", {}), provider.get("addressNames", {})]
    tables += [{address: token[key] for address, token in tokens} for key in ("name", "symbol")]
    return [{address.lower(): name for address, name in table.items()} for table in tables]


def test_every_case_is_described_as_the_registry_expects_or_not_at_all(registry, tmp_path):
    count, wrong, refused = 0, [], []
    for path in sorted(registry.glob("**/*.tests.json")):
        suite = json.loads(path.read_text())
        for case in suite["tests"]:
            count += 1
            actual = run_case(path, suite, case, tmp_path / "case")
            if "function" not in actual:
                refused.append(path.name)
            else:
                wrong += [
                    (path.name, *each) for each in differences(case["expected"], actual, outside_names(suite))
                ]
    assert (count, wrong, sorted(refused)) == (209, [], sorted(REFUSED))


def test_every_descriptor_of_the_registry_can_be_loaded(registry):
    paths = [path for kind in ("calldata", "eip712") for path in registry.glob(f"registry/*/{kind}-*.json")]
    assert len(paths) > 100
    assert all(load_descriptor(path).deployments for path in paths)


def test_every_descriptor_can_join_an_address_book_and_has_a_preview(registry):
    # The files in ercs/ are templates, which other files complete.
    paths = [
        path
        for path in (registry / "registry").rglob("*.json")
        if re.fullmatch(r"(calldata|eip712)-[^.]*", path.stem)
    ]
    assert len(paths) > 100
    for path in paths:
        files, current = {}, path
        while current:
            files[current.name] = current.read_text()
            included = json.loads(files[current.name]).get("includes")
            current = included and current.parent / included
        descriptors = import_files(files, path.name)
        for chain_id, address in descriptors.descriptors[0].deployments:
            descriptors.check_made_for(chain_id, address, path.name)
        assert [each.problem for each in outline_descriptors(descriptors) if each.problem] == [], path
