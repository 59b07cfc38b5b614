"""The routes of the REST API that serve Bitcoin if a request names a `network`, and otherwise EVM chains."""
