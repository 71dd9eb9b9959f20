"""The comparison of a reshare's hello messages, which tells callers how their calls differ."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Any

from keys.sessions.faults import HellosDiffer
from mpc.envelope import open_body, session_of
from mpc.errors import Malformed
from mpc.identity import encode_keygen_id
from mpc.protocol import Frame
from mpc.wire import Hello, ReshareFields, decode
from reshare.protocol.upgrades import UpgradeRequired, is_outdated

# Causes come before their effects. For example, a wrong key also changes the party list, because each key has its own
# keygen id, and a party adds itself to the list.
_FIELDS = ("scheme", "public_key", "gid", "new_identities", "new_t", "deletions_required")


def compare_hellos(own: Frame, others: Iterable[Frame]) -> None:
    """Raise UpgradeRequired, or HellosDiffer for the first parameter that differs.

    Ignore hellos that were not signed for this room.
    """
    room = session_of(own)
    stated = {frame.sender: hello for frame in (*others, own) if (hello := _hello_in(frame, room)) is not None}
    if outdated := [party for party, (protocol, _) in stated.items() if is_outdated(protocol)]:
        raise UpgradeRequired(outdated)
    for name in _FIELDS:
        parties_by_value: dict[Any, list[str]] = defaultdict(list)
        for party, (_, fields) in stated.items():
            if (value := getattr(fields, name)) is not None:
                parties_by_value[value].append("this party" if party == own.sender else encode_keygen_id(party))
        if len(parties_by_value) > 1:
            raise HellosDiffer(name, _describe(parties_by_value))


def _hello_in(frame: Frame, room: bytes) -> tuple[str, ReshareFields] | None:
    """Return the protocol's name and the parameters that a hello states."""
    if (content := open_body(frame, "hello", room)) is None:
        return None
    try:
        hello = decode(Hello, content)
        return hello.protocol, decode(ReshareFields, hello.fields)
    except Malformed:
        return None


def _describe(parties_by_value: dict[Any, list[str]]) -> str:
    """List the groups of parties that agree, the largest first.

    Only numbers are quoted, so that a caller sees neither a stranger's text nor the public key of an unrelated key.
    """
    groups: list[str] = []
    for value, parties in sorted(parties_by_value.items(), key=lambda group: -len(group[1])):
        placeholder = "another" if groups else "one"
        groups.append(f"{value if isinstance(value, int) else placeholder} at {', '.join(sorted(parties))}")
    return "; ".join(groups)
