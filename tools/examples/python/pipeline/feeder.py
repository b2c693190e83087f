#!/usr/bin/env python3
"""Sends three lines to a parser of member.py, and prints the customers' totals.

    feeder.py 127.0.0.1:7420      the address of any member
"""

import sys

import grid

parser = grid.Node(members=[sys.argv[1]]).actor("shop/parser/1")
for line in "ada,3", "bob,5", "ada,4":
    print(parser.call("line", line))
