"""Shared code of the checkout's commands. It uses only the standard library, as nothing is installed yet."""
