"""Allow packed columns. The reverse migration unpacks them, and restores the rows of archived requests.

Each batch is a transaction of its own, so an interrupted reversal can be run again.
"""

import json
from datetime import timedelta
from functools import lru_cache
from typing import Any

from django.db import migrations, transaction

from tss.models import packing
from tss.models.shared_texts import SharedJSONField, SharedTextField

BATCH_SIZE = 200
TEXT_COLUMNS = ("intent", "manifest", "source_manifest", "policy", "new_policy", "archive")
VARYING_IN_INTENT = ("description", "expires", "nonce", "not_before", "request_id", "sign")


def unpack_all(apps: Any, schema_editor: Any) -> None:
    requests, approvals = (apps.get_model("tss", name).objects for name in ("TssRequest", "Approval"))

    @lru_cache(maxsize=1024)
    def load_shared(key: str) -> str:
        row = apps.get_model("tss", "SharedText").objects.filter(key=key).first()
        if row is None or packing.compute_key(row.text) != key:
            raise RuntimeError(
                f"The row {key} of tss_sharedtext is missing or was changed. Restore that row from a backup, "
                "then run this command again."
            )
        return str(row.text)

    def unpack(stored: str) -> str:
        key = packing.find_key(stored)
        return packing.unpack(stored, load_shared(key)) if key else stored

    position = ""
    while batch := list(requests.filter(pk__gt=position).order_by("pk")[:BATCH_SIZE]):
        with transaction.atomic():
            for request in batch:
                stored = {name: getattr(request, name) for name in TEXT_COLUMNS}
                whole = {name: unpack(text) for name, text in stored.items()}
                if request.archive:
                    restore_rows(apps, request, json.loads(whole["archive"]))
                if whole != stored:
                    requests.filter(pk=request.pk).update(**whole | {"archive": ""})
            packed = [each for each in approvals.filter(request__in=batch) if isinstance(each.signed, str)]
            for approval in packed:
                approval.signed = json.loads(unpack(approval.signed))
            approvals.bulk_update(packed, ["signed"])
        position = batch[-1].pk
    apps.get_model("tss", "CompactionProgress").objects.all().delete()


def restore_rows(apps: Any, request: Any, archive: dict[str, Any]) -> None:
    event, participant = (apps.get_model("tss", name) for name in ("RequestEvent", "Participant"))
    event.objects.bulk_create(
        event(request=request, time=request.created_at + timedelta(microseconds=each.pop("after")), **each)
        for each in archive["events"]
    )
    sessions = dict(request.ceremonies.values_list("attempt", "pk"))
    participant.objects.bulk_create(
        participant(
            ceremony_id=sessions[each["attempt"]],
            node_id=each["node"],
            index=each["index"],
            name=each["name"],
        )
        for each in archive["participants"]
    )


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("tss", "0025_shared_texts")]

    operations = [
        # This step comes first, so that its models have plain fields, which read what the columns hold.
        migrations.RunPython(migrations.RunPython.noop, unpack_all),
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.AlterField("tssrequest", "intent", SharedTextField(varying=VARYING_IN_INTENT)),
                migrations.AlterField("tssrequest", "manifest", SharedTextField()),
                migrations.AlterField("tssrequest", "source_manifest", SharedTextField(blank=True)),
                migrations.AlterField("tssrequest", "policy", SharedTextField()),
                migrations.AlterField("tssrequest", "new_policy", SharedTextField(blank=True)),
                migrations.AlterField("approval", "signed", SharedJSONField()),
            ]
        ),
    ]
