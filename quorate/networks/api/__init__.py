"""The routes of the REST API that all kinds of network share."""
