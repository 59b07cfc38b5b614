"""Every `on_commit` hook of the coordinator is robust."""

import ast

from product import ROOT

PACKAGES = ("config", "foundation", "quickstart", "quorate", "tss", "vaults")


def test_every_on_commit_hook_is_a_lambda_marked_robust():
    """A hook that is not robust, or whose failure Django cannot log, turns a stored change into a 500."""
    hooks = [
        (f"{path.relative_to(ROOT)}:{node.lineno}", node)
        for package in PACKAGES
        for path in (ROOT / package).rglob("*.py")
        if "on_commit" in (text := path.read_text())
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == "on_commit"
    ]
    assert hooks
    for where, call in hooks:
        keywords = {keyword.arg: ast.unparse(keyword.value) for keyword in call.keywords}
        assert keywords.get("robust") == "True", where
        assert isinstance(call.args[0], ast.Lambda), f"{where}: a partial has no name that Django could log"
