"""Carries Ethernet frames between pairs of devices, and delays each by the same time.

usage: delay.py MILLISECONDS DEVICE DEVICE [DEVICE DEVICE ...]

`cargo xtask bench links` uses it, because not every kernel has netem. TCP runs from end to end, so
it sees the delay as it would on a long cable.
"""

import contextlib
import select
import socket
import sys
import time
from collections import deque

# From linux/if_ether.h, linux/if_packet.h and asm-generic/socket.h.
ETH_P_ALL = 3
SOL_PACKET = 263
PACKET_VNET_HDR = 15
PACKET_IGNORE_OUTGOING = 23
SO_SNDBUFFORCE = 32
SO_RCVBUFFORCE = 33

LARGEST = 66 << 10
BUFFER = 16 << 20


def attach(device: str) -> socket.socket:
    end = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    # With this header, the kernel's pieces of up to 64 KiB pass whole, and need no checksum.
    end.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    end.setsockopt(SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
    for option in (SO_SNDBUFFORCE, SO_RCVBUFFORCE):
        end.setsockopt(socket.SOL_SOCKET, option, BUFFER)
    end.bind((device, ETH_P_ALL))
    end.setblocking(False)
    return end


def main() -> None:
    delay = float(sys.argv[1]) / 1000
    ends = [attach(device) for device in sys.argv[2:]]
    opposite = {end: ends[index ^ 1] for index, end in enumerate(ends)}
    under_way: deque[tuple[float, socket.socket, bytes]] = deque()
    print("ready", flush=True)
    while True:
        wait = max(0.0, under_way[0][0] - time.monotonic()) if under_way else None
        for end in select.select(ends, [], [], wait)[0]:
            with contextlib.suppress(BlockingIOError):
                while True:
                    frame = end.recv(LARGEST)
                    under_way.append((time.monotonic() + delay, opposite[end], frame))
        now = time.monotonic()
        while under_way and under_way[0][0] <= now:
            _, end, frame = under_way.popleft()
            # The queue of a limited link drops frames when it is full.
            with contextlib.suppress(OSError):
                end.send(frame)


if __name__ == "__main__":
    main()
