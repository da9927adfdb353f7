"""Runs a program as on a host that lacks some features. Usage: limited_host.py FEATURE+FEATURE PROGRAM [ARGUMENT...]"""

import ctypes
import errno
import os
import socket
import sys

ALLOW, FAIL, MASKED_EQUAL = 0x7FFF0000, 0x50000, 7  # from seccomp.h
CLONE_THREAD, CLONE_NEWNS, MS_RDONLY, MS_REC_PRIVATE = 0x10000, 0x20000, 1, 0x44000
NETLINK_SOCK_DIAG, SO_PEERPIDFD, INT = 4, 77, 0xFFFFFFFF
NEWER_CALLS = ("pidfd_open", "pidfd_send_signal", "clone3", "close_range", "openat2", "faccessat2", "epoll_pwait2")

# A system call, its error, and the conditions on its arguments as (index, mask, value).
Refusal = tuple[str, int, list[tuple[int, int, int]]]
NO_PEER_PIDFD: Refusal = ("getsockopt", errno.ENOPROTOOPT, [(1, INT, socket.SOL_SOCKET), (2, INT, SO_PEERPIDFD)])
REFUSALS: dict[str, list[Refusal]] = {
    "nothing": [],
    "sock_diag": [("socket", errno.EPROTONOSUPPORT, [(0, INT, socket.AF_NETLINK), (2, INT, NETLINK_SOCK_DIAG)])],
    "netlink": [("socket", errno.EAFNOSUPPORT, [(0, INT, socket.AF_NETLINK)])],
    "prctl": [("prctl", errno.EPERM, [])],
    "inotify": [("inotify_init1", errno.EMFILE, [])],
    "threads": [("clone3", errno.ENOSYS, []), ("clone", errno.EPERM, [(0, CLONE_THREAD, CLONE_THREAD)])],
    # Linux 4.18, and the same kernel under an old Docker or systemd, whose filters refuse the calls that they do not know.
    "new_kernel": [NO_PEER_PIDFD, *((name, errno.ENOSYS, []) for name in NEWER_CALLS)],
    "new_sandbox": [NO_PEER_PIDFD, *((name, errno.EPERM, []) for name in NEWER_CALLS)],
}


class Condition(ctypes.Structure):
    _fields_ = (("index", ctypes.c_uint), ("operator", ctypes.c_int), ("mask", ctypes.c_uint64), ("value", ctypes.c_uint64))


def without(features: str) -> list[str]:
    """Return the words to put before a command."""
    return [sys.executable, "-IS", __file__, features]


def require(result: int, what: str) -> None:
    if result != 0:
        sys.exit(f"limited_host: {what} failed")


def hide_proc() -> None:
    libc = ctypes.CDLL(None)
    require(libc.unshare(CLONE_NEWNS), "creating a mount namespace")
    require(libc.mount(None, b"/", None, MS_REC_PRIVATE, None), "making the mounts private")
    require(libc.mount(b"none", b"/proc", b"tmpfs", MS_RDONLY, None), "hiding /proc")


def refuse(refusals: list[Refusal]) -> None:
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
    for name, error, conditions in refusals:
        array = (Condition * len(conditions))(*(Condition(index, MASKED_EQUAL, mask, value) for index, mask, value in conditions))
        number = seccomp.seccomp_syscall_resolve_name(name.encode())
        require(seccomp.seccomp_rule_add_array(context, FAIL | error, number, len(array), array), f"refusing {name}")
    require(seccomp.seccomp_load(context), "loading the filter")


def main() -> None:
    features = sys.argv[1].split("+")
    if "proc" in features:
        hide_proc()
    refuse([refusal for feature in features if feature != "proc" for refusal in REFUSALS[feature]])
    os.execvp(sys.argv[2], sys.argv[2:])


if __name__ == "__main__":
    main()
