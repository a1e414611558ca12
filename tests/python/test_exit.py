"""How a command ends while it still asks a server whose answer it does not need."""

import contextlib
import os
import re
import socket
import subprocess

from halls import Hall

# Holds back connections to one port until the process runs its destructors, which then wait.
LIBRARY = """
#define _GNU_SOURCE
#include <netinet/in.h>
#include <sys/syscall.h>
#include <unistd.h>
static volatile int is_ending;
int connect(int socket, const struct sockaddr *to, socklen_t length) {
    while (ntohs(((struct sockaddr_in *)to)->sin_port) == PORT && !is_ending) usleep(1000);
    return syscall(SYS_connect, socket, to, length);
}
__attribute__((destructor)) static void end(void) { is_ending = 1; sleep(3); }
"""


def test_a_late_handshake_does_not_abort_a_command_that_is_done(tmp_path):
    with (
        contextlib.closing(Hall("hall", tmp_path, "SECRET", is_isolated=False)) as hall,
        socket.create_server(("127.0.0.1", 0)) as late,
    ):
        port, library = late.getsockname()[1], tmp_path / "late.so"
        compiling = [os.environ.get("CC", "cc"), "-shared", "-fPIC", f"-DPORT={port}", "-xc", "-"]
        subprocess.run([*compiling, "-o", library], input=LIBRARY, text=True, check=True)
        profile = hall.data / "profile.toml"
        both = rf'admin = [\1, "127.0.0.1:{port}"]'
        profile.write_text(re.sub("admin = (.*)", both, profile.read_text()))
        assert "serving" in hall.run(f"env LD_PRELOAD={library} strongroom disk ls")
