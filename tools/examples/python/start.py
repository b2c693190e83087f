#!/usr/bin/env python3
"""Starts the actors of member.py, waits for three pings, and stops them.

    start.py 127.0.0.1:7420      the address of any member
"""

import sys
import time

import grid

with grid.Node(members=[sys.argv[1]], cluster="game", start_timeout=30) as cluster:
    print("Pong runs on", cluster.start_actor("game/pong/1"))
    print("Ping runs on", cluster.start_actor("game/ping/1", {"period": "0.2"}))
    while (count := cluster.actor("game/pong/1").call("count")) < 3:
        time.sleep(0.2)
    print("Pong has answered", count, "pings")
    cluster.stop_actor("game/ping/1")
    cluster.stop_actor("game/pong/1")
