"""A member whose state folder is not the cluster's serves no state. Each member is a process in its own folder."""
import contextlib
import itertools
import json
import sys

import pytest

import grid
from programs import LIMIT, Program, free_address, gridctl, until

MEMBER = """
import grid, json, os, sys

class Total(grid.Actor):
    def on_start(self):
        self.total = self.load(0)

    @grid.on("add")
    def add(self, amount):
        self.save(self.total + amount)
        self.total += amount
        return self.total

class Probe(grid.Actor):
    @grid.on("ping")
    def ping(self, _):
        return True

if __name__ == "__main__":
    folder, kind, probe, placement, options = json.loads(sys.argv[1])
    os.chdir(folder)
    node = grid.Node(start_timeout=60, **options)
    if kind:
        node.host(kind, Total, placement=placement)
        node.host(probe, Probe)
    with node:
        print("ready", flush=True)
        node.serve()
"""
ONE_PATH = "/proc/self/cwd/state"  # the same path leads each member to another folder, as on several machines
KEYS = [f"shop/total/{number}" for number in range(8)]


class Cluster(contextlib.ExitStack):
    """A member without actors that shows the status, a client, and members that come and go."""

    def __init__(self, root, etcd):
        super().__init__()
        self.root, self.names, self.running = root, [free_address() for _ in range(3)], {}
        self.options = {"directory": etcd, "etcd_prefix": f"{root.name}/"}
        self.starts = itertools.count()
        (root / "member.py").write_text(MEMBER)
        self.witness = self.enter_context(grid.Node(local=free_address(), start_timeout=LIMIT, **self.options))
        self.client = self.enter_context(grid.Node(start_timeout=LIMIT, **self.options))

    def start(self, number, folder, state=ONE_PATH, kind="shop/total", placement="spread", **options):
        (self.root / folder).mkdir(exist_ok=True)
        options.update(self.options, local=self.names[number], state=state)
        probe = f"probe/start{next(self.starts)}"
        arguments = json.dumps([str(self.root / folder), kind, probe, placement, options])
        self.running[number] = self.enter_context(Program(sys.executable, self.root / "member.py", arguments))
        self.running[number].await_output("ready")
        # Wait for a kind that only this process hosts, because the client may still list its predecessor.
        until(lambda: not kind or self.answers(f"{probe}/0"))

    def answers(self, name):
        try:
            return self.client.actor(name).call("ping", None, timeout=0.2)
        except grid.Error:
            return False

    def stop(self, number):
        self.running[number].terminate()
        assert self.running.pop(number).result()[0] == 0

    def add(self, amount, keys=KEYS):
        """Starts each actor again, so that it loads its state."""
        totals = [self.client.actor(key).call("add", amount, timeout=LIMIT) for key in keys]
        for key in keys:
            self.client.stop_actor(key)
        return totals

    def status(self):
        return gridctl("status", "--remote", self.witness.name)

    def assert_refused(self):
        with pytest.raises(grid.Unavailable, match="is not the cluster's state folder"):
            self.client.start_actor(KEYS[0], timeout=LIMIT)


@pytest.fixture
def cluster(tmp_path, etcd):
    with Cluster(tmp_path, etcd) as made:
        yield made


@pytest.mark.parametrize("options", [{}, {"state": "state"}, {"placement": "isolated(spread)"}], ids=str)
def test_a_member_without_its_volume_serves_no_state_until_that_is_mounted(cluster, options):
    cluster.start(0, "volume", **options)
    assert cluster.add(100, KEYS[:4]) == [100] * 4
    cluster.start(1, "bare", **options)
    assert cluster.add(1, KEYS[:4]) == [101] * 4
    until(lambda: "state folder" in cluster.status())
    cluster.stop(0)
    cluster.assert_refused()
    assert "is not the cluster's, so loads and saves fail" in cluster.status()
    assert [path.name for path in (cluster.root / "bare/state").iterdir()] == ["!id"]

    (cluster.root / "bare/state").rename(cluster.root / "covered")
    (cluster.root / "bare/state").symlink_to(cluster.root / "volume/state")
    assert cluster.add(1, KEYS[:4]) == [102] * 4
    until(lambda: "state folder" not in cluster.status())


