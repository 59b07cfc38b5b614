"""Webhooks: an outbox of events, and their signed delivery to each organisation's endpoints, with retries."""
