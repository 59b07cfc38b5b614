"""The intent, which describes everything that a request would do, and its parts."""
