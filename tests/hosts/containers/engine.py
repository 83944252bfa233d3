"""A stand-in for a container engine: bubblewrap, a bridge, a hosts file, volumes and published ports.

The test process moves into a network namespace of its own, so nothing here can reach another machine.
"""
import contextlib
import ctypes
import itertools
import json
import os
import pathlib
import signal
import socket
import subprocess
import threading
import time
import urllib.error
import urllib.request

from image import run

GATEWAY = "10.77.0.1"
TIMEOUT_S = 60
CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWNET = 0x20000, 0x10000000, 0x40000000
# Where the image's user can write, unless the root is read-only.
WRITABLE = ["/etc/kafka", "/etc/confluent", "/var/lib/kq", "/tmp"]
READY = "Kafka Server started"


def unshare(flags):
    if ctypes.CDLL(None, use_errno=True).unshare(flags):
        raise OSError(ctypes.get_errno(), "cannot create namespaces (hint: run as root, or allow user namespaces)")


def enter_user_namespace():
    """Gives a user other than root the right to call `isolate`. The process must not have started a thread."""
    uid, gid = os.getuid(), os.getgid()
    if uid:
        unshare(CLONE_NEWUSER)
        for name, text in [("setgroups", "deny"), ("uid_map", f"0 {uid} 1"), ("gid_map", f"0 {gid} 1")]:
            pathlib.Path("/proc/self", name).write_text(text)


def isolate(directory):
    """Moves this thread into new namespaces, with a bridge, its own /etc/hosts, and a tmpfs at `directory`."""
    unshare(CLONE_NEWNS | CLONE_NEWNET)
    run("mount", "--make-rprivate", "/")
    run("mount", "-t", "tmpfs", "tmpfs", directory)
    (directory / "hosts").touch()
    run("mount", "--bind", directory / "hosts", "/etc/hosts")
    run("ip", "-batch", "-", input="link set lo up\nlink add bridge0 address 02:00:00:00:00:01 type bridge\n"
                                   f"address add {GATEWAY}/16 dev bridge0\nlink set bridge0 up\n")


def eventually(goal, attempt):
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := attempt()):
        assert time.monotonic() < deadline, f"timed out before {goal}"
        time.sleep(0.02)
    return result


