"""Drives `kq ui`, over plain HTTP or in headless Chromium.

With KQ_UI_SCREENSHOTS=DIR, every page that the tests capture is saved there: light and dark, wide and narrow.
"""
import base64
import contextlib
import html
import json
import os
import pathlib
import re
import socket
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request

from confluent_kafka import Producer

from broker import BIN, free_port

SCREENSHOTS = os.environ.get("KQ_UI_SCREENSHOTS")
# Closes the elements and attributes that hold names, adds an element, and has every character that is special in a URL.
MARKUP = """'"></title></pre><b id=injected>&amp;</b> /../?a=%2F+é#"""
# Chromium otherwise starts renderers for its own interface, and sets up a new frame for each navigation.
UNUSED_FEATURES = ("BackForwardCache", "RenderDocument", "ProactivelySwapBrowsingInstance", "PaintHolding",
                   "SpareRendererForSitePerProcess", "WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "InitialWebUI",
                   "PreloadTopChromeWebUI", "AutofillServerCommunication", "OptimizationHints", "Translate")
CHEAPER_BROWSER = [f"--disable-features={','.join(UNUSED_FEATURES)}", "--disable-site-isolation-trials",
                   "--disable-extensions", "--disable-component-update", "--force-prefers-reduced-motion",
                   # No toolbar to redraw.
                   "--kiosk"]
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def until(condition):
    deadline = time.monotonic() + 60
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition did not hold within 60 s"
        time.sleep(0.1)
    return result


def fetch(url, data=None, headers=None, method=None):
    """Returns the status and the body."""
    try:
        response = HTTP.open(urllib.request.Request(url, data, headers or {}, method=method), timeout=120)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()


@contextlib.contextmanager
def running(command, pattern, env=None):
    """Runs a server. Yields its process, and the first group of `pattern` in its output."""
    with subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, text=True, env=env) as process:
        try:
            found = next(filter(None, (re.search(pattern, line) for line in process.stdout)), None)
            assert found, f"{command} exited before it was ready"
            yield process, found[1]
        finally:
            process.terminate()


def consecutive_ports(count):
    while True:
        first = free_port()
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
            return first


class Page:
    """A page as the server sends it. `url` must respond with status 200, and no name may have become markup."""

    def __init__(self, url, data=None, headers=None):
        status, self.html = fetch(url, data, headers)
        assert status == 200, f"{url}: {status} {self.text}"
        assert "<b id=injected>" not in self.html

    @classmethod
    def get(cls, root, page, **query):
        return cls(f"{root}{page}?{urllib.parse.urlencode(query)}")

    @classmethod
    def post(cls, root, action, **fields):
        """Returns the page that follows the change."""
        origin = "http://" + urllib.parse.urlsplit(root).netloc
        return cls(root + action, urllib.parse.urlencode(fields).encode(), {"Origin": origin})

    @staticmethod
    def plain(markup):
        return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", markup)).split())

    @property
    def text(self):
        return self.plain(self.html)

    @property
    def rows(self):
        """The text of the cells in the bodies of all tables."""
        rows = re.findall(r"<tr>\s*(<td.*?)</tr>", self.html, re.DOTALL)
        return [[self.plain(cell) for cell in re.findall(r"<td.*?</td>", row, re.DOTALL)] for row in rows]

    def attributes(self, name):
        return [html.unescape(value) for value in re.findall(rf' {name}="([^"]*)"', self.html)]


class Playground:
    def __init__(self, process, address, env):
        self.process, self.address, self.env = process, address, env

    def kq(self, *args):
        return subprocess.check_output([BIN / "kq", *args, "-b", self.address], env=self.env, text=True)

    def console(self, *flags):
        command = [BIN / "kq", "ui", "-b", self.address, "--port", free_port(), *flags]
        return running(command, r"(http://\S+)", self.env)

    def produce(self, topic, records, settings=None):
        """Each record holds the arguments of Producer.produce. With a transactional.id, the transaction stays open."""
        producer = Producer({"bootstrap.servers": self.address, "enable.idempotence": True,
                             "queue.buffering.max.messages": 0, **(settings or {})})
        if "transactional.id" in (settings or {}):
            producer.init_transactions(60)
            producer.begin_transaction()
        for record in records:
            producer.produce(topic, **record)
        assert producer.flush(60) == 0
        return producer


