"""The API under /v2 for webhook endpoints, events and delivery attempts."""
