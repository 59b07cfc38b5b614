"""The outbox of events, with the tables of webhooks. `quorate.webhooks` delivers the events."""
