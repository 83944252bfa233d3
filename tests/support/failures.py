"""failures.py LOG: prints the tests that failed in a run of the gate, and the first lines of each failure."""

import re
import sys
from pathlib import Path

LINES_MAX = 8
WIDTH_MAX = 240
FAILED_STAGE = re.compile(r"== (.+): FAILED after")
# How cargo, ruff and shellcheck begin an error.
FIRST_ERROR = re.compile(r"error|[A-Z]+\d+ |In \S+ line \d+:")
RUST_TEST = re.compile(r"(?:test )?(.+?) (?:\.\.\.|---) FAILED")
PYTHON_TEST = re.compile(r"(?:FAILED|ERROR) (\S+\.py(?:::.+?)?)(?: - .*)?$")


def rust_failure(name: str, lines: list[str], at: int) -> list[str]:
    """libtest prints a test's output after all results. Other harnesses print the panic before the result."""
    heading = f"---- {name} stdout ----"
    if heading in lines[at:]:
        output = lines[lines.index(heading, at) + 1 :]
        end = next((i for i, line in enumerate(output) if line.startswith(("---- ", "failures:"))), len(output))
        return output[next((i for i in range(end) if "panicked at" in output[i]), 0) : end]
    start = next((i for i in reversed(range(at)) if "panicked at" in lines[i]), max(at - LINES_MAX, 0))
    return lines[start:at]


def python_failure(name: str, lines: list[str], at: int) -> list[str]:
    """pytest marks the lines of an error with an E, below a heading that has the test's name."""
    heading = re.compile(rf"_+ .*{re.escape(name.rpartition('::')[2])} _+$")
    start = next((i for i in range(at) if heading.match(lines[i])), at)
    errors: list[str] = []
    for line in lines[start + 1 : at]:
        if line.startswith("E "):
            errors.append(line[1:].strip())
        elif errors:
            break
    return errors or [lines[at]]


def failures(stage: str, lines: list[str]) -> dict[str, list[str]]:
    """A stage that names no test, such as a build, is described by its first error or by its last lines."""
    found: dict[str, list[str]] = {}
    for at, line in enumerate(lines):
        if match := RUST_TEST.match(line):
            found[f"{stage}: {match[1]}"] = rust_failure(match[1], lines, at)
        elif match := PYTHON_TEST.match(line):
            found[f"{stage}: {match[1]}"] = python_failure(match[1], lines, at)
    start = next((i for i, line in enumerate(lines) if FIRST_ERROR.match(line)), -LINES_MAX)
    return found or {stage: lines[start:]}


def summarize(log: str) -> str:
    lines = [line for line in log.splitlines() if line.strip()]
    found: dict[str, list[str]] = {}
    for end, line in enumerate(lines):
        if match := FAILED_STAGE.match(line):
            found |= failures(match[1], lines[lines.index(f"== {match[1]}") + 1 : end])
    summary = ["", "These have failed:"]
    for name, output in (found or {"the run, outside any stage": lines[-LINES_MAX:]}).items():
        summary.append(f"- {name}")
        summary.extend(f"    {line[:WIDTH_MAX]}" for line in output[:LINES_MAX])
    return "\n".join(summary)


if __name__ == "__main__":
    print(summarize(Path(sys.argv[1]).read_text(errors="replace")))
