"""The node's web page, where its operator approves requests and sets up the node (R10).

The node serves the page itself, on loopback only, as an alternative to the command line. This file imports
nothing, so that the commands that do not serve the page do not load Jinja2.
"""
