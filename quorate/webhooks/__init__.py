"""Webhooks: the signed delivery of `foundation.events` to each organisation's endpoints, with retries."""
