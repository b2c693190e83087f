"""The runs of tools/soak with real processes. That script builds the programs and makes the namespace."""

import argparse
import pathlib
import shutil
import sys
import tempfile

import failover
import faults
import mesh
import orchestrated
import servers
import upgrade
from cluster import Cluster, Failure, Network


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/soak")
    parser.add_argument("--programs", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    runs = parser.add_mutually_exclusive_group(required=True)
    runs.add_argument("--real", metavar="MINUTES", type=float, nargs="?", const=5, help="faults under constant calls")
    runs.add_argument("--failover", metavar="ACTORS", type=int, help="loses the leader, with so many on each member")
    runs.add_argument("--mesh", metavar="MEMBERS", type=int, help="so many start at once, with mutual TLS")
    runs.add_argument("--upgrade", metavar="FOLDER", type=pathlib.Path, help="from the release with this gridnode")
    runs.add_argument("--kubernetes", metavar="FOLDER", type=pathlib.Path, help="with the servers in this folder")
    runs.add_argument("--consul", metavar="FOLDER", type=pathlib.Path, help="with the server in this folder")
    parser.add_argument("--directory", choices=["hosted", "etcd"], default="hosted", help="for --real")
    parser.add_argument("--seed", type=int, default=1, help="for --real")
    parser.add_argument("--lease", metavar="SECONDS", type=int, help="for --real; default: 3 to 15, by the seed")
    arguments = parser.parse_args()
    member = arguments.programs / "soak_member"
    work = pathlib.Path(tempfile.mkdtemp(prefix="grid-soak-"))
    try:
        if arguments.upgrade is not None:
            upgrade.run(arguments.upgrade, arguments.programs, work)
        elif arguments.mesh is not None:
            mesh.run(arguments.mesh, arguments.programs, work)
        elif arguments.kubernetes is not None or arguments.consul is not None:
            network = Network(orchestrated.HOSTS, work)
            orchestrator = (servers.Consul(arguments.consul, network, work) if arguments.consul is not None
                            else servers.Kubernetes(arguments.kubernetes, network, work))
            orchestrated.Deployment(member, orchestrator, network).run()
        elif arguments.failover is not None:
            failover.run(Cluster(member, 3, work, SOAK_MAX_ACTORS=str(max(arguments.failover, 100_000))),
                         arguments.failover)
        else:
            lease = arguments.lease or 15 - 4 * ((arguments.seed - 1) % 4)
            print(f"the lease is {lease} s", flush=True)
            cluster = Cluster(member, faults.HOSTS, work, arguments.directory, SOAK_ALLOW_JOIN="1",
                              SOAK_TOKEN="current", SOAK_LEASE_MS=str(1000 * lease))
            faults.Soak(cluster, arguments.seed).run(arguments.real)
    except Failure as failure:
        print(f"soak: {failure}\nsoak: the members' output is in {work}", file=sys.stderr)
        return 1
    shutil.rmtree(work, ignore_errors=True)
    print("soak: no failure")
    return 0


if __name__ == "__main__":
    sys.exit(main())
