"""The Django application of backups and restores. Its tables belong to `quorate.payments` and `tss`."""

from django.apps import AppConfig


class RestoreConfig(AppConfig):
    name = "quorate.restore"

    def ready(self) -> None:
        from foundation.runtime.polling import work_found
        from quorate.restore import access, cancellations, restarts, state
        from quorate.webhooks.delivery_worker import delivery_starting
        from tss.signals import lost_commit_proved, sign_request_starting, starts_read
        from vaults.revocations import kinds

        sign_request_starting.connect(state.must_wait)
        starts_read.connect(restarts.read_waiting)
        lost_commit_proved.connect(state.notice_lost_commit)
        work_found.connect(state.notice_evidence_on_any_queue)
        delivery_starting.connect(lambda **_: access.find_obstacle(), weak=False)
        kinds.APPLY["tss_request"] = cancellations.cancel_again
        kinds.LIST["open_requests"] = lambda: cancellations.select_cancellable().values(
            "id", "type", "vault__name"
        )
