"""kq on a terminal of 80 columns: pasted lines, tables, and completion in real shells."""
import contextlib
import os
import pty
import select
import subprocess
import termios
import time

import pytest
from scripts import script_path

from broker import BIN

WAIT_SECONDS = 60
SHELLS = {
    "bash": (["bash", "--norc"], "source <(kq completion bash)"),
    "zsh": (["zsh", "-f"], "autoload compinit; compinit -uD; source <(kq completion zsh)"),
    "fish": (["fish", "--no-config"], "kq completion fish | source"),
}


class Terminal:
    def __init__(self, keyboard, process):
        self.keyboard = keyboard
        self.process = process
        self.screen = b""

    def type(self, text):
        os.write(self.keyboard, text.encode())

    def read_until(self, condition):
        deadline = time.monotonic() + WAIT_SECONDS
        while not condition():
            assert time.monotonic() < deadline, self.screen
            self.read()

    def read(self):
        while select.select([self.keyboard], [], [], 0.02)[0]:
            self.screen += os.read(self.keyboard, 65536)

    def finish(self):
        self.read_until(lambda: self.process.poll() is not None)
        self.read()
        return self.screen.decode()


@pytest.fixture
def env(broker, tmp_path):
    # fish otherwise fills this directory from all man pages.
    (tmp_path / ".local/share/fish/generated_completions").mkdir(parents=True)
    return {"HOME": str(tmp_path), "PATH": f"{BIN}:/usr/bin:/bin", "TERM": "dumb", "NO_COLOR": "1", "LANG": "C.UTF-8",
            "KQ_BOOTSTRAP_SERVER": broker.bootstrap}


def kq(env, *args):
    return subprocess.check_output(["kq", *args], env=env, text=True, timeout=WAIT_SECONDS)


@contextlib.contextmanager
def on_terminal(env, *command):
    keyboard, device = pty.openpty()
    termios.tcsetwinsize(device, (24, 80))
    with subprocess.Popen(["setsid", "--ctty", *command], stdin=device, stdout=device, stderr=device, env=env,
                          cwd=env["HOME"]) as process:
        try:
            yield Terminal(keyboard, process)
        finally:
            process.kill()
            os.close(keyboard)
            os.close(device)


@pytest.mark.parametrize(("is_script", "ending"), [(False, "\n"), (False, "\x7f\x04"), (True, "\n")])
def test_a_cut_line_is_refused(broker, env, topic, is_script, ending):
    kq(env, "topic", "create", topic, "-p", "1", "--wait")
    producer = [script_path("console-producer")] if is_script else ["kq", "produce"]
    shell = ["bash", "-c", '"$@"; echo "exit $?"; read -t 0 || echo "no input is left"', "bash"]
    with on_terminal(env, *shell, *producer, "--bootstrap-server", broker.bootstrap, "--topic", topic) as terminal:
        terminal.type("a" * 4000 + "\n" + "b" * 6000 + ending + "later\n")
        screen = terminal.finish()
    assert "the terminal may have cut" in screen
    assert screen.splitlines()[-2:] == ["exit 1", "no input is left"]
    assert kq(env, "consume", topic, "--from-beginning", "-e") == "a" * 4000 + "\n"


def test_a_pasted_file_with_a_cut_line_is_refused(env):
    with on_terminal(env, "kq", "diff", "-f", "-") as terminal:
        terminal.type("#" * 6000 + "\n\x04")
        assert "the terminal may have cut" in terminal.finish()


def test_tables_fit(env, topic):
    kq(env, "topic", "create", topic, "-p", "2", "--wait")
    kq(env, "group", "seek", topic, "--topic", topic, "--to", "0", "-y")
    piped = kq(env, "group", "describe", topic)
    with on_terminal(env, "kq", "group", "describe", topic) as terminal:
        screen = terminal.finish()
    assert max(map(len, screen.splitlines())) <= 80 < max(map(len, piped.splitlines()))
    assert set(piped.split()) <= set(screen.split())


@pytest.mark.parametrize("shell", SHELLS)
def test_completion(broker, env, tmp_path, shell):
    topic = f"{shell}-orders"
    group = f"{shell}:it's \"$(echo a)\" `echo b`; *é!x\\"
    kq(env, "topic", "create", topic, "--wait")
    kq(env, "group", "seek", group, "--topic", topic, "--to", "0", "-y")
    kq(env, "profile", "create", "staging", "-b", broker.bootstrap)
    command, setup = SHELLS[shell]
    expected = ["kq", "group", "seek", "-C", "staging", group, f"--topic={topic}", "--topic", topic, "--dry-run"]
    typed = f"kq group seek -C sta\t{shell}:i\t--topic={shell}-o\t--topic {shell}-o\t--dry-r\t"
    with on_terminal(env, *command) as terminal:
        terminal.type(f"{setup}; printf 'is %s' ready\n")
        terminal.read_until(lambda: b"is ready" in terminal.screen)
        # Ctrl-A moves to the start of the line, to print the completed words instead of running them.
        terminal.type(f"{typed} >words; exit\x01printf '%s\\n' \n")
        screen = terminal.finish()
    assert (tmp_path / "words").read_text().splitlines() == expected, screen


def test_completion_gives_up_quietly(env, tmp_path):
    os.mkfifo(tmp_path / "never-written")
    with on_terminal(env, "kq", "--complete", "kq consume --command-config ~/never-written ") as terminal:
        assert terminal.process.wait(10) == 0
        assert terminal.finish() == ""
