"""The points where the tests can kill a process: before and after each durable step of lifecycle.md, and each step
of a signature, with a room or through one vertex. `plan_faults` has the points in plans.

A *site* is a function of the product that stores or sends something. Its *label* says what a particular call stores or
sends, for example a round. A kill point lies before or after such a call.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple

ANY_PARTY = "*"  # the party of a call that serves no single party, or does not know it yet


class When(StrEnum):
    BEFORE = "before"
    AFTER = "after"


class Role(StrEnum):
    """A party's role in a reshare, or in a call through one vertex."""

    REMAINING = "remaining"
    JOINING = "joining"
    DEPARTING = "departing"
    INITIATOR = "initiator"
    INVITED = "invited"  # the peer that the initiator asks first


class Path(StrEnum):
    """The operation that a scenario tests, or the phase of a reshare in which a kill point is reached."""

    RESHARE = "reshare"  # The new shares are made and stored.
    CONFIRM = "confirm"  # Operators confirm the reshare, and it completes.
    ABORT = "abort"  # Operators abort the reshare.
    KEYGEN = "keygen"
    SIGN = "sign"
    REFRESH = "refresh"  # a refresh, which has only one phase because no operator has to vote
    SUPERSEDE = "supersede"  # a reshare that replaces an earlier, incomplete attempt
    CARRY = "carry"  # a committed but incomplete attempt that is proposed again
    PEERS = "peers"  # a signature through one vertex
    ONE_PEER = "one peer"  # the same, but its call allows only the invited peer
    PEER_REFUSES = "peer refuses"  # The invited peer refuses, so the other one must sign.
    PEER_APPROVES = "peer approves"  # Both peers need an approval, and the invited one gets it.
    OWN_APPROVAL = "own approval"  # The initiator needs an approval.
    NEW_KEY = "new key"  # a key generation through one vertex
    NEW_SHARES = "new shares"  # a refresh through one vertex
    NEW_QUORUM = "new quorum"  # a reshare through one vertex
    MOVE = "move"  # a move of several keys through one vertex
    CONTINUED = "continued move"  # the same, but the initiator leaves, and another old party must continue


THROUGH_ONE_VERTEX = (Path.PEERS, Path.ONE_PEER, Path.PEER_REFUSES, Path.PEER_APPROVES, Path.OWN_APPROVAL)


class SiteCall(NamedTuple):
    """The label of one call of a site, and the identity (hex) of the party for which the call is made."""

    label: str
    party: str


@dataclass(frozen=True, slots=True)
class Site:
    """A function of the product. Tests can kill a process before and after each call of it.

    `target` names the function as `module:attribute`. `read` computes the SiteCall from the arguments of a call.
    """

    name: str
    target: str
    read: Callable[..., SiteCall]


def _of_session(session: Any) -> str:
    return bytes(session.share.identity.public).hex()


def _performance(performance: Any, step: Any) -> SiteCall:
    return SiteCall(performance._move.transition.name, performance._snapshot.view.me.hex())


def _sent(performance: Any, step: Any) -> SiteCall:
    return SiteCall(str(step.receipt.kind), performance._snapshot.view.me.hex())


def _stored(log: Any, frames: Any, *, outbound: bool) -> SiteCall:
    way = "sent" if outbound else "received"
    return SiteCall(f"{way} {frames[0].round}" if frames else "nothing", _of_session(log._session))


def _posted(driver: Any, outgoing: Any, **_: Any) -> SiteCall:
    return SiteCall(f"round {outgoing[0].round}" if outgoing else "nothing", driver._party.hex())


def _round(log: Any, round: int, frames: Any) -> SiteCall:
    return SiteCall(f"round {round}", _of_session(log._session))


def _kind(session: Any, *_: Any, **__: Any) -> SiteCall:
    return SiteCall(session.params.get("variant", session.kind), _of_session(session))


def _kind_of_log(log: Any) -> SiteCall:
    return SiteCall(log._session.kind, _of_session(log._session))


def _method(_: Any, session: Any, *__: Any, **___: Any) -> SiteCall:
    return _kind(session)


def _share(key: Any) -> SiteCall:
    return SiteCall(str(key.state), bytes(key.identity.public).hex())


def _kept(*, share: Any, **_: Any) -> SiteCall:
    return SiteCall("", bytes(share.identity.public).hex())


def _record(record: Any) -> SiteCall:
    return SiteCall("", str(record["identity"]))


def _stored_session(**which: Any) -> SiteCall:
    from keys.models import ProtocolSession  # imported only in a process of a vertex, where Django is set up

    session = ProtocolSession.objects.select_related("share__identity").filter(**which).first()
    return SiteCall("", "") if session is None else _kind(session)


