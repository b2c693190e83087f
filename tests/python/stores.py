"""A store of arrays in a process of its own."""
import grid
from programs import script

PUT = grid.Handler[grid.Shared[str], int](1)
GET = grid.Handler[str, grid.Shared[str]](2)
DIGESTS = grid.Handler[None, dict](3)
SAVE = grid.Handler[str, int](4, input=grid.Shared[str])


def store_at(address, folder):
    folder.mkdir(exist_ok=True)
    server = script("""
        import hashlib, pathlib
        from stores import DIGESTS, GET, PUT, SAVE
        node, folder = grid.Node(local=sys.argv[1], directory="none"), pathlib.Path(sys.argv[2])

        def save(key, data):
            (partial := folder / f"{key}~").write_bytes(data)
            partial.rename(folder / key)
            return len(data)

        node.handle(PUT)(lambda block: save(*block))
        node.handle(DIGESTS)(lambda _: {file.name: hashlib.sha1(file.read_bytes()).hexdigest()
                                        for file in folder.glob("*[!~]")})

        @node.handle(GET)
        def get(key):
            if not (folder / key).exists():
                raise grid.NotFound(key)
            return grid.Shared(key, (folder / key).read_bytes())

        @node.handle(SAVE)
        def upload(key, blocks):
            yield sum(save(f"{key}.{part}", data) for part, data in list(blocks))

        with node:
            print("ready")
            signal.pause()
        """, address, folder)
    try:
        server.await_output("ready")
    except BaseException:
        server.kill()
        raise
    return server
