"""The coordinator's middleware: ASGI middleware around Django, and Django middleware."""
