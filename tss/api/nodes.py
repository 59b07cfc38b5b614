"""API view for retiring a node. It is in `tss` because it depends on the node's requests."""

from tss.services.node_retirement import retire_node
from vaults.api.base import ApiRequest, ApiView
from vaults.api.operations import ApiOperation
from vaults.errors import not_found
from vaults.responses import RetiredNode


class NodeRetireView(ApiView):
    @ApiOperation(
        "mpc_key_group.delete",
        "Retire an unused node",
        "Groups",
        description="The node must not be a holder, a replacement, a wallet signer or a receiver in an open "
        "request. It can never join a group again, but can still connect to erase its old shares. A member's "
        "key needs the role admin.",
        unlimited=True,
    )
    def handle_post(self, request: ApiRequest, **ids: str) -> RetiredNode:
        node = request.organisation.nodes.filter(pk=ids["tss_node_id"]).first()
        if node is None:
            raise not_found("node")
        retire_node(actor=request.actor, node=node)
        return {"tss_node_id": node.pk, "name": node.name, "retired": True}
