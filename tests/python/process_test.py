"""Signals, exits, forks, a busy interpreter, and growth."""
import asyncio
import gc
import os
import pathlib
import signal
import socket
import subprocess
import sys

import pytest

import grid
from programs import LIMIT, descriptors, free_address, script, until

ECHO = grid.Handler[grid.Raw, grid.Raw](78)


@pytest.mark.parametrize("call", ["client.call(1, timeout=3600)", "asyncio.run(client.aio.call(1, timeout=3600))"])
def test_ctrl_c_cancels_the_handler(member, call):
    contexts = []

    @member.handle(grid.Handler(1))
    def hang(stay):
        contexts.append(grid.context())
        return stay is False or until(lambda: grid.context().cancelled)

    with member, script(f"""
            import asyncio
            client = grid.Client(sys.argv[1])
            try:
                {call}
            except KeyboardInterrupt:
                print("still works:", client.call(1, False))
            signal.pause()""", member.name) as program:
        until(lambda: contexts)
        program.send_signal(signal.SIGINT)
        program.await_output("still works: True")
        until(lambda: contexts[0].cancelled)


def test_a_start_that_hangs_yields_to_timeouts_and_signals():
    with socket.create_server(("127.0.0.1", 0)) as silent, script("""
            node = grid.Node(members=[sys.argv[1]], start_timeout=3600)
            try:
                node.actor("a/b/c").call("c", timeout=0.1)
            except grid.DeadlineExceeded as error:
                print(error.delivery)
                node.names()
            finally:
                node.close()""", f"127.0.0.1:{silent.getsockname()[1]}") as program:
        program.await_output("not-sent")
        program.send_signal(signal.SIGINT)
        assert program.wait(LIMIT) == -signal.SIGINT


def test_an_exit_beside_busy_threads_is_silent(server):
    for _ in range(3):
        with script("""
                import threading
                client = grid.Client(sys.argv[1])
                stream = client.stream(9, b"1000000")

                def fail_forever():
                    while True:
                        try:
                            client.call(1)
                        except grid.Error:
                            pass

                for _ in range(3):
                    threading.Thread(target=fail_forever, daemon=True).start()
                client.call(10, b"20")
                sys.exit(7)""", server) as program:
            assert program.result() == (7, "")


@pytest.mark.parametrize("end", ["pass", "node.serve()"])
def test_an_exit_or_sigterm_runs_the_stop_hooks(end):
    with script(f"""
            class Kept(grid.Actor):
                async def on_stop(self):
                    print("stopped")

            node = grid.Node(local=sys.argv[1], directory="local")
            node.host("a/kept", Kept)
            node.start_actor("a/kept/1")
            {end}""", free_address()) as program:
        if end != "pass":
            until(lambda: catches(program.pid, signal.SIGTERM))
            program.terminate()
        assert program.result() == (0, "stopped\n")


def test_sigterm_ends_a_process_that_was_forked_during_serve():
    with script("""
            import multiprocessing, time
            forks = multiprocessing.get_context("fork")

            class Parent(grid.Actor):
                def on_start(self):
                    runs = forks.Event()
                    child = forks.Process(target=lambda: [runs.set(), *map(time.sleep, [0.01] * 6000)])
                    child.start()
                    runs.wait()
                    child.terminate()
                    child.join()
                    print(child.exitcode)

            node = grid.Node(local=sys.argv[1], directory="local")
            node.host("a/parent", Parent, activation=1)
            node.serve()""", free_address()) as program:
        program.await_output("\n")
        assert program.output().split()[0] == str(-signal.SIGTERM)


def catches(pid, number):
    mask = pathlib.Path(f"/proc/{pid}/status").read_text().partition("SigCgt:")[2].split()[0]
    return int(mask, 16) >> (number - 1) & 1


def test_a_forked_child_reconnects_and_leaves_its_parent_alone(server):
    with script("""
            import multiprocessing, os
            client, member = grid.Client(sys.argv[1]), grid.Node(local=sys.argv[2], directory="local")
            stream = client.stream(4)
            member.names()

            def echo(client, data):
                return client.call(78, data)

            if os.fork() == 0:
                for inherited in stream.__next__, member.names:
                    try:
                        inherited()
                    except grid.FailedPrecondition:
                        print("refused")
                print(echo(client, b"child"))
                sys.exit()
            assert os.wait()[1] == 0
            with multiprocessing.get_context("fork").Pool(2) as pool:
                print(pool.starmap(echo, [(client, b"pool")]))
            stream.write(b"parent")
            print(next(stream))""", server, free_address()) as program:
        assert program.result() == (0, "refused\nrefused\nb'child'\n[b'pool']\nb'parent'\n")


