"""conda_install.py DIRECTORY PACKAGE...: installs packages from conda-forge with rattler, conda's library."""

import asyncio
import os
import sys

from rattler import VirtualPackage, install, solve


async def main(directory, *packages):
    records = await solve(["conda-forge"], packages, virtual_packages=VirtualPackage.detect())
    await install(records, target_prefix=directory, show_progress=False)


asyncio.run(main(*sys.argv[1:]))
# The library's threads may still hold Python objects while the interpreter shuts down.
os._exit(0)
