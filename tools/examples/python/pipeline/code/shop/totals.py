"""A plugin of the realm `shop`: parsers in their own processes, and one saved total for each customer."""

import grid


class Parser(grid.Actor):
    @grid.on("line")
    def parse(self, line: str) -> int:
        customer, amount = line.split(",")
        total: int = self.node.actor(f"shop/total/{customer}").call("add", int(amount))
        return total


class Total(grid.Actor):
    def on_start(self) -> None:
        self.total: int = self.load(0)

    @grid.on("add")
    def add(self, amount: int) -> int:
        self.save(self.total + amount)  # before the response
        self.total += amount
        return self.total


def register(node: grid.Node, realm: str) -> None:
    node.host(f"{realm}/parser", Parser, placement="isolated(spread)")
    node.host(f"{realm}/total", Total, idle=60)
