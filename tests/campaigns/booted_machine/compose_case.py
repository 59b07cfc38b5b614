"""docker/compose.yaml under Docker. Each docstring is the line that the campaign prints for the step."""

import re
import socket

from tests.campaigns.booted_machine.case import Case, field
from tests.campaigns.booted_machine.manual import CONTAINERS, INSTALL, block, command
from tests.campaigns.booted_machine.preparation import SERVERS_IMAGE

_COMPOSE = "docker compose --file docker/compose.yaml"
_NODES = ("demo-alice", "demo-bob", "demo-carol", "service-signer")


class ComposeCase(Case):
    url, masked = "http://127.0.0.1:8000", ("postgresql.service", "redis-server.service", "caddy.service")

    def steps(self):
        return (
            *(self.boot, self.load_images, self.create_database, self.start, self.become_ready),
            *(self.create_organisation, self.check_gateway, self.enrol_service_signer, self.start_nodes),
            *(self.generate_key, self.cut_power, self.become_ready, self.start_nodes, self.sign),
        )

    def drives(self):
        return self.preparation.images

    def load_images(self):
        """Docker loads the images."""
        self.run("docker load </dev/vdb; docker load </dev/vdc")
        return self.run("echo $(docker --version), $(docker compose version)")

    def create_database(self):
        """Postgres creates its databases from the secrets, and gets the migrated tables."""
        self.run(f"""
            {command(CONTAINERS, "make_secrets.py")}
            {command(CONTAINERS, "QUORATE_HOST=")}
            printf '%s_IMAGE={SERVERS_IMAGE}\\n' POSTGRES REDIS >>docker/.env
            {_COMPOSE} up --wait postgres
            {_COMPOSE} exec -T postgres psql -q1 -v ON_ERROR_STOP=1 -U quorate_coordinator </srv/migrated.sql
        """)

    def start(self):
        """`docker compose up` runs `migrate`, and starts the coordinator."""
        self.run(command(CONTAINERS, "up --detach"))

    def create_organisation(self):
        """`docker compose exec` creates an organisation."""
        self.run(command(CONTAINERS, "create_organisation"))

    def check_gateway(self):
        """The host's connections come from the address whose X-Forwarded-For the coordinator trusts."""
        trusted = self.run("docker exec quorate-site-1 printenv FORWARDED_ALLOW_IPS").strip()
        table = self.run(
            "exec 3<>/dev/tcp/127.0.0.1/8000; sleep 1; docker exec quorate-site-1 cat /proc/net/tcp"
        )
        peers = re.findall(r":1F40 (\w{8}):\w+ 01 ", table)
        addresses = {socket.inet_ntoa(bytes.fromhex(peer)[::-1]) for peer in peers} - {"127.0.0.1"}
        assert addresses == {trusted}, addresses
        return trusted

    def enrol_service_signer(self):
        """The service signer enrols, with its store in Postgres."""
        *variables, create_code, init, enrol, _ = block(CONTAINERS, "--profile service-signer")
        code = field("code", self.run("\n".join((*variables, create_code))))
        self.run("\n".join((*variables, init, enrol.replace("CODE", code))))

    def start_nodes(self):
        """The service signer and the demo's three nodes start."""
        # The guide repeats this after a boot, when Docker may try a node before the owner of its network.
        self.run(f"{_COMPOSE} --profile service-signer --profile demo up --detach")
        self._wait_for_nodes()

    def _wait_for_nodes(self):
        for name in _NODES:
            inspect = "docker inspect --format '{{.LogPath}} {{.State.StartedAt}}'"
            log, started = self.run(f"{inspect} quorate-{name}-1").split()
            # A power cut leaves zero bytes in the file, which `docker logs` cannot parse.
            newest = f'grep --text event=started {log} | tail -1 | grep --text -oP \'time":"\\K[^"]+\''
            self.guest.wait_for(f"[[ $({newest}) > {started} ]]")
        running = self.run("docker ps --filter status=running --format '{{.Names}}'").split()
        assert {f"quorate-{name}-1" for name in _NODES} <= set(running), running

    def generate_key(self):
        """A KeyGen, 2 of 3, succeeds."""
        demo = self.run("docker exec quorate-demo-alice-1 cat /demo/setup.json")
        self.facts["api_secret"] = field("api_secret", demo)
        create_key = f"{command(INSTALL, 'create_key')} --organisation {field('organisation_id', demo)}"
        return self.wait_for_key(self.run(f"{_COMPOSE} exec site {create_key}"))

    def sign(self):
        """The nodes sign with the key from before the power cut."""
        return self.verify_signature(self.request_signature())
