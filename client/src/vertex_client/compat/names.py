"""Earlier names, as aliases of today's. After renaming something public, add a line to `RENAMED`."""

import inspect
from collections.abc import Sequence
from typing import Any, TypeVar

from vertex_client import access, answers, calls, decoding, exchange
from vertex_client.quorum import Progress, Quorum, changing, finding, keys, members, move_requests, moving, together
from vertex_client.routes import reshares
from vertex_client.routes.keys import KeyRoutes
from vertex_client.vertex import AsyncVertex, Vertex

T = TypeVar("T")

# The module or class, the earlier name, and today's name.
RENAMED: tuple[tuple[Any, str, str], ...] = (
    (Vertex, "finished", "wait_for_operation"),
    (AsyncVertex, "finished", "wait_for_operation"),
    (KeyRoutes, "give_key_receipts", "send_key_receipts"),
    (reshares.ReshareRoutes, "give_reshare_receipts", "send_reshare_receipts"),
    (Quorum, "look", "reload"),
    (Quorum, "unfinished", "unfinished_reshares"),
    (Quorum, "carry_receipts", "copy_receipts"),
    (members.Members, "look", "reload"),
    (changing.Changing, "unfinished", "unfinished_reshares"),
    (changing.Changing, "carry_receipts", "copy_receipts"),
    (Progress, "of", "from_views"),
    (Progress, "new", "new_vertices"),
    (Progress, "knowing", "informed"),
    (Progress, "waits", "waiting_for"),
    (answers.reshares, "Decision", "DecisionOption"),
    (calls, "given", "without_none"),
    (decoding, "nothing", "read_nothing"),
    (exchange, "NEVER_LEFT", "NOT_SENT"),
    (keys, "assemble", "group_by_generation"),
    (keys, "current", "current_generation"),
    (members, "Ask", "VertexCall"),
    (members, "agreed", "require_agreement"),
    (reshares, "Part", "Participation"),
    (together, "together", "call_all"),
)

# The earlier module, today's module, and the name.
MOVED: tuple[tuple[Any, Any, str], ...] = (
    (exchange, access, "CONNECT_TIMEOUT"),
    (exchange, access, "RETRIES"),
    (exchange, access, "TIMEOUT"),
    (keys, finding, "current_generation"),
    (moving, move_requests, "IN_ONE_REQUEST"),
)


async def _ask(
    self: members.Members, at: Sequence[str] | None, ask: members.VertexCall[T], *, one_protocol: bool = False
) -> together.Answers[T]:
    """Call these vertices in parallel, as `call_each` does."""
    return await self.call_each(at, ask, one_protocol=one_protocol)


async def _room(self: members.Members, names: Sequence[str], size: int) -> str:
    """Create a room for `size` parties at the first of these vertices, and return its uuid."""
    made = await self.call_each(names[:1], lambda _, vertex: vertex.create_room(size))
    return made.all("create-room")[names[0]].room_uuid


def add_earlier_names() -> None:
    """Add the earlier names to their modules and classes."""
    for earlier_module, module, name in MOVED:
        setattr(earlier_module, name, getattr(module, name))
    for owner, earlier, name in RENAMED:
        setattr(owner, earlier, inspect.getattr_static(owner, name))
    for earlier, method in (("ask", _ask), ("room", _room)):
        setattr(members.Members, earlier, method)
