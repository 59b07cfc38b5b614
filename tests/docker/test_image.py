"""Tests of how bin/campaign image translates the compose file into buildah options. Nothing is built here."""

from pathlib import Path

from tests.campaigns.image import run_options
from tests.docker.docker_files import compose

SECRETS, VOLUMES = Path("/s"), {"demo": Path("/v/demo"), "service_signer": Path("/v/signer")}


def options(name):
    service = compose()["services"][name]
    return service, run_options(service, SECRETS, VOLUMES)


def test_a_service_runs_as_the_compose_file_says():
    service, found = options("service-signer")
    pairs = list(zip(found[::2], found[1::2], strict=True))
    assert ("--user", "10001:10001") in pairs
    assert ("--cap-drop", "all") in pairs
    assert ("--env", "SERVICE_SIGNER_KEY_FILE=/run/secrets/service_signer_key") in pairs
    assert ("--mount", "type=tmpfs,destination=/tmp,tmpfs-mode=1777,tmpfs-size=64m") in pairs
    mounted = {value for name, value in pairs if name == "--volume"}
    assert mounted == {
        "/v/signer:/var/lib/quorate",
        *(f"/s/{name}:/run/secrets/{name}:ro" for name in service["secrets"]),
    }


def test_a_demo_node_and_the_coordinator_do_not_mount_the_secrets_of_other_services():
    _, node = options("demo-alice")
    assert [word for word in node if "/run/secrets" in word] == []
    _, web = options("site")
    assert [word for word in web if "service_signer" in word or "/demo" in word] == []
