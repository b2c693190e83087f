#!/usr/bin/env python3
"""A member that takes its actors from the folder `code`, and saves their states in `state`.

    ./member.py 127.0.0.1:7420      in this folder; then run feeder.py

The totals outlast a restart. After you change code/shop/totals.py, send SIGHUP to the member.
"""

import sys

import grid

grid.Node(local=sys.argv[1], plugins="code", state="state").serve()
