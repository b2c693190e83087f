"""Workloads that the generator does not reach. They take the last seeds of a default run."""

from workloads import KIB, MIB, CallClass, Neighbour, Network, Place, Workload

# Urgent small reads share their handler with a read-ahead of 256 MiB, which needs the link for 10 s.
DEEP_READ_AHEAD = Workload(
    seed=61, network=Network("link", mbit=200, round_trip=0.001), peers=1, warm=False,
    classes=(CallClass("call", "get", 4 * KIB, "steady", peers=1, width=1, start=0.5, end=5.5, period=0.1,
                       attached=True, priority="urgent", timeout=1),),
    neighbours=(Neighbour("read-ahead", Place.FIRST_CALLER,
                          CallClass("call", "get", 4 * MIB, "closed loop", peers=1, width=64, start=0, end=5.5,
                                    period=0.1, attached=True, priority="bulk")),))

# Steady reads with a short timeout need two thirds of the link. A copy from another handler takes the rest.
READS_BESIDE_COPY = Workload(
    seed=62, network=Network("link", mbit=80, round_trip=0.001), peers=1, warm=False,
    classes=(CallClass("call", "get", 32 * KIB, "steady", peers=1, width=1, start=0.5, end=9, period=0.005, timeout=1),
             CallClass("read-ahead", "get", MIB, "closed loop", peers=1, width=2, start=0, end=9, period=0.1)))

FIXED = {workload.seed: workload for workload in (DEEP_READ_AHEAD, READS_BESIDE_COPY)}
