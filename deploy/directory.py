"""The directory with the files of one installation.

Everything is generated at once to avoid manual mistakes, so access to the directory is access to the vertex. Secrets
are files because `docker inspect` shows variables. The proxy is HAProxy because Caddy and nginx retry GET requests,
which can create keys here. Backups use `pg_receivewal` because `archive_command` waits for whole files and could lose a
minute of shares. Images use tags so that each pull brings security updates. Vertices receive the relay's certificate
with their key, so nothing is trusted on first use. `init` sets `VERTEX_PROXIES` because a vertex can't detect a proxy.
"""

import fcntl
import os
import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from vertex_input import values
from vertex_input.files import read_text

from deploy.credentials import redis_user, self_signed
from deploy.questions import InvalidAnswer, host_of
from server.settings.env_files import read_env
from vertex.version import VERSION

PACKAGES = Path(__file__).resolve().parent.parent  # a checkout, or site-packages
# The version of the directory's layout, which the file `format` contains. A directory without that file has format 1.
FORMAT = 1
FORMAT_FILE = "format"
# Git's patterns for all files that can contain secrets. An installation is often in a checkout, or below one.
PRIVATE = ("/secrets/", "/vertices/", "/*first-release*/", "/*.env", "/redis.conf", "/compose.override.yaml")
SYSCTLS = Path("/proc/sys")
_SYSCTL_LINE = re.compile(r"(?m)^ *sysctls: \{ ([\w.]+): .*\n")


def check_format(directory: Path) -> None:
    """Raise InvalidAnswer if this release can't read the layout of an existing directory."""
    path = directory / FORMAT_FILE
    text = values.unquoted(read_text(path)) if path.exists() else "1"
    if not re.fullmatch(r"[1-9][0-9]{0,8}", text):
        raise InvalidAnswer(f"{path} must contain the directory's format number: restore it from your copy")
    if int(text) > FORMAT:
        raise InvalidAnswer(
            f"{directory} has format {int(text)}, but vertex {VERSION} reads only formats up to {FORMAT}: "
            "use the newer release that wrote it"
        )


def check_is_below(directory: Path) -> None:
    """Raise InvalidAnswer for a directory outside the working directory, because a container would not keep it."""
    if not directory.resolve().is_relative_to(Path.cwd()):
        raise InvalidAnswer(f"{directory} is not in the current directory: change to its parent directory first")


def check_new(directory: Path) -> None:
    """Raise InvalidAnswer if the directory contains files, is in a package, or isn't below the working directory.

    Existing files may contain secrets that are in use.
    """
    check_is_below(directory)
    if any((parent / "__init__.py").exists() for parent in directory.resolve().parents):
        raise InvalidAnswer(
            f"{directory} is inside a Python package, where a build could pack its secrets: choose a directory outside "
            "the checkout"
        )
    if directory.exists() and (not directory.is_dir() or any(directory.iterdir())):
        raise InvalidAnswer(f"{directory} exists and is not empty: choose a new directory")


@contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Keep other commands from changing an existing directory. Raise InvalidAnswer if one does so already."""
    if not directory.is_dir():
        raise InvalidAnswer(f"{directory} is not a directory: specify an installation's directory")
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InvalidAnswer(f"another update of {directory} is running: wait for it to finish") from None
        yield
    finally:
        os.close(descriptor)


def write(directory: Path, files: Mapping[str, str], copies: Sequence[str]) -> None:
    """Create the directory of an installation. If this fails, no directory is left.

    `files` maps names to contents. `copies` contains the paths of files to copy from PACKAGES. Only the owner can
    enter the directory. The files in it are readable for all, because containers run as other users.
    """
    directory.parent.mkdir(parents=True, exist_ok=True)
    unfinished = Path(tempfile.mkdtemp(prefix=f".{directory.name}-", dir=directory.parent))  # mkdtemp sets mode 700
    try:
        put(unfinished, {**ignore_file(unfinished), **release_files(copies), **files, FORMAT_FILE: str(FORMAT)})
        unfinished.replace(directory)
    except BaseException:
        shutil.rmtree(unfinished, ignore_errors=True)
        raise


def release_files(copies: Sequence[str]) -> dict[str, str]:
    """Return the names in an installation and the contents of these files of PACKAGES.

    A container doesn't start if Compose sets a sysctl that it lacks. `init` runs in one too, so it leaves those out.
    """
    return {Path(each).name: _SYSCTL_LINE.sub(_if_supported, (PACKAGES / each).read_text("utf-8")) for each in copies}


def _if_supported(line: re.Match[str]) -> str:
    return line[0] if SYSCTLS.joinpath(*line[1].split(".")).exists() else ""


def ignore_file(directory: Path) -> dict[str, str]:
    """Return the name and the text of the directory's .gitignore, to which the PRIVATE patterns are added."""
    path = directory / ".gitignore"
    lines = read_text(path).splitlines() if path.exists() else []
    return {path.name: "\n".join([*lines, *(pattern for pattern in PRIVATE if pattern not in lines)])}


