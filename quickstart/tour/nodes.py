"""The two nodes that only the tour has: that of the demo's user, and one that the tour loses."""

import json
from collections.abc import Mapping

from quickstart.nodes import DemoNode, in_parallel
from quickstart.processes import ProcessSupervisor, run_python
from quickstart.state_file import DemoStateFile

EVALUATOR, LOST = "evaluator", "frank"
# alice and carol stay out of the tour, so that their backups recover Treasury's key and no other.
SHARED_NODES = ("dave", "erin", "service")


def start_tour_nodes(
    demo: DemoStateFile,
    tour: DemoStateFile,
    others: Mapping[str, DemoNode],
    processes: ProcessSupervisor,
    environment: Mapping[str, str],
) -> dict[str, DemoNode]:
    """Create the nodes on first use, start those that are not lost, and return both by name."""
    state = demo.path.parent
    # The node's page links to the console at this address, and passkeys work only on localhost.
    coordinator = f"http://localhost:{demo.data['port']}"
    nodes = {name: DemoNode(name, state / "nodes" / name) for name in (EVALUATOR, LOST)}
    if "codes" not in tour.data:
        organisation = DemoStateFile(state / "setup.json").data["organisation_id"]
        script = ("-m", "quickstart.tour.account", "enrol", organisation)
        tour.update(codes=json.loads(run_python(environment, script, "The tour's user could not be created")))

    def create(node: DemoNode) -> dict[str, str]:
        code = tour.data["codes"][node.name]
        node_id = node.create(coordinator=coordinator, code=code, service=False, action="auto")
        return {"name": node.name, "tss_node_id": node_id}

    if "nodes" not in tour.data:
        entries = [*demo.data["nodes"], *in_parallel(create, list(nodes.values()))]
        tour.update(nodes=entries, service_node_id=demo.data["service_node_id"], results=[])
    if not tour.data.get("pinned"):
        peers = [node for name, node in others.items() if name != demo.data.get("lost_node")]
        in_parallel(lambda node: node.pin([*peers, *nodes.values()]), list(nodes.values()))
        in_parallel(lambda node: node.pin(list(nodes.values())), peers)
        tour.update(pinned=True)
    for name, node in nodes.items():
        if name != tour.data.get("lost_node"):
            processes.start(f"node-{name}", node.command("run", "--coordinator", coordinator))
    return nodes