def _queued(session_id: Any) -> SiteCall:
    return _stored_session(id=session_id)


def _call(*ids: Any, **_: Any) -> SiteCall:
    from keys.models import Operation

    caller = Operation.objects.filter(id=ids[0], with_peers=True).values_list("caller", flat=True).first()
    if caller is None:
        return _stored_session(operation=ids[0])
    return SiteCall(Role.INVITED if caller.startswith("peer:") else Role.INITIATOR, ANY_PARTY)


def _entered(driver: Any, _: Any) -> SiteCall:
    return _kind(driver._session)


def _letter(contents: Any, **_: Any) -> SiteCall:
    content = next(iter(contents.values()))
    kind = "question" if getattr(content, "room", None) is False else type(content).__name__.lower()
    return SiteCall(kind, ANY_PARTY)


def _step(state: Any) -> SiteCall:
    """Label a step with how far it has brought its plan. An order hits the first step that has its label."""
    from peers.plans.own_part import is_approved

    plan = state.plan
    if plan.ended_at is not None:
        return SiteCall("ends" if plan.ended_at == state.now else "", ANY_PARTY)
    reached = {
        "completes": state.in_stage("done"),
        "starts": any(key.row.attempts for key in state.keys),
        "checks": plan.opened_at is None,
        "opens": plan.opened_at == state.now,
        "agrees": is_approved(state),
    }
    return SiteCall(next((label for label, holds in reached.items() if holds), ""), ANY_PARTY)


def _unlabelled(*_: Any, **__: Any) -> SiteCall:
    return SiteCall("", ANY_PARTY)


def _identity(*, identity: Any, **_: Any) -> SiteCall:
    return SiteCall("", identity.public.hex())


PERFORMANCE = "reshare.engine.step_runner:StepRunner"
SITES = {
    site.name: site
    for site in (
        # Steps of a session: its seed, its rounds and its end.
        Site("seed stored", "keys.sessions.message_log:SessionLog._begin", _kind_of_log),
        Site("round stored", "keys.sessions.message_log:SessionLog._store", _stored),
        Site("round marked", "keys.sessions.message_log:SessionLog.send", _round),
        Site("round posted", "keys.sessions.runner:Runner._exchange", _posted),
        Site("attempt written", "reshare.protocol.handler:store_attempt", _kind),
        Site("protocol finished", "reshare.protocol.handler:ReshareHandler.finish", _method),
        Site("session key destroyed", "keys.sessions.worker:session_material_destroy", _kind),
        Site("receipts carried", "keys.sessions.worker:exchange_receipts", _kind),
        Site("session settled", "keys.sessions.worker:finish_settling", _kind),
        # Steps of the commit rule, which decides how a reshare ends. The label of a call is the name of the step's
        # transition, such as `store`.
        Site("journal", f"{PERFORMANCE}._journal", _performance),
        Site("database", f"{PERFORMANCE}._database", _performance),
        Site("sealed", f"{PERFORMANCE}._seal", _performance),
        Site("proved", f"{PERFORMANCE}._prove", _performance),
        Site("erased", f"{PERFORMANCE}._erase", _performance),
        Site("verified", f"{PERFORMANCE}._verify", _performance),
        Site("dropped", f"{PERFORMANCE}._drop", _performance),
        Site("receipt", f"{PERFORMANCE}._send", _sent),
        # An erasure destroys the share's key in the keystore first, and then its ciphertext.
        Site("keys destroyed", "keys.shares.erasure:material_destroy", _share),
        # Steps of a key generation.
        Site("keygen sealed", "keys.keygen.handler:share_store", _kept),
        Site("keygen row", "keys.keygen.handler:share_row_from_journal", _record),
        Site("keygen STORED", "keys.keygen.handler:issue_keygen_receipt", _identity),
        Site("keygen active", "keys.keygen.handler:keygen_advance", _kept),
        # Steps of a signature, in their order.
        Site("queued", "keys.sessions.signature_queue:push", _queued),
        Site("answer awaited", "keys.calls.wakes:wait_for", _call),
        Site("room joined", "keys.sessions.worker:_join", _kind),
        Site("sid stored", "keys.signing.handler:begin", _kind),
        Site("released", "keys.signing.handler:release", _kind),
        Site("signature stored", "keys.signing.handler:SignHandler.finish", _method),
        Site("view woken", "keys.calls.wakes:wake", _call),
        # Further steps of a signature through one vertex. The label of a session's step is the vertex's role.
        Site("call stored", "peers.signing.calls:SigningCall.store", _unlabelled),
        Site("attempt posted", "peers.signing.sent_invitations:send", _letter),
        Site("letter passed on", "peers.letters.arrivals:Arrivals.pass_on", _unlabelled),
        Site("letter opened", "peers.delivery:open_letter", _unlabelled),
        Site("session stored", "peers.signing.received_invitations:_Checked.open_session", _unlabelled),
        Site("room entered", "keys.sessions.runner:Runner._enter_room", _entered),
        Site("letter posted", "peers.letters.sending:send", _letter),
        Site("answer recorded", "peers.signing.replies:record_answer", _unlabelled),
        Site("failure recorded", "peers.signing.initiator_handler:InitiatorHandler.fail_calls", _method),
        Site("next attempt planned", "peers.signing.initiator_handler:plan", _unlabelled),
        Site("decision awaited", "peers.signing.queries:await_decision", _unlabelled),
        Site("wait planned", "peers.signing.planning:_Plan._wait", _unlabelled),
        Site("peer's decision recorded", "peers.signing.replies:record_decided", _unlabelled),
        Site("own decision noticed", "peers.signing.replies:_stop_waiting", _unlabelled),
        Site("wait ended", "peers.signing.replies:plan_share", _unlabelled),
        # Steps of a plan. A step is committed between the last two sites, and joins its rooms after the letters.
        Site("commit of call", "peers.plans.requests:wake", _unlabelled),
        Site("key asked", "peers.plans.requests:key_request", _unlabelled),
        Site("refresh asked", "peers.plans.requests:refresh_request", _unlabelled),
        Site("reshare asked", "peers.plans.requests:reshare_request", _unlabelled),
        Site("move asked", "peers.plans.requests:replacement_request", _unlabelled),
        Site("commit of step", "peers.plans.steps:_schedule", _step),
        Site("letters of step", "peers.plans.steps:_deliver", _step),
        Site("news of generation", "peers.generations:present_share", _unlabelled),
    )
}


