"""The demo's top-level sequence: start the coordinator and nodes, then run the scenario, backups and wallet.

Every step is recorded, so a second run repeats nothing.
"""

import json
import os
import shlex
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

import urllib3

import product
from client import Quorate, QuorateError
from quickstart import recovery, signer_command, wallets
from quickstart.anvil.installer import AnvilInstaller
from quickstart.bitcoin_node import BitcoinNode
from quickstart.errors import DemoFailed
from quickstart.local_chain import CHAIN_ID, LocalChain
from quickstart.nodes import DemoNode, DemoNodeError, in_parallel
from quickstart.output import DemoOutput
from quickstart.processes import ProcessDied, ProcessSupervisor, coordinator_command, run_python
from quickstart.scenario import DemoScenario
from quickstart.site_setup import NODES
from quickstart.state_file import DemoStateFile
from quickstart.tour.nodes import SHARED_NODES, start_tour_nodes
from quickstart.tour.vault import TOUR_VAULT, Tour


@dataclass(frozen=True)
class DemoOptions:
    """The demo's command-line options.

    `state` is the demo's folder. `port` is the coordinator's port: 0 picks a free one, and None means the
    last or default port. `approve` is "auto" or "manual", or None for the mode of the state folder.
    `verbose` adds the details of each step to the output. `chain` allows a local chain, and `tour` adds the
    vault in which the user is a holder. `bitcoin` adds a regtest node, which the state folder then keeps.
    """

    state: Path
    port: int | None
    approve: str | None
    verbose: bool = False
    chain: bool = True
    tour: bool = False
    bitcoin: bool = False


DEFAULT_PORT = 8700


