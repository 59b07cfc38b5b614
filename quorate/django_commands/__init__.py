"""Replacements for Django's commands. Only an app that precedes Django's own apps can override them."""
