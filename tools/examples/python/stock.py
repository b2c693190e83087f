#!/usr/bin/env python3
"""A member with handlers and an actor that have no interface class. grid/docs/python.md calls them.

    stock.py 127.0.0.1:7420      its own address
"""

import sys
from collections.abc import Iterable, Iterator
from typing import TypedDict

import grid


class Item(TypedDict):
    name: str
    count: int


node = grid.Node(local=sys.argv[1], members=[], cluster="shop")


@node.handle(grid.Handler[str, Item](1, "stock.find"))
def find(name: str) -> Item:
    if name != "apple":
        raise grid.NotFound(f"no {name}")
    return {"name": name, "count": 3}


# A generator serves a stream.
@node.handle(grid.Handler[str, int](2, "stock.upload", input=bytes))
def upload(key: str, blocks: Iterable[bytes]) -> Iterator[int]:
    yield sum(len(block) for block in blocks)


class Cart(grid.Actor):
    count = 0

    @grid.on("cart.add")
    def add(self, item: dict[str, int]) -> int:
        self.count += item["count"]
        return self.count


node.host("shop/cart", Cart)  # its first message starts a cart
node.serve()
