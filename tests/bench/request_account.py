"""Where a server's processor time goes, in microseconds for each Produce request.

Usage: python request_account.py KQ PID ADDRESS TOPIC, for a running kqd or bare server that has the topic. It runs the
loads of the `tiny` and `16k-16` rows for a second each under `perf record`, which needs root.
"""

import collections
import json
import re
import subprocess
import sys
import tempfile

SAMPLE_US = 100
LOADS = {
    "100 B": "--record-size 100 --records-per-batch 1 --connections 64 --in-flight 2",
    "16 KB": "--record-size 1024 --records-per-batch 16 --connections 16 --in-flight 5",
}
# A sample belongs to the first part with a pattern that matches a function on its stack.
KERNEL_PARTS = {
    "Kernel: write the file": r"vfs_write|vfs_iter_write|do_iter_readv_writev",
    "Kernel: read sockets": r"tcp_recvmsg|ksys_read|sys_recvfrom",
    "Kernel: write sockets": r"tcp_sendmsg|sys_sendto|sys_sendmsg",
    "Kernel: epoll": r"epoll",
}
USER_PARTS = {
    "Checksums and record validation": r"crc|kq_base::record",
    "Allocation and copies": r"^_?mi_|malloc|free$|memmove|memcpy|memset|__rust_|raw_vec",
    "Clocks": r"vdso|clock_gettime",
    "Log and indexes": r"kq_log::|kq_storage::|kqd::disk",
    "Connections and event loop": r"kqd::",
    "Protocol and replica state": r"kq(_\w+)?::",
}


def part_of(stack: list[str]) -> str:
    """`stack` has a function and its file on each line, innermost first."""
    if stack and "kernel.kallsyms" in stack[0]:
        matches = (part for part, pattern in KERNEL_PARTS.items() if any(re.search(pattern, line) for line in stack))
        return next(matches, "Kernel: other")
    function = stack[0].split(maxsplit=1)[1].rpartition(" (")[0] if stack else ""
    return next((part for part, pattern in USER_PARTS.items() if re.search(pattern, function)), "Other")


def account(kq: str, pid: str, target: list[str], load: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        record = ["perf", "record", "-q", "-g", "-e", "cpu-clock", "-c", str(SAMPLE_US * 1000), "-p", pid]
        produce = [kq, "bench", "produce", *target, *load.split(), "--duration", "1s", "-q", "-o", "json"]
        output = subprocess.check_output([*record, "-o", f"{directory}/data", "--", *produce])
        stacks = subprocess.check_output(["perf", "script", "-F", "ip,sym,dso", "-i", f"{directory}/data"], text=True)
    rate = json.loads(output)["data"]["requests_per_sec"]
    samples = collections.Counter(part_of(stack.strip().splitlines()) for stack in stacks.strip().split("\n\n"))
    for part, count in [*sorted(samples.items()), ("Total", samples.total())]:
        print(f"  {part:34} {count * SAMPLE_US / rate:6.2f}")
    print(f"  {'Requests per second':34} {rate:6.0f}")


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    kq, pid, address, topic = sys.argv[1:]
    for name, load in LOADS.items():
        print(name)
        account(kq, pid, ["-b", address, "-t", topic], load)


if __name__ == "__main__":
    main()
