"""Hosts in Linux network namespaces, with delayed and silently dropped packets between them.

    vertices' hosts ── router ── wirefilter ── distant hosts

The router is a new namespace without a route out, which the calling thread enters, so nothing touches the machine's
own network. The hosts reach the router's loopback servers at `SERVERS`. Everything ends with this process at the
latest. It needs root, and Debian's packages in `PROGRAMS`.
"""

import ctypes
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

from cluster.embedded import until
from cluster.process import Child, StartError, base_env, die_with_parent, spawn

PROGRAMS = {"nft": "nftables", "wirefilter": "vde-wirefilter", "vde_plug": "vdeplug", "ip": "iproute2"}
SERVERS = "10.99.0.1"
CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


@dataclass(frozen=True)
class Host:
    """A network namespace. `prefix` runs a command in it; the router's is empty."""

    name: str
    address: str
    prefix: Sequence[str] = field(default=(), repr=False)

    def run(self, *command: str, text: str | None = None) -> str:
        """Run a command with this standard input, and return its output. Raise StartError if it fails."""
        argv = [*self.prefix, *command]
        done = subprocess.run(argv, input=text, capture_output=True, text=True, timeout=60, check=False)
        if done.returncode:
            raise StartError(f"{command[0]} failed on {self.name}: {done.stderr}")
        return done.stdout

    def ip(self, *commands: str) -> None:
        self.run("ip", "-batch", "-", text="\n".join(commands) + "\n")

    def sysctl(self, name: str, value: int) -> None:
        """Change one of this namespace's settings under `net`, such as `ipv4.ip_forward`."""
        self.run("tee", f"/proc/sys/net/{name.replace('.', '/')}", text=str(value))

    def ports_to(self, address: str, port: int) -> list[int]:
        """Return the local ports of this host's open connections to a server."""
        lines = self.run("ss", "--no-header", "--tcp", "--numeric", "state", "established", "dst", f"{address}:{port}")
        return [int(line.split()[2].rpartition(":")[2]) for line in lines.splitlines()]


