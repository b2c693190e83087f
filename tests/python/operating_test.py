"""A member with the options of gridnode: a configuration file, an admin port, limits and reloads."""
import http.client
import pathlib
import re
import signal
import subprocess
from typing import Any

import pytest

import grid
from programs import BIN, LIMIT, free_address, gridctl, script, until


def page(address: str, path: str) -> str:
    connection = http.client.HTTPConnection(address, timeout=LIMIT)
    connection.request("GET", path)
    return connection.getresponse().read().decode()


def test_each_flag_of_gridnode_for_the_admin_port_and_the_limits_is_an_option() -> None:
    usage = subprocess.run([BIN / "gridnode", "--help"], capture_output=True, text=True).stdout
    flags = re.findall(r"^ +--((?:max|admin|otlp|log|lease|start|actor)[a-z-]*)", usage, re.M)
    assert len(flags) > 30
    for flag in flags:
        with pytest.raises(TypeError, match=f"^{flag.replace('-', '_')}: expected"):
            grid.Node(**{flag.replace("-", "_"): object()})


def test_limits_apply() -> None:
    node = grid.Node(local=free_address(), directory="local", max_actors=1, max_buffered_bytes=1 << 32,
                     max_payload_bytes="40MiB")
    node.host("a/any", grid.Actor)
    with node:
        node.start_actor("a/any/1")
        with pytest.raises(grid.Error, match="max_actors"):
            node.start_actor("a/any/2")


@pytest.mark.parametrize("error, options", [
    (grid.InvalidArgument, {"max_actors": 0}), (grid.InvalidArgument, {"log_level": "loud"}),
    (grid.InvalidArgument, {"otlp": "spans"}), (grid.InvalidArgument, {"config": "/nonexistent/config"}),
    (ValueError, {"config": ""}), (TypeError, {"check": True}), (ValueError, {"max_calls": -1})])
def test_a_wrong_option_is_named_and_nothing_is_printed(error: type[Exception], options: dict[str, Any],
                                                        capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(error, match=next(iter(options))):
        grid.Node(local=free_address(), **options)
    assert capfd.readouterr() == ("", "")


def test_the_file_may_have_all_settings_and_options_take_precedence(tmp_path: pathlib.Path) -> None:
    address, admin = free_address(), free_address().removeprefix("http://")
    (tmp_path / "code").mkdir()
    (file := tmp_path / "node.yaml").write_text(
        f"local: {address}\ndirectory: none\nadmin: {admin}\nmax-actors: 1\n"
        f"state: {tmp_path}/state\nplugins: {tmp_path}/code\n")
    node = grid.Node(config=file, directory="local", max_actors=2)
    node.host("a/any", grid.Actor)
    with node:
        assert [node.start_actor(f"a/any/{n}") for n in range(2)] == [address] * 2
        assert "a/any" in page(admin, "/status.json") and (tmp_path / "state").is_dir()
        file.write_text(file.read_text() + "lease: 20s\n")
        assert "--lease has changed; restart the node to apply it" in node.reload()
        file.write_text("unknown: 1\n")
        with pytest.raises(grid.FailedPrecondition, match="unknown"):
            node.reload()
    with pytest.raises(ConnectionError):
        page(admin, "/healthz")


def test_gridctl_and_sighup_reload(tmp_path: pathlib.Path) -> None:
    address, admin = free_address(), free_address().removeprefix("http://")
    (file := tmp_path / "node.yaml").write_text("log-level: info\n")
    remote = "--remote", address, "--timeout", "60s"
    with script("grid.Node(local=sys.argv[1], config=sys.argv[2], admin=sys.argv[3]).serve()",
                address, file, admin) as program:
        grid.Node(members=[address], start_timeout=LIMIT).names()
        file.write_text("log-level: error\n")
        gridctl("reload", *remote)
        assert "error" in gridctl("log-level", *remote)
        file.write_text("log-level: warning\n")
        program.send_signal(signal.SIGHUP)
        until(lambda: "warning" in gridctl("log-level", *remote))
        program.terminate()
        assert program.wait(LIMIT) == 0


def test_without_the_option_admin_callers_get_no_rights(member: grid.Node) -> None:
    with member, pytest.raises(AssertionError):
        gridctl("log-level", "error", "--remote", member.name, "--timeout", "60s")


@pytest.mark.parametrize("setup, options, shown", [
    ("", "log_level='debug'", 1), ("logging.basicConfig()", "log_level='info'", 0), ("", "", 0),
    ("logging.getLogger('grid').setLevel(logging.ERROR)", "log_level='debug'", 0)])
def test_log_level_shows_the_log_without_further_setup(tmp_path: pathlib.Path, setup: str, options: str,
                                                       shown: int) -> None:
    with script(f"""
        import logging
        {setup}
        grid.Node(local=sys.argv[1], plugins=sys.argv[2], {options})
    """, free_address(), tmp_path) as program:
        status, output = program.result()
        assert (status, output.count("there is no")) == (0, shown), output
