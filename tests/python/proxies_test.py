"""A node on loopback behind nginx, which passes on no sign of its callers."""
import shutil
import socket
import urllib.error
import urllib.request

import pytest

import grid
from programs import LIMIT, Program, free_address, gridctl, until

NGINX = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
pytestmark = pytest.mark.skipif(NGINX is None, reason="needs nginx")


def address_of(url):
    return url.split("//")[1]


def nginx(folder, public, server):
    """Serves the URL `public` with these further settings of its server."""
    paths = "".join(f"{kind}_temp_path {folder};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    listen = address_of(public) + (" ssl" if public.startswith("https") else "")
    (folder / "nginx.conf").write_text(f"daemon off; master_process off; pid {folder}/nginx.pid; events {{}} "
                                       f"http {{ access_log off; {paths} server {{ listen {listen}; {server} }} }}")
    proxy = Program(NGINX, "-e", "stderr", "-c", folder / "nginx.conf")

    def listens():
        assert proxy.poll() is None, proxy.output()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", int(public.rsplit(":", 1)[1]))) == 0

    until(listens)
    return proxy


def status_of(url, **headers):
    try:
        request = urllib.request.Request(url, headers=headers, method="HEAD")
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=LIMIT) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


def test_a_plain_proxy_pass_needs_the_admin_token(tmp_path):
    admin, public = free_address(), free_address()
    (tmp_path / "token").write_text("sesame")
    with (grid.Node(local=free_address(), admin=address_of(admin), admin_token_file=tmp_path / "token"),
          nginx(tmp_path, public, f"location / {{ proxy_pass {admin}; proxy_buffering off; }}")):
        assert status_of(public + "/metrics") == 200
        for page in "/status.json", "/cluster.json", "/names.json", "/calls":
            assert (status_of(public + page), status_of(public + page, Authorization="Bearer sesame")) == (403, 200)


def test_a_node_behind_a_tls_proxy_needs_credentials(tmp_path):
    inner, public = free_address(), free_address().replace("http", "https")
    options = {"local": "https://shop.test", "listen": address_of(inner), "directory": "none"}
    with pytest.raises(grid.InvalidArgument, match="through its TLS proxy"), grid.Node(**options):
        pass
    gridctl("certificates", tmp_path, "--member", "127.0.0.1")
    server = (f"ssl_certificate {tmp_path}/member-127.0.0.1.pem; ssl_certificate_key {tmp_path}/member-127.0.0.1.key; "
              f"location / {{ proxy_pass {inner}; proxy_http_version 1.1; "
              "proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade; }")
    node, echo = grid.Node(token="0123456789abcdef", **options), grid.Handler(1)
    node.handle(echo)(lambda text: text)
    with node, nginx(tmp_path, public, server):
        with grid.Client(public, tls_ca=tmp_path / "ca.pem", token="0123456789abcdef") as client:
            assert client.call(echo, "hello") == "hello"
