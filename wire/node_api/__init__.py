"""The authentication, limits and reports of the API that nodes call on the coordinator."""
