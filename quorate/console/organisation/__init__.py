"""The pages of an organisation: its members, nodes, API keys and webhook endpoints."""
