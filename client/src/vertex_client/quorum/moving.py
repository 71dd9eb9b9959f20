"""Moves of many keys from one vertex to another, after one decision at each vertex."""

import asyncio
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, TypeVar

from vertex_client import arguments
from vertex_client.answers import BackupsDecision, Move, MovedKey, NewKey
from vertex_client.errors import NOT_WAITED_FOR, MoveRejected, QuorumError
from vertex_client.quorum.changing import POLL, Changing
from vertex_client.quorum.finding import held_by
from vertex_client.quorum.keys import Key, group_by_generation
from vertex_client.quorum.move_requests import MoveRequests
from vertex_client.quorum.together import Answers
from vertex_client.routes.reshares import WantedKey
from vertex_client.vertex import AsyncVertex

S = TypeVar("S")
T = TypeVar("T")
AT_ONCE = 10  # maximum number of keys whose shares are made at the same time; a vertex votes for no more at a time
PROOF_FORMAT = "vertex-moves/1"
UNDER_WAY = frozenset({"moving", "stored", "committed"})


@dataclass(frozen=True)
class MoveProgress:
    """The progress of a move.

    * `undecided`: the vertices whose operators have not approved the move yet.
    * `stages`: the number of keys in each stage.
    * `waits_for`: for each vertex, the number of keys that wait for the deletion of its old share.
    * `failures`: the reasons why keys were refused or have failed, by public key.
    * `backups_decisions`: by vertex, the decisions in which operators must state that old backups are destroyed.
    * `held_for`: the new holders that are lost or don't respond, so that old shares are kept.
    """

    undecided: Sequence[str]
    stages: Mapping[str, int]
    waits_for: Mapping[str, int]
    failures: Mapping[str, str]
    backups_decisions: Mapping[str, Sequence[BackupsDecision]] = field(default_factory=dict)
    held_for: Sequence[str] = ()

    @property
    def ended(self) -> bool:
        """True if every key was moved, refused or has failed."""
        return not (self.undecided or ({"waiting"} | UNDER_WAY) & self.stages.keys())


@dataclass(frozen=True)
class _Plan:
    """A key with the vertices of its new quorum. `key_ids` and `keygen_ids` have all parties, by vertex.

    `joined` are the parties that join.
    """

    key: Key
    to: Sequence[str]
    joined: Mapping[str, NewKey]
    key_ids: Mapping[str, str]
    keygen_ids: Mapping[str, str]

    @property
    def new_parties(self) -> tuple[str, ...]:
        return tuple(sorted(self.keygen_ids[name] for name in self.to))

    def wanted(self, at: str, policies: Sequence[dict[str, object]], facts: Sequence[Mapping[str, Any]]) -> WantedKey:
        """Return the request to the vertex `at`. `policies` and `facts` are those of the old quorum."""
        key: WantedKey = {
            "key_id": self.key_ids[at],
            "keygen_ids": self.new_parties,
            "new_threshold": self.key.threshold,
        }
        if at not in self.key.names:
            key["old_keygen_ids"], key["old_threshold"] = self.key.parties, self.key.threshold
            key["public_key"], key["policies"] = self.key.public_key, policies
            if kits := {kit_id: kit for each in facts for kit_id, kit in each.get("kits", {}).items()}:
                key["kits"] = list(kits.values())
            if any(each.get("restored") for each in facts):
                key["restored"] = True
        return key


