"""tools/soak --failover: what the loss of the leader costs members that hold many names."""

import time

from cluster import Cluster, Failure, Member, wait_for


def reregistration_seconds(member: Member, since: float) -> float:
    began = min(when for when, words in member.events("log") if when > since and "re-registering" in words)
    return member.events("claimed")[-1].time - began


def run(cluster: Cluster, actors: int) -> None:
    cluster.listed = [0, 1, 2]
    for host in cluster.listed:
        cluster.start(host)
    for end in (Member.kill, Member.stop):
        cluster.wait_ready()
        for member in cluster.members.values():
            if member.stats()["actors"] == 0:
                member.ask(f"fill {actors}", "filled", 600)
        wait_for("a leader", lambda: cluster.leader() is not None)
        host = cluster.leader() or 0
        leader = cluster.members.pop(host)
        print(f"the leader has {leader.stats()['names']} names in {leader.megabytes():.0f} MB; the others have "
              + " and ".join(f"{member.megabytes():.0f}" for member in cluster.members.values()) + " MB", flush=True)
        began = time.monotonic()
        end(leader)
        took = time.monotonic() - began
        # Every lease token of the former leader has expired by then.
        time.sleep(20)
        for member in cluster.members.values():
            stats = member.stats()
            if stats["actors"] != actors or stats["lost"] != 0:
                raise Failure(f"host {member.host} has {stats['actors']} of {actors} actors; {stats['lost']} were lost")
        seconds = " and ".join(f"{reregistration_seconds(member, began):.3f}" for member in cluster.members.values())
        print(f"{end.__name__} took {took:.1f} s: no actor lost; re-registration took {seconds} s", flush=True)
        cluster.start(host)
