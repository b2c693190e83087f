#!/usr/bin/env python3
"""Writes an array to a quorum of the servers of shelf.py, and reads it back from any of them.

    trainer.py 127.0.0.1:7420 127.0.0.1:7421 127.0.0.1:7422      the addresses of all servers
"""

import sys

import numpy

import grid

PUT = grid.Handler[grid.Shared[str], int](1)
GET = grid.Handler[str, grid.Shared[str]](2)

store = grid.Client(sys.argv[1:]).group()
replicas = store.owners("layer1", 3)  # the same three servers as in C++

weights = numpy.random.rand(1024, 1024)
with grid.Shared("layer1", weights) as block:  # leaving waits until the array is free
    replicas.quorum(PUT, block)  # returns once two have it

loaded = numpy.empty_like(weights)
replicas.call(GET, "layer1", hedge=True, skip_errors=True, into=loaded)
assert (loaded == weights).all()