def test_a_member_responds_while_its_interpreter_is_busy():
    address = free_address()
    with script("""
            import ctypes
            with grid.Node(local=sys.argv[1], directory="local"):
                print("busy")
                ctypes.PyDLL(None).pause()  # keeps the GIL""", address) as program:
        program.await_output("busy")
        assert grid.Client(address).call(250, {})["handlers"]


def test_the_librarys_log_reaches_the_logger(caplog):
    address = free_address()
    with grid.Client(address) as client, caplog.at_level("INFO", "grid"):
        with pytest.raises(grid.Error):
            client.call(ECHO, timeout=0.2)
        until(lambda: address in caplog.text)


def test_closed_loops_and_dropped_clients_leave_no_descriptors(client, server):
    client.call(ECHO)
    gc.collect()
    before, loops = descriptors(), [asyncio.new_event_loop() for _ in range(10)]
    for loop in loops:
        loop.run_until_complete(grid.Client(server).aio.call(ECHO))
        loop.close()
    until(lambda: descriptors() <= before)


def test_nothing_grows_in_100_000_calls_streams_and_failures(client):
    fails, counts = grid.Handler[grid.Raw, grid.Raw](1), grid.Handler[grid.Raw, grid.Raw](9)

    async def ten():
        for _ in range(6):
            await client.aio.call(ECHO, b"x" * 500, metadata={"a": "b"})
        for handler, request in (fails, b"why"), (ECHO, "no bytes"):
            try:
                await client.aio.call(handler, request)
            except (grid.Error, TypeError):
                pass
        assert len([item async for item in client.aio.stream(counts, b"2")]) == 2
        await anext(client.aio.stream(counts, b"2"))

    async def run(thousands):
        for _ in range(thousands):
            await asyncio.gather(*(ten() for _ in range(97)))
            for _ in range(10):
                client.call(ECHO, b"x")
                list(client.stream(counts, b"1"))
                with pytest.raises(grid.Error):
                    client.call(fails)

    def measure(thousands):
        asyncio.run(run(thousands))
        gc.collect()
        pages = int(pathlib.Path("/proc/self/statm").read_text().split()[1])
        return len(gc.get_objects()), descriptors(), pages * os.sysconf("SC_PAGE_SIZE")

    before, after = measure(10), measure(90)
    objects, files, memory = (new - old for old, new in zip(before, after))
    assert objects < 100 and files <= 0 and memory < 3 << 20, (objects, files, memory)


def test_a_free_threaded_python_gets_an_import_error() -> None:
    """tools/check python also runs a real one."""
    done = subprocess.run([sys.executable, "-c", "import sys; sys.abiflags = 't'; import grid"], capture_output=True)
    assert b"ImportError: grid does not support a free-threaded build" in done.stderr


def test_ctrl_c_works_after_a_step_of_the_wall_clock(tmp_path, monkeypatch):
    # The clock reads an hour ahead of the kernel's, as if it stepped back just after each reading.
    (tmp_path / "clock.cc").write_text("""
        #include <sys/syscall.h>
        #include <time.h>
        #include <unistd.h>
        extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
          const int result = syscall(SYS_clock_gettime, clock, now);
          if (clock == CLOCK_REALTIME) now->tv_sec += 3600;
          return result;
        }""")
    subprocess.run(["g++", "-shared", "-fPIC", "-nostdlib", "clock.cc", "-o", "clock.so"], cwd=tmp_path, check=True)
    monkeypatch.setenv("LD_PRELOAD", str(tmp_path / "clock.so"))
    text = """
        import os, threading
        def interrupt(_):
            os.kill(os.getpid(), signal.SIGINT)
            threading.Event().wait()
        node = grid.Node(local=sys.argv[1], directory="none")
        node.handle(grid.Handler(1))(interrupt)
        node.__enter__()
        try:
            grid.Client(node.name).call(grid.Handler(1), timeout=600)
        except KeyboardInterrupt:
            print("interrupted")
        """
    with script(text, free_address()) as program:
        program.await_output("interrupted")
