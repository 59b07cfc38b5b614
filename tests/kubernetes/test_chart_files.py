"""Tests of the charts' files against the product, which need no Helm."""

import json
import os

import jsonschema_rs
import pytest
import yaml
from django.conf import settings
from django.urls import URLResolver, get_resolver

from product import ROOT, VERSION
from tests.kubernetes.tools import COORDINATOR, SIGNER
from tests.packages.building import run
from tests.signers.http_server import reply, server

REQUIRED = {
    COORDINATOR: {("image", "repository"), ("host",), ("trustedProxies",)},
    SIGNER: {("image", "repository"), ("coordinatorUrl",), ("secretName",)},
}
charts = pytest.mark.parametrize("chart", REQUIRED, ids=lambda chart: chart.name)


@pytest.mark.core
@charts
def test_the_chart_has_the_version_of_the_product(chart):
    description = yaml.safe_load((chart / "Chart.yaml").read_text())
    assert description["version"] == description["appVersion"] == VERSION


@charts
def test_the_schema_accepts_all_defaults_except_those_of_required_values(chart):
    validator = jsonschema_rs.validator_for(json.loads((chart / "values.schema.json").read_text()))
    defaults = yaml.safe_load((chart / "values.yaml").read_text())
    assert {tuple(error.instance_path) for error in validator.iter_errors(defaults)} == REQUIRED[chart]


def routes(resolver, prefix="/"):
    for each in resolver.url_patterns:
        route = prefix + str(each.pattern)
        yield from routes(each, route) if isinstance(each, URLResolver) else [route]


def test_the_ingress_routes_everything_except_readiness_and_metrics():
    public = (COORDINATOR / "public-paths.txt").read_text().split()
    served = {*routes(get_resolver()), settings.STATIC_URL} - {"/"}
    hidden = {route for route in served if not any(f"{route}/".startswith(f"{path}/") for path in public)}
    assert hidden == {"/readyz", "/metrics"}


@pytest.mark.security
def test_the_signer_enrols_without_its_code_in_any_argument(tmp_path):
    (tmp_path / "enrolment-code").write_text("-one-time-code\n")
    recorder = tmp_path / "quorate"
    recorder.write_text(f'#!/bin/sh\necho "$@" >>"{tmp_path}/arguments"\nexec "{ROOT}/bin/quorate" "$@"\n')
    recorder.chmod(0o755)
    script = (SIGNER / "scripts/prepare.sh").read_text().replace("/run/secrets/quorate", str(tmp_path))
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "QUORATE_NODE_STATE": str(tmp_path / "node")}
    with server(reply({"organisation_id": "org-1", "name": "alice"})) as (url, seen):
        output = run("sh", "-c", script, "prepare.sh", url, "api", **environment)
    assert json.loads(seen[0][2])["code"] == "-one-time-code"
    arguments = (tmp_path / "arguments").read_text()
    assert "signer join" in arguments
    assert "one-time-code" not in arguments + output