class Moving(Changing):
    """Calls that move many keys."""

    async def keys_at(self, leaving: str, public_keys: Sequence[str] = (), *, absent: bool = False) -> list[Key]:
        """Return the keys that a vertex holds, or those whose public keys begin with one of `public_keys`.

        An absent vertex need not answer. Its keys are then those with a party that no other vertex has.
        """
        absent = arguments.switch("absent", absent)
        if leaving not in self.vertices and not (absent and public_keys):
            advice = ". Specify the keys that it held" if absent else ""
            raise ValueError(f"there is no vertex {leaving}; choose from {', '.join(self.vertices)}{advice}")
        listed = await self._listed()
        gone = absent and leaving not in listed.answers
        failures = {name: error for name, error in listed.failures.items() if not (gone and name == leaving)}
        generations = group_by_generation(Answers(listed.answers, failures).all("keys"))
        return held_by(generations, leaving, public_keys, gone=gone)

    async def move(
        self, keys: Sequence[Key], leaving: str, joining: str, *, absent: bool = False, timeout: float | None = None
    ) -> AsyncIterator[MoveProgress]:
        """Move keys from the vertex `leaving` to the vertex `joining`. Yield the progress until every key has moved.

        If both are the same vertex, all parties get new shares, and the quorums stay the same.

        First, ask the operators of each vertex, and wait until they have approved. After an interruption, repeat the
        call: it continues with the keys that are left. Set `absent` if the leaving vertex takes no part. It may then be
        missing in `vertices`.

        A key that can't move is among the `failures`, and stops no other. Raises TimeoutError after `timeout` seconds.
        What has begun then goes on.
        """
        deadline = time.monotonic() + arguments.wait("timeout", timeout) if timeout is not None else float("inf")
        absent = arguments.switch("absent", absent)
        away = (leaving,) if absent else ()
        known = {key.public_key: key for key in await self._latest(self.vertex(joining))}
        failures: dict[str, str] = {}
        left = []
        for key in keys:
            latest = known.get(key.public_key)
            if latest and (latest.stage in UNDER_WAY or has_moved(key, latest, leaving, joining)):
                continue
            if reason := _why_not(key, leaving, joining, absent):
                failures[key.public_key] = reason
            else:
                left.append(key)

        async def plan(key: Key) -> _Plan | None:
            try:
                return await self._plan(key, leaving, joining)
            except QuorumError as error:
                if set(error.err_types.values()) != {"bad_request_params"}:
                    raise
                failures[key.public_key] = _cause(error)  # for example, no key of this scheme could sign there
                return None

        plans = [each for each in await _few_at_once(plan, left) if each is not None]
        asked = await self._ask(plans, joining, away, failures)
        last: MoveProgress | None = None
        while undecided := [name for name, ids in asked.items() if not await self._approved(name, ids)]:
            now = MoveProgress(undecided, {"waiting": len(plans)}, {}, {})
            if now != last:
                yield now
            last = now
            await _pause(deadline, POLL)
        for name in asked:  # a key that has changed before the approval is refused
            failures |= _refused(await self._latest(self.vertex(name)), plans)
        plans = [plan for plan in plans if plan.key.public_key not in failures]
        begun = asyncio.ensure_future(self._reshare_all(plans, away, failures))
        try:
            ended = False
            while not ended:
                tried = begun.done()  # before that, the vertices may still report earlier failures
                if tried:
                    begun.result()  # raises the error, if there was one
                states = await self._latest(self.vertex(joining))
                now = _progress(states, {key.public_key for key in keys}, failures, tried=tried)
                if tried and "stored" in now.stages:
                    now = await self._with_old_vertices(now, keys, states, away)
                if now != last:
                    yield now
                last, ended = now, tried and now.ended
                if not ended:
                    await _pause(deadline, POLL + len(keys) / 50)  # the answer is long if there are many keys
        finally:
            begun.cancel()

    async def proof(self, at: str) -> AsyncIterator[dict[str, object]]:
        """Yield what proves the moves that a vertex knows: each move with its decision, then its keys with receipts.

        `vertex verify_moves` checks it without a network.
        """
        vertex = self.vertex(at)
        async for move in self._moves(vertex, with_plans=True):
            if move.plan is not None and move.approved_at is None:
                continue  # it has moved no key, and may have no decision
            decision = await vertex.decision(move.decision_id or "")
            yield {"format": PROOF_FORMAT, "move_id": move.move_id, "vertex": at, "decision": decision}
            for key in move.keys:
                receipts = await vertex.reshare_receipts(key.rid) if key.rid else None
                yield {"move_id": move.move_id, "key": key, "receipts": receipts}

    async def _latest(self, vertex: AsyncVertex) -> list[MovedKey]:
        """Return the newest state of each key that a vertex was asked to move."""
        return _newest(await self._all_moves(vertex))

    async def _all_moves(self, vertex: AsyncVertex) -> list[Move]:
        return [move async for move in self._moves(vertex)]

    async def _with_old_vertices(
        self, progress: MoveProgress, keys: Sequence[Key], states: Sequence[MovedKey], away: Sequence[str]
    ) -> MoveProgress:
        """Add the reasons why old vertices don't vote for keys whose new shares are stored."""
        stored = {key.public_key for key in states if key.stage == "stored"} & {key.public_key for key in keys}
        old = [name for key in keys if key.public_key in stored for name in key.names if name not in away]
        found = await self.call_each(old, lambda _, vertex: self._all_moves(vertex))
        left_out = {
            key.public_key: f"{name}: {key.reason}"
            for name, moves in found.answers.items()
            for key in _newest(moves)
            if key.stage == "refused" and key.public_key in stored
        }
        decisions, held_for = defaultdict[str, list[BackupsDecision]](list), set[str]()
        for name, moves in found.answers.items():
            for move in (move for move in moves if any(key.public_key in stored for key in move.keys)):
                held_for.update(move.held_for)
                if move.backups_decision is not None:
                    decisions[name].append(move.backups_decision)
        failures = {**left_out, **progress.failures}
        return replace(progress, failures=failures, backups_decisions=dict(decisions), held_for=tuple(sorted(held_for)))

    async def _moves(self, vertex: AsyncVertex, *, with_plans: bool = False) -> AsyncIterator[Move]:
        """Yield the moves that a vertex's operators have not rejected, the oldest first.

        A move with a plan is left out by default, because a vertex runs its reshares, and the client must not.
        """
        async for line in vertex.each(AsyncVertex.moves(limit=1000)):
            if line.state != "rejected":
                move = await vertex.move(line.move_id)
                if with_plans or move.plan is None:
                    yield move

    async def _plan(self, key: Key, leaving: str, joining: str) -> _Plan:
        to = key.names if leaving == joining else [*(name for name in key.names if name != leaving), joining]
        parties = {share.vertex: (share.key_id, share.keygen_id) for share in key.shares}
        joined = await self._joining(key, [name for name in to if name not in parties])
        parties |= {name: (each.key_id, each.keygen_id) for name, each in joined.items()}
        ids = {name: key_id for name, (key_id, _) in parties.items()}
        return _Plan(key, to, joined, ids, {name: keygen_id for name, (_, keygen_id) in parties.items()})

    async def _ask(
        self, plans: Sequence[_Plan], joining: str, away: Sequence[str], failures: dict[str, str]
    ) -> dict[str, list[str]]:
        """Ask for each key's move where nobody has asked yet. Return the ids of the moves, by vertex.

        Add the reasons why vertices refuse keys to `failures`.
        """
        names = [name for name in dict.fromkeys(name for plan in plans for name in plan.key_ids) if name not in away]
        names.sort(key=joining.__eq__)  # the joining vertex comes last, because it needs the policies of the others
        asked: dict[str, list[str]] = {}
        policies: dict[str, list[dict[str, object]]] = {}
        facts = defaultdict[str, list[Mapping[str, Any]]](list)
        for name in names:
            mine = [plan for plan in plans if name in plan.key_ids and plan.key.public_key not in failures]
            wanted = {(plan.key_ids[name], plan.new_parties) for plan in mine}
            known, covered = [], set()
            async for move in self._moves(self.vertex(name)):
                # A key that has joined a quorum keeps its id, so its finished move looks like a refresh of it.
                unfinished = [key for key in move.keys if key.stage not in ("refused", "moved")]
                if found := {(key.key_id, key.keygen_ids) for key in unfinished} & wanted:
                    known.append(move)
                    covered |= found
            missing = [plan for plan in mine if (plan.key_ids[name], plan.new_parties) not in covered]
            by_id = {plan.key_ids[name]: plan for plan in missing}
            others = [other for other in names if other != name]
            requests = MoveRequests(self.vertex(name), partial(self._party_lists, others, by_id))
            await requests.send(
                [
                    plan.wanted(name, policies.get(plan.key.public_key, []), facts[plan.key.public_key])
                    for plan in missing
                ]
            )
            failures |= {by_id[key_id].key.public_key: f"{name}: {why}" for key_id, why in requests.too_large.items()}
            for move in requests.moves:
                failures |= _refused(move.keys, missing)
                known += [move] if move.state != "rejected" else []  # it is rejected if all keys are refused
            asked[name] = [move.move_id for move in known]
            for key in (key for move in known for key in move.keys):
                facts[key.public_key].append(key.facts)
                held = policies.setdefault(key.public_key, [])
                held += [policy for policy in key.facts["policies"] if policy not in held]
        return asked

    async def _party_lists(
        self, names: Sequence[str], plans: Mapping[str, _Plan], keys: Sequence[WantedKey]
    ) -> list[str]:
        """Return these vertices' lists of their parties of some keys. `plans` has each key's plan by its id."""
        parties = [plans[key["key_id"]].key_ids for key in keys]
        ids = {name: [each[name] for each in parties if name in each] for name in names}
        return [(await self.vertex(name).party_list(ids[name])).party_list for name in names if ids[name]]

    async def _approved(self, name: str, ids: Sequence[str]) -> bool:
        """Return whether a vertex's operators have approved these moves. Raises MoveRejected if they rejected one."""
        lines = [line async for line in self.vertex(name).each(AsyncVertex.moves(limit=1000)) if line.move_id in ids]
        states = {line.state for line in lines}
        if {"rejected", "paused"} & states:
            raise MoveRejected(f"the operators of {name} have rejected or paused this move")
        return states <= {"approved"}

    async def _reshare_all(self, plans: Sequence[_Plan], away: Sequence[str], failures: dict[str, str]) -> None:
        """Reshare all keys, first those that need the leaving vertex. Add the reasons of failures to `failures`."""

        async def reshare(plan: _Plan) -> None:
            try:
                await self._store_shares(plan.key, plan.to, plan.key.threshold, away, joined=plan.joined)
            except QuorumError as error:
                failures[plan.key.public_key] = _cause(error)

        first = sorted(plans, key=lambda plan: len(plan.key.names) > plan.key.threshold)
        await _few_at_once(reshare, first)


