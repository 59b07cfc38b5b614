"""The part of the demo in which its user is a key holder, and works in the browser."""
