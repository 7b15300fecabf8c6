"""A link with latency between two bridges, for kernels without netem: a process holds back the frames of two taps."""

import fcntl
import os
import select
import struct
import subprocess
import sys
import time
from collections import deque
from contextlib import contextmanager

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002


@contextmanager
def delay_line(bridges, seconds):
    """Connect `bridges`, a mapping of two new device names to their bridges. A frame takes `seconds` in each direction."""
    command = ["setpriv", "--pdeathsig", "KILL", sys.executable, __file__, str(seconds), *bridges]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as line:
        try:
            assert line.stdout.readline() == b"ready\n"
            for device, bridge in bridges.items():
                subprocess.run(["ip", "link", "set", device, "master", bridge], check=True)
            yield
        finally:
            line.kill()


def _tap(name):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH", name.encode(), TAP_WITHOUT_HEADER))
    subprocess.run(["ip", "link", "set", name, "txqueuelen", "10000", "up"], check=True)
    return tap


def _run(seconds, left, right):
    os.nice(-10)  # a busy machine must not lengthen the link
    under_way = deque()
    print("ready", flush=True)
    while True:
        timeout = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for tap in select.select([left, right], [], [], timeout)[0]:
            under_way.append((time.monotonic() + seconds, right if tap == left else left, os.read(tap, 65536)))
        while under_way and under_way[0][0] <= time.monotonic():
            os.write(*under_way.popleft()[1:])


if __name__ == "__main__":
    _run(float(sys.argv[1]), *map(_tap, sys.argv[2:]))