def test_a_rolling_restart_that_loses_every_volume_is_refused_to_its_end(cluster):
    cluster.start(0, "volume")
    cluster.start(1, "volume")
    assert cluster.add(100) == [100] * len(KEYS)
    for number in 1, 0:
        cluster.stop(number)
        cluster.start(number, f"bare{number}")
    cluster.assert_refused()
    cluster.start(2, "volume")
    assert cluster.add(1) == [101] * len(KEYS)


def test_an_older_member_without_states_yields_to_one_with_states(cluster):
    cluster.start(0, "volume")
    assert cluster.add(100) == [100] * len(KEYS)
    cluster.stop(0)
    (cluster.root / "bare/state/lost+found").mkdir(parents=True)
    cluster.start(1, "bare")
    cluster.start(0, "volume")
    assert cluster.add(1) == [101] * len(KEYS)


def test_a_member_that_has_served_alone_without_its_volume_yields_too(cluster):
    cluster.start(0, "volume")
    assert cluster.add(100) == [100] * len(KEYS)
    cluster.stop(0)
    cluster.start(1, "bare")
    assert cluster.add(0, KEYS[:1]) == [0]  # it has no id to compare
    cluster.start(0, "volume")
    cluster.running[1].await_output("members differ in the id")
    assert cluster.add(1) == [101] * len(KEYS)


def test_a_member_with_stale_states_is_refused(cluster):
    cluster.start(0, "bare")
    assert cluster.add(7, KEYS[:2]) == [7, 7]
    cluster.stop(0)
    cluster.start(1, "volume")
    cluster.add(100)
    cluster.stop(1)  # a start publishes the number of states at once
    cluster.start(1, "volume")
    cluster.start(0, "bare")
    assert cluster.add(1) == [101] * len(KEYS)


def test_a_member_with_more_stale_states_does_not_displace_a_shared_folder(cluster):
    cluster.start(2, "stale")
    cluster.add(7)
    cluster.stop(2)
    cluster.start(0, "volume")
    assert cluster.add(100, KEYS[:6]) == [100] * 6
    cluster.start(1, "volume")
    cluster.start(2, "stale")
    until(lambda: "members differ in the id" in cluster.status())
    cluster.add(0, KEYS[:6])
    cluster.stop(2)
    cluster.stop(1)
    assert cluster.add(1, KEYS[:6]) == [101] * 6


def test_a_member_that_was_refused_for_another_bare_folder_takes_its_volume(cluster):
    cluster.start(0, "volume")
    assert cluster.add(100) == [100] * len(KEYS)
    cluster.stop(0)
    cluster.start(0, "bare0")
    cluster.start(1, "bare1")
    cluster.stop(0)
    until(lambda: "is not the cluster's, so loads and saves fail" in cluster.status())
    (cluster.root / "bare1/state").rename(cluster.root / "covered")
    (cluster.root / "bare1/state").symlink_to(cluster.root / "volume/state")
    assert cluster.add(1) == [101] * len(KEYS)


def test_other_files_do_not_hide_the_states(cluster):
    cluster.start(0, "volume")
    assert cluster.add(100, KEYS[:2]) == [100] * 2
    cluster.stop(0)
    # Make many large folders, so that one is listed before the states.
    states = cluster.root / "volume/state"
    for number in range(20):
        (states / f"other{number}").mkdir()
        for file in range(1001):
            (states / f"other{number}/{file}").touch()
    cluster.start(1, "bare")
    cluster.start(0, "volume")
    assert cluster.add(1, KEYS[:2]) == [101] * 2


def test_a_member_without_kinds_has_no_say(cluster):
    cluster.start(0, "bare", kind=None)
    cluster.start(1, "volume")
    assert cluster.add(100) == [100] * len(KEYS)


@pytest.mark.parametrize("options", [{"may_differ": ["state"]}, {"may_differ": [ONE_PATH]}, {"kind": "shop/other"}],
                         ids=str)
def test_a_folder_may_differ_on_purpose_or_for_other_kinds(cluster, options):
    cluster.start(0, "volume")
    cluster.add(100)
    cluster.start(1, "local", **options)
    if "kind" not in options:
        cluster.stop(0)
    assert cluster.add(1, [options.get("kind", "shop/total") + "/0"]) == [1]