def put(directory: Path, files: Mapping[str, str]) -> None:
    """Write or replace files in their order. Each is complete and on the disk before the next one is written."""
    for name, content in files.items():
        path = directory / name
        if not path.parent.exists():
            path.parent.mkdir()
            path.parent.chmod(0o755)
            flush(directory)
        unfinished = path.with_name(f".{path.name}.unfinished")
        unfinished.write_text(content if content.endswith("\n") or not content else f"{content}\n", "utf-8")
        unfinished.chmod(0o644)
        flush(unfinished)
        unfinished.replace(path)
        flush(path.parent)


def flush(path: Path) -> None:
    """Wait until a file, or the names in a directory, are on the disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def env_file(settings: Mapping[str, str], comment: str = "") -> str:
    """Return the text of a file with environment variables. Single quotes protect a `$` in a value."""
    lines = [f"{name}='{value}'" for name, value in settings.items()]
    return "\n".join([*([f"# {comment}"] if comment else []), *lines, ""])


def with_variables(text: str, variables: Mapping[str, str | None]) -> str:
    """Return the text of a file of environment variables, with these values set. None removes a variable."""
    for name, value in variables.items():
        line = "" if value is None else env_file({name: value})
        pattern = rf"(?m)^[ \t]*(export[ \t]+)?{name}[ \t]*=.*\n?"
        text, count = re.subn(pattern, line.replace("\\", "\\\\"), text)
        if not count:
            text = "\n".join([*text.splitlines(), line])
    return text


def common_files(
    *, name: str, url: str, days: int, service: str, max_body: int, redis: str, redis_password: str
) -> dict[str, str]:
    """Return the files for compose, Redis and the proxy, which a vertex and a relay both need.

    The certificate is valid for `days`. The proxy forwards requests of up to `max_body` bytes to `service` (name:port).
    `redis` contains further lines for redis.conf.
    """
    host = host_of(url)
    certificate, key = self_signed(host, days)
    port = url.removeprefix(f"https://{host}").removeprefix(":") or "443"
    # The name of the compose project contains the port, so that several relays can run on one host.
    project = name if port == "443" else f"{name}-{port}"
    return {
        ".env": env_file(
            {"COMPOSE_PROJECT_NAME": project, "VERTEX_IMAGE": f"vertex:{VERSION}", "HOST": host, "HTTPS_PORT": port}
        ),
        "proxy.env": env_file({"PROXY_SERVICE": service, "PROXY_MAX_BODY": str(max_body)}),
        "redis.conf": f"{redis_user(redis_password)}\nmaxmemory-policy noeviction\ndir /data\n{redis}\n",
        "secrets/redis_url": f"redis://:{redis_password}@redis:6379/0",
        "secrets/certificate": certificate,
        "secrets/certificate_key": key,
    }


def url_of(directory: Path) -> str:
    """Return the public URL of an existing installation."""
    variables = read_env(read_text(directory / ".env"), ".env")
    host, port = variables.get("HOST"), variables.get("HTTPS_PORT")
    if not (host and port):
        raise InvalidAnswer(f"{directory / '.env'} lacks HOST or HTTPS_PORT: add them")
    return f"https://{host}" if port == "443" else f"https://{host}:{port}"


def about_certificate(directory: Path, readers: str = "the proxy") -> list[str]:
    """Return lines that tell the operator how to replace the self-signed certificate."""
    return [
        "Its certificate is self-signed. To use one from a public CA, replace",
        f"certificate and certificate_key in {directory}/secrets, and restart {readers}.",
    ]
