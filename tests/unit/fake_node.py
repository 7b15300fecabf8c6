"""A server on a port of its own that knows a few commands, and a stack whose nodes are such servers."""

import socketserver
import threading
from contextlib import contextmanager

import hiredis

PASSWORD = "secret"
PRIMARY, REPLICA = b"*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n", b"*1\r\n$5\r\nslave\r\n"


def cluster_info(state):
    text = f"cluster_state:{state}\r\ncluster_size:3\r\n".encode()
    return b"$%d\r\n%b\r\n" % (len(text), text)


@contextmanager
def fake_node(reply):
    """Yields the port. After the login, each command gets `reply`; an empty one closes the connection."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            reader = hiredis.Reader()
            while received := self.request.recv(1000):
                reader.feed(received)
                command = reader.gets()
                if command[0] == b"AUTH":
                    self.request.sendall(b"+OK\r\n" if command[-1] == PASSWORD.encode() else b"-WRONGPASS\r\n")
                else:
                    self.request.sendall(reply)
                    return

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


def at_ports(inventory, ports):
    nodes = [node.model_copy(update={"host_port": port}) for node, port in zip(inventory.nodes, ports, strict=True)]
    return inventory.model_copy(update={"nodes": tuple(nodes)})