def _newest(moves: Iterable[Move]) -> list[MovedKey]:
    """Return each key as the last of these moves has it."""
    return list({key.public_key: key for move in moves for key in move.keys}.values())


def _cause(error: QuorumError) -> str:
    """Return the error of one vertex. Prefer a vertex that has refused to one that only saw the protocol fail."""
    name, failure = min(
        error.failures.items(), key=lambda each: each[1].err_type in ("executor_result", NOT_WAITED_FOR)
    )
    return f"{name}: {failure}" + ("; the key may still move" if error.may_have_acted else "")


def has_moved(key: Key, latest: MovedKey, leaving: str, joining: str) -> bool:
    """Return whether this key has moved already. Other vertices may not know it yet, and still list its old shares."""
    if latest.stage != "moved" or leaving == joining:
        return False
    came_from = set(latest.facts["old"]["parties"])
    return (joining in key.names and leaving not in key.names) or came_from == set(key.parties)


def _why_not(key: Key, leaving: str, joining: str, absent: bool) -> str:
    """Return the reason why a key can't move from one vertex to another, or empty text."""
    held = f"the key is held by {', '.join(key.names)}"
    if joining != leaving and joining in key.names:
        return f"{joining} already has a share: {held}"
    unknown = len(key.parties) - len(key.shares)
    if leaving not in key.names:
        if not (absent and unknown) or joining == leaving:
            return f"{leaving} has no share: {held}"
        unknown -= 1
    if unknown:
        return f"{unknown} of its parties would drop out, because their vertices are not configured: {held}"
    if absent and len(key.parties) == key.threshold:
        return f"it can't move without {leaving}, because it needs all its {key.threshold} parties"
    return ""


