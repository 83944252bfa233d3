"""Each kind of test appears in the summary of a failed gate, with its own lines."""

from failures import summarize

LOG = """== cargo test
test a::b ... FAILED
test a::c ... ok
failures:
---- a::b stdout ----
noise
thread 'a::b' panicked at a.rs:1:
left is not right
failures:
== cargo test: FAILED after 9 s
== lint
linting 9 files
I001 Import block is un-sorted
== lint: FAILED after 1 s
== clippy
error: unused variable
== clippy: FAILED after 1 s
== fleet
thread 'main' panicked at lost_hosts.rs:59:
the cluster is unhealthy
test recover ... FAILED (52.6 s)
== fleet: FAILED after 60 s
== cli
== cli: passed in 1 s
== clients
____ test_x[one two] ____
>   assert 1 == 2
E   assert 1 == 2
FAILED tests/clients/test_a.py::test_x[one two] - assert 1...
== clients: FAILED after 2 s
"""

EXPECTED = """
These have failed:
- cargo test: a::b
    thread 'a::b' panicked at a.rs:1:
    left is not right
- lint
    I001 Import block is un-sorted
- clippy
    error: unused variable
- fleet: recover
    thread 'main' panicked at lost_hosts.rs:59:
    the cluster is unhealthy
- clients: tests/clients/test_a.py::test_x[one two]
    assert 1 == 2"""

assert summarize(LOG) == EXPECTED, summarize(LOG)
assert summarize("cannot install Java").endswith("outside any stage\n    cannot install Java")
