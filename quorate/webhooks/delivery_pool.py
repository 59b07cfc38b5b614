"""The thread pool that delivers webhooks in this process. Each thread serves one endpoint at a time."""

from foundation.app_settings import app_settings
from foundation.runtime.keyed_pool import KeyedPool
from quorate.webhooks.delivery_worker import deliver_to_endpoint

pool = KeyedPool("webhooks", deliver_to_endpoint, lambda: app_settings.WEBHOOK_COURIERS)
