"""Debian's Python clients as a user who may use only own/. Usage: users.py HOST PORT USER PASSWORD MODULE..."""

import os
import sys


def with_etcd3(host, port, user, password):
    import etcd3

    place = {"host": host, "port": port, "timeout": 15}
    place |= {"ca_cert": os.environ["CA"], "cert_cert": os.environ["CERT"], "cert_key": os.environ["KEY"]}
    client = etcd3.client(**place, user=user, password=password)
    client.put("own/a", "1")
    assert client.get("own/a")[0] == b"1"
    lease = client.lease(60)
    client.put("own/leased", "1", lease=lease)
    lease.revoke()
    assert refused(lambda: client.put("other", "1"))
    assert refused(lambda: etcd3.client(**place, user=user, password="wrong").get("own/a"))
    client.close()


def with_etcd3gw(host, port, user, password):
    from etcd3gw.client import Etcd3Client

    client = Etcd3Client(host=host, port=port, api_path="/v3/", timeout=15)
    assert refused(lambda: client.put("own/b", "1"))
    # This release can't log in by itself.
    answer = client.post(client.get_url("/auth/authenticate"), json={"name": user, "password": password})
    client.session.headers["Authorization"] = answer["token"]
    client.put("own/b", "1")
    assert client.get("own/b") == [b"1"]
    assert refused(lambda: client.get("other"))


def refused(call):
    try:
        call()
    except Exception:
        return True
    return False


host, port, user, password, *modules = sys.argv[1:]
for module in modules:
    {"etcd3": with_etcd3, "etcd3gw": with_etcd3gw}[module](host, int(port), user, password)
print("ok")
