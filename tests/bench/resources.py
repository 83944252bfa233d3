"""resources.py BIN_DIR [TOPICS…]: times `kq apply`, `export` and `diff` against a new kqd for each number of topics.

There are two ACLs for each topic, and a user for each ten. The default is 500 and 5,000 topics.
"""

import contextlib
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.append(str(pathlib.Path(__file__).parents[1] / "clients"))
from server import Server

DIFF_RUNS = 9
SETTINGS = {"listeners": "PLAINTEXT://127.0.0.1:0", "http.listener": "", "super.users": "User:ANONYMOUS",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}


def resources(count):
    text = [f"[topics.t{n}]\npartitions = 1\nconfig.retention.ms = '{n + 1}h'\n" for n in range(count)]
    for first in range(0, count, 10):
        acls = ",\n".join(f"{{ topic = 't{n}', role = 'consumer' }}" for n in range(first, min(first + 10, count)))
        text.append(f"[users.u{first}]\nacls = [{acls}]\n")
    return "".join(text)


def measure(programs, directory, count):
    """The seconds of an apply, of an export, and of the median diff."""
    file = directory / "resources.toml"
    file.write_text(resources(count))
    with contextlib.closing(Server(programs, directory, SETTINGS | {"log.dirs": directory / "data"})) as broker:
        address = re.search(r"://([\d.:]+)", broker.start("--quiet").ready_line())[1]

        def seconds(*args):
            start = time.monotonic()
            subprocess.run([programs / "kq", *args, "-b", address], stdout=subprocess.DEVNULL, check=True,
                           env={"KQ_CONFIG_HOME": str(directory)})
            return time.monotonic() - start

        applied = seconds("apply", "-y", "-f", file)
        # The broker opens the new logs in the background, in the order of their names.
        seconds("topic", "offsets", max(f"t{n}" for n in range(count)), "--timeout", "10m")
        diff = statistics.median(seconds("diff", "-q", "-f", file) for _ in range(DIFF_RUNS))
        return applied, seconds("export", "-q"), diff


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    first = None
    for count in map(int, sys.argv[2:] or (500, 5000)):
        with tempfile.TemporaryDirectory() as directory:
            applied, export, diff = measure(pathlib.Path(sys.argv[1]), pathlib.Path(directory), count)
        first = first or diff
        print(f"{count} topics: apply {applied:.2f} s, export {export:.3f} s, diff {diff:.3f} s ({diff / first:.1f} x)")


if __name__ == "__main__":
    main()
