"""Tests of the benchmark table that compares MPC engines. They need none of the engines' toolchains."""

import pytest

from benchmarks.engines import EngineResult, engine, parse_service_results, summarize_runs, table
from benchmarks.sign_throughput import summary

pytestmark = pytest.mark.core


def result_line(signatures: int, seconds: float, processor_seconds: float) -> EngineResult:
    return EngineResult("frost", "3.0.0", "ed25519", signatures, seconds, processor_seconds)


def test_a_result_row_shows_the_median_rate_and_the_total_of_all_cores() -> None:
    alone = [[result_line(10, 2, 1)], [result_line(20, 2, 1)], [result_line(90, 2, 1)]]
    together = [[result_line(5, 1, 1), result_line(15, 1, 1)]]
    *_, row = table({"Rust": [summarize_runs(alone, together)]})
    assert row.startswith("| frost 3.0.0 | Ed25519 | 600 | 1200 | 50.0 | network")


def test_a_missing_tool_is_reported_as_not_measured_and_the_next_engine_is_measured() -> None:
    printed = "".join(
        f"{name}, 1 a request {rate:11} 900, p95 990\n"
        for rate in (100, 300, 200)
        for name in ("ecdsa", "bip340", "ed25519")
    )
    rows = [*table({"Go": engine(["no-such-engine"], 1, 1), "service": parse_service_results(printed)})]
    assert rows[2] == "| Go |  |  |  |  | not measured: no-such-engine is not installed |"
    assert [row.split(" | ")[1:4] for row in rows[3:]] == [
        ["ECDSA", "", "200"],
        ["BIP 340", "", "200"],
        ["Ed25519", "", "200"],
    ]


def test_the_summary_line_is_not_parsed_as_the_result_of_a_run() -> None:
    printed = summary({"ecdsa, 1 a request": [900, 1200, 1000]})
    assert printed.splitlines()[-1].split()[-4:] == ["1000", "900", "1200", "30%"]
    *_, row = table({"service": parse_service_results(printed)})
    assert row.endswith("printed no result for ECDSA |")


def test_unexpected_service_output_is_reported_as_not_measured() -> None:
    *_, row = table({"service": parse_service_results("ecdsa, 50 a request 2000 900, p95 990")})
    assert row.endswith("not measured: sign_throughput printed no result for ECDSA |")
