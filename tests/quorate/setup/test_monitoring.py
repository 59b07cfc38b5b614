"""The Prometheus and Grafana files agree with each other and with the coordinator's metrics."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from django.test import Client

from foundation.audit import services as audit
from product import ROOT
from tests.config.conftest import uncached_readiness
from tests.services import programs

__all__ = ["uncached_readiness"]

FILES = ROOT / "quorate" / "setup" / "monitoring"
ALERTS, DASHBOARD = FILES / "alerts.yml", FILES / "dashboard.json"


def promtool(*arguments: str) -> str:
    done = subprocess.run(
        programs.promtool().command("promtool", *arguments), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_alert_rules_pass_their_promtool_tests(tmp_path: Path) -> None:
    shutil.copy(ALERTS, tmp_path)
    shutil.copy(Path(__file__).parent / "alerts.test.yml", tmp_path)
    assert "SUCCESS: 49 rules found" in promtool("check", "rules", str(tmp_path / "alerts.yml"))
    promtool("test", "rules", str(tmp_path / "alerts.test.yml"))


def test_every_dashboard_query_is_valid_promql(tmp_path: Path) -> None:
    panels = json.loads(DASHBOARD.read_text())["panels"]
    asked = [target["expr"] for panel in panels for target in panel["targets"]]
    rules = [{"record": f"panel:{number}", "expr": each} for number, each in enumerate(asked)]
    # JSON is YAML.
    (tmp_path / "panels.yml").write_text(json.dumps({"groups": [{"name": "panels", "rules": rules}]}))
    assert f"SUCCESS: {len(asked)} rules found" in promtool("check", "rules", str(tmp_path / "panels.yml"))


@pytest.mark.django_db
def test_every_metric_used_by_the_alerts_and_the_dashboard_is_exported() -> None:
    # The time of the newest checkpoint is given once there is one.
    audit.record(actor="system:test", act="thing.made", subject="thing:1", detail={})
    audit.checkpoint()
    given = set(re.findall(r"^# TYPE (quorate_\w+)", Client().get("/metrics").content.decode(), re.M))
    for file in (ALERTS, DASHBOARD):
        named = {
            re.sub(r"_(sum|count|bucket)$", "", each) for each in re.findall(r"quorate_\w+", file.read_text())
        }
        assert named <= given, file
