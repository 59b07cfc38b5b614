"""Which services of compose.yaml can connect to other machines, and which proxy address is trusted."""

from ipaddress import ip_address, ip_network

from tests.docker.docker_files import compose


def test_only_the_web_process_the_worker_and_the_service_signer_have_an_external_network() -> None:
    file = compose()
    external = {name for name, network in file["networks"].items() if not network.get("internal")}
    services = file["services"]
    connected = {name for name, service in services.items() if external & set(service.get("networks", ()))}
    assert connected == {"site", "worker", "worker-chains", "worker-deliveries", "signer-network"}
    assert "ports" not in services["worker"]


def test_the_web_process_trusts_only_the_gateway_of_its_published_port() -> None:
    file = compose()
    [addresses] = file["networks"]["outside"]["ipam"]["config"]
    assert ip_address(addresses["gateway"]) in ip_network(addresses["subnet"])
    trusted = {"FORWARDED_ALLOW_IPS": addresses["gateway"]}
    assert file["services"]["site"]["environment"] == file["services"]["worker"]["environment"] | trusted


def test_the_network_of_the_service_signer_outlives_the_coordinator() -> None:
    services = compose()["services"]
    assert services["service-signer"]["network_mode"] == "service:signer-network"
    assert services["signer-network"]["command"][-3:] == ["8000", "site", services["site"]["command"][-1]]
    assert not services["signer-network"].keys() & {"depends_on", "ports", "secrets"}