class Demo:
    """A complete Quorate installation on loopback, with all its data in one state folder."""

    def __init__(self, options: DemoOptions, echo: Callable[[str], None]) -> None:
        self._options = options
        self.output = DemoOutput(echo, options.verbose)
        self.tour: Tour | None = None
        self.bitcoin: BitcoinNode | None = None
        self._started = time.monotonic()
        self._manual_approval = _is_manual_approval(options)
        state = options.state
        state.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.record = DemoStateFile(state / "quickstart.json")
        self.processes = ProcessSupervisor(state / "logs")
        self._nodes = {name: DemoNode(name, state / "nodes" / name) for name in (*NODES, "service")}
        (state / "nodes").mkdir(mode=0o700, exist_ok=True)
        self._environment = {
            "DJANGO_SETTINGS_MODULE": "config.settings.embedded",
            "QUORATE_STATE": str(state / "site"),
        }

    def run(self) -> None:
        """Set up whatever is missing, start every process, and run the scenario unless it has finished."""
        port = self._choose_port()
        self._environment["QUORATE_PORT"] = str(port)
        with AnvilInstaller(is_wanted=self._wants_chain()) as installer:
            setup = self._set_up_coordinator()
            chain = self._start_chain(installer)
        self._start_bitcoin()
        self._start_coordinator(port, setup)
        self._create_nodes(port, setup["codes"])
        self._start_nodes()
        api = Quorate(
            self.record.data["base_url"], setup["api_secret"], self.record.data["response_public_key"]
        )
        self.processes.wait_for(lambda: self._have_nodes_reported(api), "the nodes to connect", 120)
        scenario = DemoScenario(
            api=api,
            record=self.record,
            nodes=self._nodes,
            processes=self.processes,
            output=self.output,
            manual_approval=self._manual_approval,
            create_login_code=self.create_login_code,
            chain=chain,
        )
        if self.record.data.get("done"):
            self.output.show(
                "The demo in this state folder has already finished, so its steps are not repeated."
            )
        else:
            scenario.run()
        scenario.check_keys()
        if self._options.tour and not self._manual_approval:
            self._prepare_tour(api, chain)
        if self.bitcoin:
            vaults = [each.vault_id for each in (scenario, self.tour) if each]
            scenario.run_bitcoin(self.bitcoin, vaults, self._run_manage)
        signer = DemoNode("wallets", self._options.state / "nodes" / "wallets")
        service = wallets.DemoWalletService(
            signer, self.processes, self._manage, self._options.state / "wallet-store"
        )
        with self._backing_up_nodes():
            wallets.run_wallet_demo(service, self._options.state, setup, self.record, self.output)
        if not self.record.data.get("done"):
            self.record.update(demo_seconds=round(time.monotonic() - self._started, 1), done=True)

    def running_nodes(self) -> list[DemoNode]:
        """Return the holders' nodes and the service signer, without the node that the scenario loses."""
        nodes = [node for node in self._nodes.values() if node.name != self.record.data.get("lost_node")]
        return nodes + (self.tour.running_nodes() if self.tour else [])

    def _prepare_tour(self, api: Quorate, chain: LocalChain | None) -> None:
        """Create or resume the tour. The demo also runs without it, as its user may have changed any node."""
        record = DemoStateFile(self._options.state / "tour.json")
        if not record.data.get("ready"):
            self.output.show(f"Creating the vault {TOUR_VAULT}, in which you hold a key share")
            self.record.update(backed_up=False)
        try:
            own_nodes = start_tour_nodes(self.record, record, self._nodes, self.processes, self._environment)
            tour = Tour(
                api=api,
                record=record,
                nodes={name: self._nodes[name] for name in SHARED_NODES} | own_nodes,
                processes=self.processes,
                output=DemoOutput(self.output.detail, verbose=False),
                manual_approval=False,
                create_login_code=self.create_login_code,
                chain=chain,
            )
            tour.prepare(self._environment)
        except (DemoFailed, DemoNodeError, QuorateError) as error:
            self.output.show(f"The demo runs without its tour, which could not be prepared: {error}")
            return
        self.tour = tour

    @contextmanager
    def _backing_up_nodes(self) -> Iterator[None]:
        """Make and test a backup of every holder's node. The demos of older releases backed up only two.

        The last backups are made while the block runs, so the block must not change the holders' nodes.
        """
        if self.record.data.get("backed_up"):
            yield
            return
        folder = self._options.state / "backups"
        self.output.show("Restore test: each holder backs up their node and restores a copy from the backup")
        if "recovery" not in self.record.data:
            recovery.run_recovery_test(self._nodes, folder, self.record, self.output)
        with ThreadPoolExecutor(max_workers=1) as pool:
            backups = pool.submit(recovery.back_up_other_holders, self.running_nodes(), folder)
            yield
            backups.result()
        self.record.update(backed_up=True)

    def _choose_port(self) -> int:
        """Return the coordinator's port after checking that it is free. Raises DemoFailed."""
        port = self._options.port
        if port is None:
            port = self.record.data.get("port", DEFAULT_PORT)
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError as error:
                raise DemoFailed(
                    f"Port {port} on 127.0.0.1 cannot be used ({error.strerror}). "
                    "Choose another port with --port, or use --port 0 for any free port."
                ) from error
            return int(probe.getsockname()[1])

    def _wants_chain(self) -> bool:
        """Return whether to run anvil: not if the user has providers, or the demo began without it."""
        began_without = "nodes" in self.record.data and "chain_id" not in self.record.data
        return self._options.chain and not (os.environ.get("ETHEREUM_NODES") or began_without)

    def _start_chain(self, installer: AnvilInstaller) -> LocalChain | None:
        self.record.update(chain_url=None)
        if not self._wants_chain():
            return None
        try:
            chain = LocalChain(
                installer.wait(self.output), self._options.state / "anvil.json", self.processes
            )
            self.output.show(f"Starting a local EVM chain with the id {CHAIN_ID} (anvil)")
            self.processes.wait_for(chain.is_ready, "anvil to respond", 120)
        except (DemoFailed, ProcessDied, OSError) as error:
            if "anvil" in self.processes.children:
                self.processes.kill("anvil")
            self.output.show(f"The demo runs without a chain, so payments are only signed. {error}")
            return None
        self._environment |= chain.coordinator_settings()
        self.record.update(chain_id=CHAIN_ID, chain_url=chain.url)
        return chain

    def _start_bitcoin(self) -> None:
        if not (self._options.bitcoin or self.record.data.get("bitcoin_cli")):
            return
        if name := next(filter(os.environ.get, ("BITCOIN_NODES", "BITCOIN_CONFIRMATIONS")), None):
            raise DemoFailed(f"This demo has its own Bitcoin node. Unset {name}.")
        self.output.show("Starting a local Bitcoin network (bitcoind in regtest mode)")
        self.bitcoin = BitcoinNode(self._options.state / "bitcoin", self.processes)
        self._environment |= self.bitcoin.coordinator_settings()
        self.record.update(bitcoin_cli=str(self.bitcoin.cli))

    def _set_up_coordinator(self) -> dict[str, Any]:
        """Create or migrate the coordinator's database, and return the contents of setup.json."""
        saved = self._options.state / "setup.json"
        if not saved.exists():
            self.output.show("Preparing the coordinator's database (SQLite)")
            if (self._options.state / "site" / "coordinator.sqlite3").exists():
                raise DemoFailed(
                    f"The setup in {self._options.state} was interrupted. "
                    "Remove the folder, or choose another with --state."
                )
            people = ["--people"] if self._manual_approval else []
            printed = run_python(
                self._environment,
                ("-m", "quickstart.site_setup", *people),
                "The database could not be prepared",
            )
            DemoStateFile(saved).update(**json.loads(printed))
        else:
            # An older version may have created the database.
            self._run_manage("migrate", "--no-input")
        return DemoStateFile(saved).data

    def create_login_code(self, username: str) -> str:
        """Return a one-time code, valid for an hour, with which `username` can log in."""
        return str(self._manage("recover_account", "--username", username)["code"])

    def _manage(self, *arguments: str) -> dict[str, Any]:
        """Run a management command of the coordinator, and return its parsed JSON output."""
        printed: dict[str, Any] = json.loads(self._run_manage(*arguments))
        return printed

    def _run_manage(self, *arguments: str) -> str:
        return run_python(self._environment, ("manage.py", *arguments), f"manage.py {arguments[0]} failed")

    def _start_coordinator(self, port: int, setup: dict[str, Any]) -> None:
        self.output.show(f"Starting the coordinator on 127.0.0.1, port {port}")
        self._environment["SITE_URL"] = f"http://localhost:{port}"
        # There is no proxy in front of the demo, so a forwarded address could only be forged by the client.
        command = coordinator_command(port, "--no-proxy-headers", "--timeout-graceful-shutdown", "3")
        self.processes.start("site", command, self._environment)
        signer_command.prepare()
        origin = f"http://127.0.0.1:{port}"
        response = self.processes.wait_for(
            lambda: _get_json(f"{origin}/.well-known/quorate-response-key"), "the coordinator to respond", 120
        )
        self.record.update(
            port=port,
            base_url=f"{origin}/v2",
            api_secret=setup["api_secret"],
            api_public_key=setup["api_public_key"],
            response_public_key=response["public_key"],
            admin_url=f"http://localhost:{port}/admin/",
            admin_user=setup["admin_user"],
            recover_url=f"http://localhost:{port}/account/recover",
            people=setup.get("people", []),
            done=self.record.data.get("done", False),
            results=self.record.data.get("results", []),
        )

    def _create_nodes(self, port: int, codes: dict[str, str]) -> None:
        if "nodes" in self.record.data:
            return
        automatic = "the service signer approves" if self._manual_approval else "they approve"
        self.output.show(
            f"Enrolling six signer nodes (DEMO POLICY: {automatic} everything, which is unsafe for real keys)"
        )
        nodes = list(self._nodes.values())
        action = "ask" if self._manual_approval else "auto"

        def create(node: DemoNode) -> str:
            service = node.name == "service"
            return node.create(
                coordinator=f"http://127.0.0.1:{port}",
                code=codes[node.name],
                service=service,
                action="auto" if service else action,
            )

        node_ids = dict(zip(self._nodes, in_parallel(create, nodes), strict=True))
        self.output.detail("  Each node pins the other nodes.")
        in_parallel(lambda node: node.pin(nodes), nodes)
        self.record.update(
            service_node_id=node_ids["service"],
            nodes=[
                {
                    "name": name,
                    "tss_node_id": node_ids[name],
                    "state_dir": str(self._nodes[name].folder),
                    "pid": None,
                }
                for name in NODES
            ],
        )

    def _start_nodes(self) -> None:
        coordinator = f"http://127.0.0.1:{self.record.data['port']}"
        for node in self.running_nodes():
            self.processes.start(f"node-{node.name}", node.command("run", "--coordinator", coordinator))
        for entry in self.record.data["nodes"]:
            child = self.processes.children.get(f"node-{entry['name']}")
            entry["pid"] = child.pid if child else None
        self.record.update(nodes=self.record.data["nodes"], site_pid=self.processes.children["site"].pid)

    def _have_nodes_reported(self, api: Quorate) -> bool:
        """Return False while the coordinator knows a running node only as that of an earlier release."""
        running = {each["tss_node_id"] for each in self.record.data["nodes"] if each["pid"]}
        nodes = api.get("/nodes", limit="50")["data"]
        return all(each["software"] == product.VERSION for each in nodes if each["tss_node_id"] in running)


def _is_manual_approval(options: DemoOptions) -> bool:
    """Return whether people approve the requests. Raises DemoFailed if the state folder has another mode.

    The mode cannot change, because the first run creates the holders' accounts and node rules for it.
    """
    setup = DemoStateFile(options.state / "setup.json").data
    if not setup:
        return options.approve == "manual"
    mode = "manual" if setup.get("people") else "auto"
    if options.approve not in (None, mode):
        name = f"{options.state}-{options.approve}"
        folders = (name if number == 1 else f"{name}-{number}" for number in count(1))
        unused = next(folder for folder in folders if not Path(folder).exists())
        arguments = shlex.join(("--approve", str(options.approve), "--state", unused))
        raise DemoFailed(
            f"The demo in {options.state} was created with --approve {mode}, which cannot be changed. Start"
            f" a second demo in a new folder:\n  {product.command('quickstart')} {arguments}"
        )
    return mode == "manual"


def _get_json(url: str) -> Any:
    try:
        with urllib3.PoolManager(retries=False) as pool:
            response = pool.request("GET", url, timeout=2.0)
    except urllib3.exceptions.HTTPError:
        return None
    return response.json() if response.status == 200 else None
