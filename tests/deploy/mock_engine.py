"""A mock of the Docker Engine API, with the routes of Compose's `pull`, `up`, `rm` and `down`. It runs nothing."""

import json
import re
import secrets
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Lock
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

API_VERSION = "1.47"
SERVICE = "com.docker.compose.service"
Json = dict[str, Any]


def new_image() -> str:
    return f"sha256:{secrets.token_hex(32)}"


class MockEngine(ThreadingHTTPServer):
    """An engine on a loopback port. `images` and `registry` map the names of local and pullable images to their ids."""

    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.lock = Lock()
        self.images: dict[str, str] = {}
        self.registry: dict[str, str] = {}
        self._objects: dict[str, dict[str, Json]] = {"containers": {}, "networks": {}, "volumes": {}}

    def running(self) -> dict[str, str]:
        """Return the image id of each running service."""
        containers = self._objects["containers"].values()
        return {each["Labels"][SERVICE]: each["ImageID"] for each in containers if each["State"] == "running"}

    def create_volume(self, name: str) -> None:
        self._create("volumes", name, {"Labels": {}})

    def volumes(self) -> set[str]:
        return set(self._objects["volumes"])

    def respond(self, method: str, path: list[str], query: dict[str, str], body: Json) -> object:
        """Return the body of the response. Raise KeyError for an unknown object or route."""
        match method, path:
            case _, ["_ping" | "version" | "info"]:
                return {"ApiVersion": API_VERSION, "Version": "27.5.1", "OSType": "linux"}
            case "POST", ["images", "create"]:
                image = f"{query['fromImage'].removeprefix('docker.io/library/')}:{query['tag']}"
                self.images[image] = self.registry[image]
                return {"status": "Downloaded newer image"}
            case "GET", ["images", *name, "json"]:
                return {"Id": self._image("/".join(name)), "Config": {}, "Os": "linux", "Architecture": "amd64"}
            case "POST", [kind, "create"]:
                return self._create(kind, query.get("name") or body["Name"], body)
            case "GET", [kind] | [kind, "json"]:
                filters = json.loads(query.get("filters", "{}"))
                found = [each for each in self._objects[kind].values() if _matches(each, filters)]
                return {"Volumes": found} if kind == "volumes" else found
            case "GET", [kind, key]:
                return self._objects[kind][key]
            case "DELETE", [kind, key]:
                return self._objects[kind].pop(key)
            case _, ["containers", key, action]:
                return _act(self._objects["containers"][key], action, query)
        raise KeyError(path)

    def _image(self, name: str) -> str:
        return self.images[name.removeprefix("docker.io/library/")]

    def _create(self, kind: str, name: str, body: Json) -> Json:
        created = body | {"Id": name, "Name": name}
        if kind == "containers":
            networks = {each: {"NetworkID": each} for each in body["NetworkingConfig"]["EndpointsConfig"]}
            created |= {
                "Id": secrets.token_hex(32),
                "Names": [f"/{name}"],
                "ImageID": self._image(body["Image"]),
                "State": "created",
                "Config": body,
                "NetworkSettings": {"Networks": networks},
                "Mounts": [
                    {"Type": "volume", "Name": source, "Destination": target}
                    for source, target, *_ in (each.split(":") for each in body["HostConfig"]["Binds"] or ())
                    if source in self._objects["volumes"]
                ],
            }
        self._objects[kind][created["Id"]] = created
        return created


def _matches(item: Json, filters: Json) -> bool:
    labels = {*item["Labels"], *(f"{name}={value}" for name, value in item["Labels"].items())}
    return labels.issuperset(filters.get("label", ())) and all(name in item["Name"] for name in filters.get("name", ()))


def _act(container: Json, action: str, query: dict[str, str]) -> Json:
    """Apply an action to a container, and describe it. Every container is healthy, and `migrate` succeeds at once."""
    if action == "start":
        container["State"] = "exited" if container["Labels"][SERVICE] == "migrate" else "running"
    elif action == "stop":
        container["State"] = "exited"
    elif action == "rename":
        container |= {"Name": query["name"], "Names": [f"/{query['name']}"]}
    elif action != "json":
        raise KeyError(action)
    return container | {"State": {"Status": container["State"], "ExitCode": 0, "Health": {"Status": "healthy"}}}


class _Handler(BaseHTTPRequestHandler):
    server: MockEngine

    def _serve(self) -> None:
        url = urlsplit(self.path)
        path = re.sub(r"^/(v[\d.]+/)?", "", unquote(url.path)).split("/")
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            with self.server.lock:
                status, text = (
                    200,
                    json.dumps(self.server.respond(self.command, path, dict(parse_qsl(url.query)), body)),
                )
        except KeyError as error:
            status, text = 404, json.dumps({"message": f"not found: {error}"})
        self.send_response(status)
        self.send_header("Api-Version", API_VERSION)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(text.encode())

    do_HEAD = do_GET = do_POST = do_DELETE = _serve

    def log_message(self, *_: object) -> None:
        """Keep requests out of the tests' output."""
