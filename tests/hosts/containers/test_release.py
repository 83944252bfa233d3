"""The release workflow, and its image script with a stand-in for Docker. The soak runs that script with Buildah."""
import os
import platform
import re
import subprocess

import pytest
import yaml
from image import IMAGE_SCRIPT, REPOSITORY, run

WORKFLOW = (REPOSITORY / ".github/workflows/ci.yml").read_text()
# Logs its arguments and the files in the build context. The subcommand in $FAILS fails.
DOCKER = """
echo "$*" >>docker.log
for argument; do case $argument in binaries=*) ls "${argument#*=}" >context.log ;; esac; done
case $1 in "$FAILS") exit 1 ;; run) echo container1 ;; logs) echo "the broker's log" ;; esac
"""


def script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


@pytest.fixture
def shell(tmp_path):
    """Runs a command where build.sh has left an archive of 1.2.3. Returns its result and Docker's subcommands."""
    name = f"kq-1.2.3-{platform.machine()}-linux"
    for program in ["kq", "kqd", "kafka-topics.sh"]:
        script(tmp_path / name / "bin" / program, f"echo {program} 1.2.3")
    (tmp_path / "dist").mkdir()
    run("tar", "-czf", f"dist/{name}.tar.gz", name, cwd=tmp_path)
    script(tmp_path / "path/docker", DOCKER)
    (tmp_path / "config").symlink_to(REPOSITORY / "config")

    def execute(command, **env):
        (tmp_path / "docker.log").write_text("")
        env = {"PATH": f"{tmp_path}/path:{os.environ['PATH']}", "CARGO_TARGET_DIR": str(tmp_path), **env}
        done = subprocess.run(["bash", "-ec", command], cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
        return done, [line.split()[0] for line in (tmp_path / "docker.log").read_text().splitlines()]
    return execute


def image_step():
    [command] = [step["run"] for step in yaml.safe_load(WORKFLOW)["jobs"]["build"]["steps"]
                 if IMAGE_SCRIPT.name in step.get("run", "")]
    return command


def test_the_workflow_names_only_its_scripts_and_the_archives():
    scripts = re.findall(r"(?:\.ci|config)/\S+", re.sub(r"(?m)^ *#.*", "", WORKFLOW))
    assert scripts == [".ci/run", "config/release/build.sh", "config/release/image.sh"]
    assert all(os.access(REPOSITORY / path, os.X_OK) for path in scripts)
    assert re.findall(r"target/\S*", WORKFLOW) == ["target/dist/*.tar.gz"]


def test_the_workflow_builds_and_tries_the_image_from_the_archive(shell, tmp_path):
    done, docker = shell(image_step(), GITHUB_REF_NAME="v1.2.3")
    assert done.returncode == 0 and docker == ["build", "run", "exec", "rm"], done.stderr
    assert (tmp_path / "context.log").read_text().split() == ["kq", "kqd"]
    [name] = re.findall(r"--tag (\S+)", (tmp_path / "docker.log").read_text())
    assert f"docker tag {name} " in WORKFLOW


def test_an_unhealthy_broker_fails_the_workflow(shell):
    done, docker = shell(image_step(), GITHUB_REF_NAME="v1.2.3", FAILS="exec")
    assert done.returncode == 1 and docker == ["build", "run", "exec", "logs", "rm"]
    assert "the broker's log" in done.stderr and "did not become healthy" in done.stderr


@pytest.mark.parametrize("arguments, code, message", [
    ("v1.2.4 kq", 1, "there is no archive"),
    ("--archive dist/*.tar.gz v1.2.4 kq", 1, "the tag v1.2.4 does not match kqd 1.2.3"),
    ("1.2.3 kq", 1, "the tag 1.2.3 does not match kqd 1.2.3"),
    ("--archive path/docker v1.2.3 kq", 1, "cannot extract kq and kqd"),
    ("v1.2.3", 2, "expected a tag and an image name"),
    ("v1.2.3 kq --base", 2, "--base needs a value"),
    ("--push v1.2.3 kq", 2, "unknown option --push"),
])
def test_wrong_arguments_build_nothing(shell, arguments, code, message):
    done, docker = shell(f"config/release/image.sh {arguments}")
    assert (done.returncode, docker) == (code, []) and message in done.stderr


GIB = 1 << 30


@pytest.mark.parametrize(("cgroup", "limits", "mib"), [
    pytest.param(None, {}, 16384, id="no-control-groups"),
    pytest.param("0::/a/b", {"a/b/memory.max": "max", "a/memory.max": "max"}, 16384, id="no-limit"),
    pytest.param("0::/a/b", {"a/b/memory.max": 32 * GIB}, 16384, id="above-the-machine"),
    pytest.param("0::/a/b", {"a/b/memory.max": 8 * GIB, "a/memory.max": 6 * GIB}, 6144, id="limit-of-a-parent"),
    pytest.param("0::/", {"memory.max": 5 * GIB}, 5120, id="container"),
    pytest.param("5:cpu:/x\n4:memory:/docker/1f\n0::/", {"memory/memory.limit_in_bytes": 7 * GIB}, 7168, id="v1-container"),
    pytest.param("4:memory:/a", {"memory/a/memory.limit_in_bytes": 2**63 - 4096}, 16384, id="v1-no-limit"),
])
def test_the_build_knows_the_lowest_limit_of_its_memory(tmp_path, cgroup, limits, mib):
    files = {f"sys/fs/cgroup/{name}": limit for name, limit in limits.items()}
    files["proc/meminfo"] = "MemTotal:       67108864 kB\nMemAvailable:   16777216 kB"
    if cgroup:
        files["proc/self/cgroup"] = cgroup
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert int(subprocess.check_output([REPOSITORY / "config/release/memory.sh", tmp_path])) == mib
