"""Starts a command as one kind of parent does, and prints its process ID and then each of its wait statuses.

    job_parent.py REPORT_FD KIND COMMAND...

A "service" has no terminal. A "shell" runs it as a job on the terminal of descriptor 0, and SIGUSR1 stands for fg. Under "ssh",
the command leads that terminal's session.
"""

import fcntl
import os
import resource
import signal
import sys
import termios


def hand_down_unusual_state():
    for number in (signal.SIGTTOU, signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    for number in (signal.SIGUSR2, signal.SIGCHLD):
        signal.signal(number, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_SETMASK, [signal.SIGALRM])
    resource.setrlimit(resource.RLIMIT_NOFILE, (300, 900))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    os.umask(0o027)
    for fd in (3, 9):
        os.dup2(os.open("/dev/zero", os.O_RDONLY), fd)
        os.set_inheritable(fd, True)


def become_command(kind, words):
    if kind == "shell":
        os.setpgid(0, 0)
        os.tcsetpgrp(0, os.getpid())
    else:
        os.setsid()
    if kind == "ssh":
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    hand_down_unusual_state()
    os.execvp(words[0], words)


def main():
    report, kind = os.fdopen(int(sys.argv[1]), "w", buffering=1), sys.argv[2]
    os.set_inheritable(report.fileno(), False)
    for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
        signal.signal(number, signal.SIG_IGN if number == signal.SIGTTOU else signal.SIG_DFL)
    if kind == "shell":
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    pid = os.fork()
    if pid == 0:
        become_command(kind, sys.argv[3:])
    signal.signal(signal.SIGUSR1, lambda *_: (os.tcsetpgrp(0, pid), os.killpg(pid, signal.SIGCONT)))
    print(pid, file=report)
    while os.WIFSTOPPED(status := os.waitpid(pid, os.WUNTRACED)[1]):
        if kind == "shell":
            os.tcsetpgrp(0, os.getpgrp())
        print("suspended by", os.WSTOPSIG(status), file=report)
    print("ended with", os.waitstatus_to_exitcode(status), file=report)


main()