def http(url, headers=None, data=None):
    """The status and the body, or status 0 without a response."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(urllib.request.Request(url, data, headers or {}), timeout=10) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""


class Engine:
    """The containers, volumes and names of one test."""

    numbers = itertools.count(2)

    def __init__(self, image, directory):
        self.image, self.directory, self.containers, self.names = image, directory, [], {}
        self.name(GATEWAY, "dockerhost")

    def name(self, address, *names):
        """Makes the names resolve to the address, for the test and for all containers."""
        self.names.update(dict.fromkeys(names, address))
        lines = ["127.0.0.1 localhost", *(f"{address} {name}" for name, address in self.names.items())]
        with open("/etc/hosts", "r+") as hosts:
            hosts.write("\n".join(lines) + "\n")
            hosts.truncate()

    def volume(self, path=None, files=None):
        """A new directory. Like a named volume, it starts as a copy of `path` in the image."""
        directory = self.directory / f"volume-{next(self.numbers)}"
        if path:
            run("cp", "-a", self.image.root / path[1:], directory)
        else:
            directory.mkdir()
            directory.chmod(0o777)
        for name, content in (files or {}).items():
            (directory / name).parent.mkdir(exist_ok=True)
            (directory / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return directory

    def start(self, env=None, **options):
        self.containers.append(Container(self, env or {}, **options))
        return self.containers[-1]

    def close(self):
        for container in self.containers:
            container.stop(signal.SIGKILL)
            print(f"---- {container.hostname} at {container.address}", container.log()[-6000:], sep="\n")


class Container:
    """A command as PID 1 and as the image's user. The root is read-only unless `writable` is set."""

    def __init__(self, engine, env, command=None, hostname="node1", volumes=None, ports=None, writable=False):
        image, number = engine.image, next(engine.numbers)
        self.hostname, self.address = hostname, f"10.77.{number // 200}.{number % 200 + 2}"
        self.env = {"PATH": image.instruction("ENV").removeprefix("PATH="), "HOME": image.instruction("WORKDIR"),
                    "HOSTNAME": hostname, **env}
        own = [image.instruction("VOLUME"), *(WRITABLE if writable else [])]
        self.volumes = {**{path: engine.volume(path) for path in own}, **(volumes or {})}
        self.output = engine.directory / f"container-{number}.log"
        engine.name(self.address, hostname)
        user, group = image.instruction("USER").split(":")
        # The real image has files of several owners, so it runs with real user IDs.
        become_user = ["setpriv", "--reuid", user, "--regid", group, "--clear-groups"] if image.archive else []
        self.sandbox = ["bwrap", "--bind", image.root, "/", "--dev", "/dev", "--proc", "/proc", "--unshare-pid"]
        self.sandbox += ["--cap-add", "ALL"] if image.archive else ["--unshare-user", "--uid", user, "--gid", group]
        for path, source in sorted(self.volumes.items()):
            # Without --dir, new parents of the mount point are closed to other users.
            self.sandbox += ["--dir", path, "--bind", source, path]
        for path, source in {**image.files, "/etc/hosts": "/etc/hosts"}.items():
            self.sandbox += ["--ro-bind", source, path]
        self.sandbox += ["--remount-ro", "/", "--chdir", image.instruction("WORKDIR"), "--unshare-uts", "--hostname",
                         hostname, "--die-with-parent", "--as-pid-1"]
        self.become_user = become_user
        (info, info_write), (block_read, block) = os.pipe(), os.pipe()
        with self.output.open("w") as output:
            self.process = subprocess.Popen(
                [*self.sandbox, "--unshare-net", "--info-fd", str(info_write), "--block-fd", str(block_read),
                 *become_user, *(command or image.command)],
                env=self.env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, pass_fds=[info_write, block_read])
        os.close(info_write)
        os.close(block_read)
        with os.fdopen(info) as file:
            self.pid = json.loads(file.read() or f"bubblewrap failed: {self.log()}")["child-pid"]
        run("ip", "-batch", "-", input=f"link add veth{number} type veth peer name eth0 netns {self.pid}\n"
                                       f"link set veth{number} master bridge0 up\n")
        run("nsenter", f"--net=/proc/{self.pid}/ns/net", "ip", "-batch", "-",
            input=f"address add {self.address}/16 dev eth0\nlink set eth0 up\n")
        self.published = [publish(outer, (self.address, inner)) for outer, inner in (ports or {}).items()]
        os.close(block)

    def log(self):
        return self.output.read_text(errors="replace")

    def wait_for(self, text=READY):
        def has_text():
            has_exited = self.process.poll() is not None
            found = text in self.log()
            assert found or not has_exited, f"exited before it logged {text!r}"
            return found
        eventually(f"{self.hostname} logs {text!r}", has_text)
        return self

    def execute(self, *command, code=0):
        """Runs a command with the container's network, files and variables, and returns its output."""
        done = subprocess.run(["nsenter", f"--net=/proc/{self.pid}/ns/net", *self.sandbox, *self.become_user, *command],
                              env=self.env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=TIMEOUT_S, check=False)
        assert code is None or done.returncode == code, f"{command}: {done.returncode}: {done.stdout}"
        return done.stdout

    def stop(self, stop_signal=signal.SIGTERM):
        """Signals PID 1, and returns its exit code."""
        if self.process.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, stop_signal)
        code = self.process.wait(TIMEOUT_S)
        while self.published:
            with self.published.pop() as listener:
                listener.shutdown(socket.SHUT_RDWR)
        return code


def publish(port, target):
    """Forwards a port of the test's host, until the returned socket is shut down."""
    listener = socket.create_server(("", port))

    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def serve(client):
        with client, contextlib.suppress(OSError), socket.create_connection(target) as server:
            threading.Thread(target=copy, args=(server, client), daemon=True).start()
            copy(client, server)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return listener