class Network:
    """The router and its hosts, which exist until `stack` closes. Create it in the main thread."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        if missing := [package for program, package in PROGRAMS.items() if not shutil.which(program)]:
            raise StartError(f"a test network needs further packages: apt-get install {' '.join(missing)}")
        self._folder, self._numbers = folder, count(1)
        self._wires: list[subprocess.Popen[bytes]] = []
        self._names: dict[str, str] = {}
        stack.enter_context(_new_namespace())
        self._stack = stack.enter_context(ExitStack())  # for later hosts too, even after `stack.pop_all()`
        self.router = Host("router", SERVERS)
        self.router.ip("link set lo up", f"address add {SERVERS}/24 dev lo")
        self.router.sysctl("ipv4.ip_forward", 1)
        self.router.sysctl("ipv4.conf.default.route_localnet", 1)
        forward = f"type nat hook prerouting priority dstnat; ip daddr {SERVERS} dnat to 127.0.0.1;"
        self.router.run("nft", "-f", "-", text=_table("servers", forward))
        (folder / "nsswitch.conf").write_text("passwd: files\ngroup: files\nhosts: files\n")  # no host asks DNS
        self.name("127.0.0.1", "localhost")

    def name(self, address: str, name: str) -> None:
        """Let a name resolve to this address on all hosts, from now on."""
        self._names[name] = address
        lines = "".join(f"{target} {known}\n" for known, target in self._names.items())
        path = self._folder / "hosts"
        path.touch()
        with path.open("r+") as file:  # in place and never empty, because the hosts have mounted this file
            file.write(lines.ljust(4096))

    def add_host(self, name: str, *, is_distant: bool = False) -> Host:
        """Add a host. All its packets are subject to `delay` if it is distant, except those to `SERVERS`."""
        number, ready = next(self._numbers), self._folder / f"{name}.ready"
        ready.unlink(missing_ok=True)
        script = 'for f in hosts nsswitch.conf; do mount --bind "$0/$f" "/etc/$f"; done; touch "$1"; exec sleep inf'
        holder = self.start(name, "unshare", "--net", "--mount", "sh", "-ec", script, self._folder, ready)
        until(ready.exists, holder)
        prefix = ("nsenter", f"--target={holder.pid}", "--net", "--mount", f"--wd={Path.cwd()}")
        host = Host(name, f"10.{2 if is_distant else 1}.{number}.2", prefix)
        host.ip("link set lo up")
        self.router.ip(f"link add near{number} type veth peer name near netns {holder.pid}")
        self._connect(host, f"near{number}", "near", f"10.1.{number}", SERVERS if is_distant else "default")
        if is_distant:
            self._lay_wire(number)
            self.router.ip(f"link set end{number} netns {holder.pid}")
            self._connect(host, f"far{number}", f"end{number}", f"10.2.{number}", "default")
        return host

    def _connect(self, host: Host, outer: str, inner: str, subnet: str, destination: str) -> None:
        self.router.ip(f"address add {subnet}.1/24 dev {outer}", f"link set {outer} up")
        route = f"route add {destination} via {subnet}.1 congctl cubic"  # Linux's usual choice, whatever this kernel's
        host.ip(f"address add {subnet}.2/24 dev {inner}", f"link set {inner} up", route)

    def _lay_wire(self, number: int) -> None:
        """Join two new TAP devices by wirefilter. Its syntax allows only one of them, so a hub holds the other."""
        hub = self._folder / f"hub{number}"
        plug = self.start(hub.name, "vde_plug", f"tap://far{number}", f"hub://{hub}")
        until((hub / "ctl").exists, plug)
        log = self._folder / f"wire{number}.log"
        command = ["wirefilter", "--vde-plug", f"{hub}:tap://end{number}"]
        with log.open("wb") as output:
            wire = subprocess.Popen(
                command,
                stdin=subprocess.PIPE,  # its console
                stdout=output,
                stderr=output,
                bufsize=0,
                start_new_session=True,
                preexec_fn=die_with_parent(signal.SIGKILL),  # noqa: PLW1509
            )
        self._stack.enter_context(wire)
        self._stack.callback(wire.kill)
        self._wires.append(wire)
        until(lambda: f"end{number}" in self.router.run("ip", "link"), Child("wirefilter", wire, log))

    def start(self, name: str, *command: str | Path, **env: str) -> Child:
        """Start a process that ends with the network."""
        log = self._folder / f"{name}.log"
        child = spawn(name, command, log=log, env=base_env() | env, death_signal=signal.SIGKILL)
        self._stack.callback(child.kill)
        return child

    def delay(self, milliseconds: int) -> None:
        """Delay each packet to and from the distant hosts."""
        for wire in self._wires:
            assert wire.stdin is not None
            wire.stdin.write(f"delay {milliseconds}\n".encode())

    @contextmanager
    def cut(self, host: Host, address: str, port: int, *, only: Sequence[int] = ()) -> Iterator[None]:
        """Drop all packets between a host and a server, or `only` those of these local ports.

        Each side drops what it receives, so no sender gets an error.
        """
        name, ports = f"cut{next(self._numbers)}", ", ".join(map(str, only)) or "1-65535"
        rules = {
            self.router: f"ip saddr {host.address} tcp sport {{ {ports} }} ip daddr {address} tcp dport {port}",
            host: f"ip saddr {address} tcp sport {port} tcp dport {{ {ports} }}",
        }
        with ExitStack() as heal:
            for where, rule in rules.items():
                chain = f"type filter hook prerouting priority raw; {rule} drop;"
                where.run("nft", "-f", "-", text=_table(name, chain))
                heal.callback(where.run, "nft", "delete", "table", name)
            yield


def _table(name: str, chain: str) -> str:
    return f"table ip {name} {{\n chain rules {{\n {chain}\n }}\n}}\n"


@contextmanager
def _new_namespace() -> Iterator[None]:
    """Move this thread, and the threads and processes that it starts, into a new network namespace."""
    with open("/proc/thread-self/ns/net", "rb") as original:
        if _libc.unshare(CLONE_NEWNET):
            raise StartError(f"a test network needs root: {os.strerror(ctypes.get_errno())}")
        try:
            yield
        finally:
            _libc.setns(original.fileno(), CLONE_NEWNET)