@dataclass(frozen=True, slots=True, order=True)
class Point:
    """A kill point, the phase (`path`) in which it is reached, and the roles of the parties that reach it.

    `label` can contain alternatives, separated by `|`.
    """

    site: str
    label: str
    when: When
    path: Path
    roles: tuple[Role, ...]

    @property
    def name(self) -> str:
        return f"{self.when} {self.site}" + (f": {self.label}" if self.label else "")


R, J, D = Role.REMAINING, Role.JOINING, Role.DEPARTING
ALL, OLD, NEW = (R, J, D), (R, D), (R, J)
INITIATOR, INVITED = (Role.INITIATOR,), (Role.INVITED,)
_OF_BOTH = ("queued", "room entered", "sid stored", "released", "signature stored", "view woken")
ROUNDS = (*((number, ALL) for number in (0, 1, 2)), *((number, NEW) for number in (3, 4, 5)))

# Each row (site, label, path, roles) gives two kill points: before and after the call.
_TABLE: tuple[tuple[str, str, Path, tuple[Role, ...]], ...] = (
    ("seed stored", "reshare", Path.RESHARE, ALL),
    *(("round stored", f"sent {number}", Path.RESHARE, roles) for number, roles in ROUNDS),
    *(("round marked", f"round {number}", Path.RESHARE, roles) for number, roles in ROUNDS),
    *(("round posted", f"round {number}", Path.RESHARE, roles) for number, roles in ROUNDS),
    *(("round stored", f"received {number}", Path.RESHARE, roles) for number, roles in ROUNDS),
    ("attempt written", "reshare", Path.RESHARE, ALL),
    ("journal", "deal", Path.RESHARE, OLD),
    ("database", "deal", Path.RESHARE, OLD),
    ("receipt", "PROMISED", Path.RESHARE, OLD),
    ("protocol finished", "reshare", Path.RESHARE, ALL),
    ("sealed", "store", Path.RESHARE, NEW),
    ("database", "store", Path.RESHARE, NEW),
    ("proved", "store", Path.RESHARE, NEW),
    ("journal", "store", Path.RESHARE, NEW),
    ("receipt", "STORED", Path.RESHARE, NEW),
    ("session key destroyed", "reshare", Path.RESHARE, ALL),
    ("receipts carried", "reshare", Path.RESHARE, ALL),
    ("journal", "confirm", Path.CONFIRM, OLD),
    ("database", "confirm", Path.CONFIRM, OLD),
    ("receipt", "CONFIRMED", Path.CONFIRM, OLD),
    ("journal", "accept confirmed", Path.CONFIRM, OLD),
    ("database", "accept confirmed", Path.CONFIRM, OLD),
    ("journal", "accept following|accept completed", Path.CONFIRM, OLD),
    ("database", "accept following|accept completed", Path.CONFIRM, OLD),
    ("keys destroyed", "superseded", Path.CONFIRM, OLD),
    ("erased", "erase", Path.CONFIRM, OLD),
    ("verified", "erase", Path.CONFIRM, OLD),
    ("database", "erase", Path.CONFIRM, OLD),
    ("receipt", "DELETED", Path.CONFIRM, OLD),
    ("database", "activate", Path.CONFIRM, NEW),
    ("receipt", "COMPLETED", Path.CONFIRM, NEW),
    ("session settled", "reshare", Path.CONFIRM, ALL),
    ("journal", "abort|abort following", Path.ABORT, OLD),
    ("database", "abort|abort following", Path.ABORT, OLD),
    ("receipt", "ABORTED", Path.ABORT, OLD),
    ("database", "resume", Path.ABORT, OLD),
    ("dropped", "discard unanimous", Path.ABORT, NEW),
    ("database", "discard unanimous", Path.ABORT, NEW),
    ("journal", "supersede", Path.SUPERSEDE, OLD),
    ("database", "supersede", Path.SUPERSEDE, OLD),
    ("dropped", "discard superseded", Path.SUPERSEDE, OLD),
    ("database", "discard superseded", Path.SUPERSEDE, OLD),
    ("journal", "propose", Path.CARRY, (R,)),
    ("journal", "answer", Path.CARRY, OLD),
    ("seed stored", "keygen", Path.KEYGEN, (R,)),
    ("keygen sealed", "", Path.KEYGEN, (R,)),
    ("keygen row", "", Path.KEYGEN, (R,)),
    ("keygen STORED", "", Path.KEYGEN, (R,)),
    ("session key destroyed", "keygen", Path.KEYGEN, (R,)),
    ("keygen active", "", Path.KEYGEN, (R,)),
    ("queued", "sign", Path.SIGN, (R,)),
    ("answer awaited", "sign", Path.SIGN, (R,)),
    ("room joined", "sign", Path.SIGN, (R,)),  # before: the session is claimed
    ("sid stored", "sign", Path.SIGN, (R,)),
    ("released", "sign", Path.SIGN, (R,)),  # after: the signature share is not sent yet
    ("signature stored", "sign", Path.SIGN, (R,)),
    ("view woken", "sign", Path.SIGN, (R,)),  # before: the result is committed
    *((site, role, Path.PEERS, (role,)) for site in _OF_BOTH for role in (*INITIATOR, *INVITED)),
    ("call stored", "", Path.PEERS, INITIATOR),
    ("attempt posted", "invitation", Path.PEERS, INITIATOR),
    ("letter passed on", "", Path.PEERS, INVITED),
    ("letter opened", "", Path.PEERS, INVITED),
    ("session stored", "", Path.PEERS, INVITED),
    ("answer recorded", "", Path.PEER_REFUSES, INITIATOR),
    ("failure recorded", "initiator", Path.PEER_REFUSES, INITIATOR),  # after: not committed yet
    ("next attempt planned", "", Path.PEER_REFUSES, INITIATOR),
    ("decision awaited", "", Path.PEER_APPROVES, INVITED),
    ("letter posted", "answer", Path.PEER_APPROVES, INVITED),
    ("wait planned", "", Path.PEER_APPROVES, INITIATOR),  # after: not committed yet
    ("letter posted", "decided", Path.PEER_APPROVES, INVITED),
    ("peer's decision recorded", "", Path.PEER_APPROVES, INITIATOR),
    ("letter posted", "settled", Path.PEER_APPROVES, INITIATOR),
    ("attempt posted", "question", Path.OWN_APPROVAL, INITIATOR),
    ("own decision noticed", "", Path.OWN_APPROVAL, INITIATOR),  # after: not committed yet
    ("wait ended", "", Path.OWN_APPROVAL, INITIATOR),
)
POINTS = tuple(
    Point(site, label, when, path, roles) for site, label, path, roles in _TABLE for when in (When.BEFORE, When.AFTER)
)


def point_named(name: str) -> Point:
    """Return the kill point with this name. Raise KeyError if there is none."""
    return {point.name: point for point in POINTS}[name]


def cells() -> Iterator[tuple[Point, Role]]:
    """Yield every kill point with every role that reaches it. These pairs are rows of the result table."""
    for point in POINTS:
        for role in point.roles:
            yield point, role
