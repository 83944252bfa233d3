"""The rows of `kq bench compare` that run Kafka's performance tools against three brokers."""
import json
import subprocess

import pytest
from conftest import KIND, SOAK

from broker import BIN

# The command starts its own brokers, so one pass of the suite is enough.
if KIND == "kqd":
    @pytest.mark.parametrize("name", ["tools", "tools-cores-8", "tools-tls"] if SOAK else ["tools-tls"])
    def test_a_tools_row_reports_producing_and_consuming(name, tmp_path):
        command = [BIN / "kq", "bench", "compare", "--brokers", "3", "--only", "kqd", "--row", name, "-o", "json"]
        short = ["--rounds", "1", "--seconds", "0.1", "--warm-seconds", "0", "--warm-bytes", "0"]
        output = subprocess.check_output([*command, *short, "--data-dir", tmp_path], timeout=180)
        [row] = json.loads(output)["data"]["rows"]
        values = {measure["measure"]: measure["kqd"] for measure in row["measures"]}
        for measure in ("mb_per_sec", "cpu_s_per_gb", "consume_cpu_s_per_gb", "memory_peak_total_mib"):
            assert values[measure] > 0, values
        assert values["failed_records"] == 0
        assert not list(tmp_path.iterdir())