async def _few_at_once(call: Callable[[S], Coroutine[Any, Any, T]], items: Iterable[S]) -> list[T]:
    """Call a function for each item, but only `AT_ONCE` times simultaneously. Return the results in order."""
    places = asyncio.Semaphore(AT_ONCE)

    async def run(item: S) -> T:
        async with places:
            return await call(item)

    return await asyncio.gather(*map(run, items))


async def _pause(deadline: float, seconds: float) -> None:
    """Wait. Raise TimeoutError after the deadline."""
    if time.monotonic() > deadline:
        raise TimeoutError("not all keys moved before the timeout: retry to continue")
    await asyncio.sleep(seconds)


def _refused(keys: Iterable[MovedKey], plans: Iterable[_Plan]) -> dict[str, str]:
    """Return the reasons why a vertex refuses to move some of the planned keys, by public key."""
    planned = {plan.key.public_key for plan in plans}
    return {key.public_key: key.reason or "" for key in keys if key.stage == "refused" and key.public_key in planned}


def _progress(
    latest: Sequence[MovedKey], wanted: set[str], failures: Mapping[str, str], *, tried: bool
) -> MoveProgress:
    """Combine what the joining vertex reports with `failures`. `tried`: whether the reshares of all keys were tried."""
    keys = [key for key in latest if key.public_key in wanted]
    begun = {
        key.public_key: "waiting" if key.stage in ("failed", "refused") and not tried else key.stage for key in keys
    }
    reasons = {key.public_key: key.reason for key in keys if key.reason and begun[key.public_key] != "waiting"}
    stages: Counter[str] = Counter(
        "failed" if begun.get(public_key, "waiting") == "waiting" and public_key in failures else begun[public_key]
        for public_key in begun.keys() | failures.keys()
    )
    waits_for = Counter(name for key in keys if key.stage in ("stored", "committed") for name in key.waits_for)
    return MoveProgress([], dict(stages), dict(waits_for), reasons | dict(failures))
