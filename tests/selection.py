"""The pytest plugin that leaves out the stories and the other campaigns, unless they are asked for."""

import re
from functools import cache
from pathlib import Path

import pytest

_ALWAYS_RUN = ("core", "security", "released")
# bin/test finds the tests with these markers by the text of their files.
_SEARCHED = ("core", "embedded")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--with-campaigns", action="store_true", help="also run the stories and other campaigns")


def pytest_itemcollected(item: pytest.Item) -> None:
    if _is_long(item) and (markers := [name for name in _ALWAYS_RUN if item.get_closest_marker(name)]):
        raise pytest.UsageError(f"{item.nodeid} is marked {markers[0]}, so it cannot belong to a campaign.")
    for name in _SEARCHED:
        if item.get_closest_marker(name) and f"pytest.mark.{name}" not in _read(item.path):
            raise pytest.UsageError(f"{item.nodeid} must get the marker {name} in its own file.")


@cache
def _read(file: Path) -> str:
    return file.read_text("utf-8")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Keep a long test if it is named. The name of a file also selects its stories.

    A folder's stories, and a file's campaigns, which may take hours, run only if there is no other test.
    """
    if config.option.markexpr or config.option.with_campaigns:
        return
    names = set(re.findall(r"\w+", " ".join((config.option.keyword, *config.args))))
    left_out = {item for item in filter(_is_long, items) if item.originalname not in names}
    for argument in config.args if config.args_source is config.ArgsSource.ARGS else ():
        path = (config.invocation_params.dir / argument.partition("::")[0]).resolve()
        chosen = {item for item in items if item.path.is_relative_to(path)}
        shorter = {item for item in chosen if not item.get_closest_marker("campaign")}
        if path.is_file():
            left_out -= shorter or chosen
        elif all(map(_is_long, chosen)):
            left_out -= shorter
    config.hook.pytest_deselected(items=list(left_out))
    items[:] = [item for item in items if item not in left_out]


def _is_long(item: pytest.Item) -> bool:
    return any(map(item.get_closest_marker, ("story", "campaign")))
