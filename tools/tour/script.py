#!/usr/bin/env python3
"""The end of tools/demo --full: calls a handler, an actor and a topic at the member in the first argument."""

import sys

import grid

print("handler 79:", grid.Client(sys.argv[1]).call(79, {"from": "Python"}))
with grid.Node(members=[sys.argv[1]], cluster="demo", start_timeout=30) as cluster:
    print("demo/counter/0:", cluster.actor("demo/counter/0").call("demo.message", 10))
    with cluster.subscribe("demo/news") as messages:
        cluster.publish("demo/news", "greeting", "hello from Python")
        print(next(messages))