class Browser:
    """A WebDriver session. Every navigation checks that no name or record has become markup."""

    def __init__(self, session, root):
        self.session, self.root = session, root

    def command(self, path, **body):
        status, text = fetch(f"{self.session}/{path}", json.dumps(body).encode())
        assert status == 200, text
        return json.loads(text)["value"]

    def script(self, source, *args):
        return self.command("execute/sync", script=source, args=args)

    def texts(self, selector):
        return self.script("return [...document.querySelectorAll(arguments[0])].map(e => e.textContent.trim())",
                           selector)

    def text(self, selector="main"):
        return " ".join(" ".join(self.texts(selector)).split())

    def open(self, page, **query):
        self.command("url", url=f"{self.root}{page}?{urllib.parse.urlencode(query)}")
        return self.checked()

    def checked(self):
        assert not self.texts("#injected")
        assert "INTERNAL" not in self.text(".failure"), self.text(".failure")
        return self

    def navigate(self, source, *args):
        self.script("window.previous = true; " + source, *args)
        # A script fails if the page is replaced while it runs.
        probe = json.dumps({"script": "return !window.previous && document.readyState == 'complete'", "args": []})
        until(lambda: json.loads(fetch(f"{self.session}/execute/sync", probe.encode())[1])["value"] is True)
        return self.checked()

    def click(self, label):
        source = "[...document.querySelectorAll('main a')].find(a => a.textContent.trim() == arguments[0]).click()"
        return self.navigate(source, label)

    def submit(self, action, **fields):
        """Fills in a form and submits it, even if the script has disabled its button."""
        return self.navigate("""
            const form = document.querySelector(`form[action^="${arguments[0]}"]`);
            for (const [name, value] of Object.entries(arguments[1]))
                form.elements[name][value === true ? "checked" : "value"] = value;
            form.requestSubmit();""", action, fields)

    def confirm(self, action, name, **fields):
        """Checks that a destructive form refuses a wrong name, then submits it with the right one."""
        url = self.script("return location.href")
        assert "does not match" in self.submit(action, confirm=name + "x", **fields).text("#failure")
        self.command("url", url=url)
        assert self.submit(action, confirm=name, **fields).texts("[role=status]"), self.text()
        return self

    def positions(self):
        return [tuple(map(int, text.split(" @ "))) for text in self.texts(".record .position")]

    def capture(self, name):
        """Saves screenshots if they are requested, with the forms and the first record unfolded."""
        if not SCREENSHOTS:
            return self
        directory = pathlib.Path(SCREENSHOTS)
        directory.mkdir(parents=True, exist_ok=True)
        self.script("document.querySelectorAll('details.card, .record:first-child').forEach(e => e.open = true)")
        for layout, width in (("narrow", 390), ("wide", 1360)):
            self.resize(width, 800)
            self.resize(width, min(self.script("return document.documentElement.scrollHeight"), 2400))
            for scheme in ("dark", "light"):
                self.devtools("Emulation.setEmulatedMedia",
                              features=[{"name": "prefers-color-scheme", "value": scheme}])
                image = self.devtools("Page.captureScreenshot")["data"]
                (directory / f"{name}-{scheme}-{layout}.png").write_bytes(base64.b64decode(image))
        return self

    def visit(self, name, page, /, **query):
        """Captures a page that the test checks without a browser."""
        if SCREENSHOTS:
            self.open(page, **query).capture(name)

    def resize(self, width, height):
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1,
                      mobile=False)

    def devtools(self, method, **params):
        return self.command("goog/cdp/execute", cmd=method, params=params)


@contextlib.contextmanager
def chromium(root):
    """Yields a Browser for the console at this URL."""
    port = free_port()
    # The browser can resolve no host name, so it reaches only the console. Chromium's sandbox does not run as root.
    flags = ["--headless", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server", "--window-size=1360,800",
             "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", *["--no-sandbox"] * (os.geteuid() == 0)]
    flags += CHEAPER_BROWSER
    with running(["chromedriver", f"--port={port}"], "(started successfully)"):
        request = {"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": flags}}}}
        status, text = fetch(f"http://127.0.0.1:{port}/session", json.dumps(request).encode())
        assert status == 200, text
        session = f"http://127.0.0.1:{port}/session/{json.loads(text)['value']['sessionId']}"
        try:
            yield Browser(session, root)
        finally:
            fetch(session, method="DELETE")
