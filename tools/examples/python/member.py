#!/usr/bin/env python3
"""A member that hosts the actors Ping and Pong. start.py starts them.

    member.py 127.0.0.1:7420 127.0.0.1:7421 &      its own address, and then those of the other members
    member.py 127.0.0.1:7421 127.0.0.1:7420 &
"""

import sys
import time

import grid

PING = grid.Handler[float, float](name="ping")


class Ping(grid.Actor):
    def on_start(self) -> None:
        self.every(float(self.parameters["period"]), self.ping)

    def ping(self) -> None:
        sent = self.node.actors("game/pong").call(PING, time.monotonic(), timeout=5)
        print(f"{self.name}: a pong after {(time.monotonic() - sent) * 1000:.1f} ms", flush=True)


class Pong(grid.Actor):
    count = 0

    @grid.on(PING)
    def pong(self, sent: float) -> float:
        self.count += 1
        return sent

    @grid.on("count")
    def report(self, _: None) -> int:
        return self.count


node = grid.Node(local=sys.argv[1], members=sys.argv[2:], cluster="game")
node.host("game/ping", Ping, activation="explicit")
node.host("game/pong", Pong)
node.serve()
