"""The search for requests: the terms of a request, the index that stores them, and the user's query."""
