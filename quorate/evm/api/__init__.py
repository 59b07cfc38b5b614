"""The routes of the REST API that only EVM chains have, and their adapter for the shared routes."""
