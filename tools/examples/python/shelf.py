#!/usr/bin/env python3
"""One server of a replicated store of arrays, which it does not copy. trainer.py is the client.

    shelf.py 127.0.0.1:7420      its own address
"""

import sys

import grid

PUT = grid.Handler[grid.Shared[str], int](1)
GET = grid.Handler[str, grid.Shared[str]](2)

node = grid.Node(local=sys.argv[1], directory="none")
held: dict[str, memoryview] = {}


@node.handle(PUT)
def put(block: grid.Shared[str]) -> int:
    held[block.value] = block.data  # the block that the library has received
    return len(block.data)


@node.handle(GET)
def get(key: str) -> grid.Shared[str]:
    if key not in held:
        raise grid.NotFound(key)
    return grid.Shared(key, held[key])


node.serve()
