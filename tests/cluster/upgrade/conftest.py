"""Gives each pytest-xdist worker a network namespace, so that all workers can use the fixtures' addresses at once."""

import os
import shlex
import subprocess
import sys

import pytest


def isolated(program: str) -> list[str]:
    """The command that runs `program` in a new network namespace, which has only a loopback interface."""
    user_flags = [] if os.geteuid() == 0 else ["--map-root-user"]
    script = 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up && exec "$@"'
    return ["unshare", "--net", *user_flags, "sh", "-c", script, "sh", program]


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes(specs):
    status, output = subprocess.getstatusoutput(shlex.join(isolated("true")))
    if status != 0:
        raise pytest.UsageError(
            f"cannot create a network namespace for each worker: {output} "
            "(hint: that needs unshare, ip, and root or user namespaces; a run without -n needs none of them)"
        )

    for spec in specs:
        spec.python = shlex.join(isolated(sys.executable))
