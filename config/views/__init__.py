"""Views that belong to no single app: OpenAPI, health checks, metrics, the event stream and error pages."""
