"""The thread pool that delivers webhooks in this process. Each thread serves one endpoint at a time."""

from django.conf import settings

from foundation.runtime.keyed_pool import KeyedPool
from quorate.webhooks.delivery_worker import deliver_to_endpoint

pool = KeyedPool("webhooks", deliver_to_endpoint, lambda: settings.QUORATE["WEBHOOK_COURIERS"])
