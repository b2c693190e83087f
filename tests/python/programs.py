"""Processes and waits for the tests."""
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import textwrap
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
BIN = pathlib.Path(os.environ["GRID_BIN"])
LIMIT = 60  # only a failing test waits this long
_reserved = []


def free_address():
    """The socket stays bound, so that the system gives the port to no other. A listener may still bind it."""
    reserved = socket.socket()
    reserved.bind(("127.0.0.1", 0))
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    _reserved.append(reserved)
    return f"http://127.0.0.1:{reserved.getsockname()[1]}"


def until(condition):
    end = time.monotonic() + LIMIT
    while not (result := condition()):
        assert time.monotonic() < end, "the condition never held"
        time.sleep(0.01)
    return result


def descriptors():
    return len(os.listdir("/proc/self/fd"))


def gridctl(*words):
    done = subprocess.run([BIN / "gridctl", *words], capture_output=True, text=True, timeout=LIMIT,
                          stdin=subprocess.DEVNULL)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


class Program(subprocess.Popen):
    """A process whose output goes to a file. Leaving `with` kills it."""

    def __init__(self, *command):
        self._output = tempfile.NamedTemporaryFile()
        super().__init__(command, stdin=subprocess.DEVNULL, stdout=self._output, stderr=subprocess.STDOUT)

    def output(self):
        return pathlib.Path(self._output.name).read_text()

    def await_output(self, text):
        until(lambda: self.poll() is not None or text in self.output())
        assert text in self.output()

    def result(self):
        return self.wait(LIMIT), self.output()

    def __exit__(self, *exception):
        self.kill()
        self.wait()
        self._output.close()


def script(text, *arguments):
    # A background job inherits an ignored SIGINT.
    start = "import signal, sys, grid; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
    return Program(sys.executable, "-u", "-W", "ignore::DeprecationWarning", "-c", start + textwrap.dedent(text),
                   *arguments)


def gridnode(address, *flags):
    node = Program(BIN / "gridnode", "--local", address, *flags)
    try:
        node.await_output("ready")
    except BaseException:
        node.kill()
        raise
    return node
