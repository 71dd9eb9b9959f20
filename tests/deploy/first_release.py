"""The directory of an installation of the first release, as its documents described it."""

from pathlib import Path

COMPOSE = Path(__file__).resolve().parents[2] / "deploy/first_compose.yaml"
VARIABLES = {
    "VERTEX_NAME": "vertex-1",
    "VERTEX_PUBLIC_URL": "https://vertex.example.org",
    "VERTEX_ALLOWED_HOSTS": "vertex.example.org,127.0.0.1",
    "VERTEX_SECRET_KEY": "1a" * 32,
    "VERTEX_ADMIN_TOKEN": "2b" * 32,
    "VERTEX_METRICS_TOKEN": "",
    "VERTEX_MASTER_KEY": "3c" * 32,
    "VERTEX_KEYSTORE_UNCOPIED": "0",
    "VERTEX_RELAY_URL": "http://relay:8900",
    "VERTEX_RELAY_API_KEY": "4d" * 32,
    "RELAY_API_KEYS": f"{'4d' * 32},{'5e' * 32}",
    "VERTEX_PROXIES": "0",
    "VERTEX_WEBHOOK_HOSTS": "",
    "POSTGRES_PASSWORD": "6f" * 32,
    "VERTEX_APP_PASSWORD": "7a" * 32,
    "REDIS_PASSWORD": "8b" * 32,
}


def write(directory: Path, edits: dict[str, str] | None = None, **variables: str) -> Path:
    """Write compose.yaml, in which each key of `edits` is replaced by its value, and `.env`. Return the directory."""
    compose = COMPOSE.read_text()
    for written, edited in (edits or {}).items():
        assert written in compose
        compose = compose.replace(written, edited)
    directory.mkdir()
    (directory / "compose.yaml").write_text(compose)
    lines = [f"{name}={value}\n" for name, value in (VARIABLES | variables).items()]
    (directory / ".env").write_text("".join(["# Each secret of its own\n", *lines]))
    return directory
