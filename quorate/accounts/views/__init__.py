"""The pages and JSON endpoints under /account/."""
