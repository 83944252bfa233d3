"""check.py COMMIT CARGO-SEMVER-CHECKS ARTIFACTS: checks that code written against a release's crates still compiles.

On its own, the tool would compile all dependencies twice more for each crate. It gets finished descriptions instead,
which rustdoc makes with the libraries of the tests' build. ARTIFACTS is a file with cargo's messages about that build.

The tool takes minutes to compile and to run, so accepted.txt keeps a digest of the public API that it last accepted.
With --unchanged in place of the tool, this succeeds if the API and the release are still those.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from digest import RUSTDOC_FLAGS, PublicApi

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("kq", "kq-registry", "kqd")
ACCEPTED = ROOT / "tests/semver/accepted.txt"


def libraries(artifacts):
    """The library of each package. One that build scripts use too may exist twice, and the fuller one counts."""
    messages = [json.loads(line) for line in artifacts.read_text().splitlines() if line.startswith("{")]
    return {message["package_id"]: file
            for message in sorted(messages, key=lambda message: len(message.get("features", ())))
            for file in message.get("filenames", ())
            if file.endswith(".so" if "proc-macro" in message["target"]["kind"] else ".rlib")}


def inline_connect(root, tree):
    """Copies kqd to `tree` with kq-connect as a private module, because the tool follows no re-export to another crate.

    kqd's own `pub use` lines still decide which of the items are public.
    """
    for source, copy, pattern in (("daemon/src", "daemon/src", r"\bkq_connect::"),
                                  ("daemon/connect/src", "daemon/src/kq_connect", r"\bcrate::")):
        for file in shutil.copytree(root / source, tree / copy).rglob("*.rs"):
            file.write_text(re.sub(pattern, "crate::kq_connect::", file.read_text("utf-8")), "utf-8")
    with (tree / "daemon/src/lib.rs").open("a") as library:
        library.write('#[path = "kq_connect/lib.rs"]\nmod kq_connect;\n')
    return tree


def describe(package, deps, built, tree, out):
    """Describes a package as it is in `tree`, and returns the file."""
    target = next(target for target in package["targets"] if "lib" in target["kind"])
    externs = {dep["name"]: built[dep["pkg"]] for dep in deps if dep["pkg"] in built and dep["pkg"] != package["id"]}
    subprocess.run(
        ["rustdoc", Path(target["src_path"]).relative_to(ROOT), f"--crate-name={target['name']}", "--crate-type=lib",
         f"--edition={target['edition']}", "-Zunstable-options", "--output-format=json", *RUSTDOC_FLAGS,
         "--cap-lints=allow", "-o", out, f"-Ldependency={os.environ['KQ_BIN']}/deps",
         *(f"--extern={name}={file}" for name, file in externs.items())],
        cwd=tree, check=True,
        env=os.environ | {"RUSTC_BOOTSTRAP": "1", "KQD_OPT_LEVEL": "3", "CARGO_PKG_VERSION": package["version"]})
    return out / f"{target['name']}.json"


def main(commit, checker, artifacts):
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        sys.exit(f"commit {commit} is not in this clone (hint: git fetch --unshallow)")
    metadata = json.loads(subprocess.check_output(
        ["cargo", "metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"], cwd=ROOT))
    nodes, built = {node["id"]: node for node in metadata["resolve"]["nodes"]}, libraries(Path(artifacts))
    packages = {package["name"]: package for package in metadata["packages"]}
    with tempfile.TemporaryDirectory() as released, ThreadPoolExecutor(os.cpu_count()) as pool:
        subprocess.run(["tar", "-xC", released], input=archive.stdout, check=True)

        def describe_all(tree, label):
            jobs = {}
            for name in PACKAGES:
                deps = nodes[packages[name]["id"]]["deps"]
                source = tree
                if name == "kqd":
                    connect = packages["kq-connect"]["id"]
                    deps = [dep for dep in deps if dep["pkg"] != connect] + nodes[connect]["deps"]
                    source = inline_connect(tree, Path(released, f"inlined-{label}"))
                jobs[name] = pool.submit(describe, packages[name], deps, built, source, Path(released, label))
            return jobs

        new = describe_all(ROOT, "new")
        digests = f"release {commit}\n"
        for name, job in new.items():
            digests += f"{name} {PublicApi(json.loads(job.result().read_bytes())).digest()}\n"
        if checker == "--unchanged":
            if ACCEPTED.read_text() != digests:
                sys.exit(f"the public API is not the one in {ACCEPTED.relative_to(ROOT)}, so it is checked again")
            print(f"the public API is the one that cargo-semver-checks has accepted against {commit}")
            return

        old = describe_all(Path(released), "old")
        status = 0
        for name in PACKAGES:
            print(f"-- {name}", flush=True)
            # By their versions alone, 0.8.0 would be allowed to break 0.7.0.
            status |= subprocess.call([checker, "semver-checks", "--release-type=minor", "--baseline-rustdoc",
                                       old[name].result(), "--current-rustdoc", new[name].result()])
    if status != 0:
        sys.exit(1)
    if ACCEPTED.read_text() != digests:
        ACCEPTED.write_text(digests)
        print(f"wrote {ACCEPTED.relative_to(ROOT)} (hint: commit it, so that the gate need not compile the tool)")


if __name__ == "__main__":
    main(*sys.argv[1:])
