from django.apps import AppConfig


class RpcConfig(AppConfig):
    name = "quorate.rpc"
    verbose_name = "JSON-RPC"

    def ready(self) -> None:
        from quorate.evm.transfers.restore.rebuild import transfer_rebuilt
        from quorate.rpc.deduplication import record_rebuilt_payment
        from quorate.rpc.models import RpcKey
        from vaults.revocations import kinds

        transfer_rebuilt.connect(record_rebuilt_payment)
        kinds.register_key("rpc_key", RpcKey.objects.all(), "vault__name")
