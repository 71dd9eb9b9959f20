"""Tests that the addresses which a vertex shows to one relay are of no use at another. The second relay is real."""

from datetime import timedelta
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.utils import timezone

from keys.sessions import inboxes, relays, rooms
from peers.letters import letterboxes, sending
from peers.letters.kinds import Settled
from peers.models import Peer
from relay.client import RelayRefused
from tests.peers.made import channel_between, new_keys, new_peer
from tests.relay.conftest import identity

FIRST = "http://first.invalid"
ALPHA, BETA = new_keys(), new_keys()
COMMON = channel_between(BETA, ALPHA).outbound


class Recorder:
    """The first relay. It records each address, and denies each letterbox, so that senders show it all they have."""

    def __init__(self):
        self.seen = set()

    def put_letterboxes(self, inbox, addresses):
        self.seen |= {inbox, *addresses}

    def post_letters(self, letters):
        self.seen |= {letter.letterbox for letter in letters}
        return ["letterbox_not_found"] * len(letters)

    def join(self, room, *, inbox, **terms):
        self.seen.add(inbox)


class Pair:
    """The vertex alpha, and its peer beta, which writes to it. Both use this process's database."""

    def __init__(self, relay, url, settings, monkeypatch):
        self.second, self.url, self.first, self.settings, self.keys = relay, url, Recorder(), settings, ALPHA
        for module in (relays, rooms):
            monkeypatch.setattr(module, "relay", lambda url: self.first if url == FIRST else relay)
        for module in (sending, rooms):
            monkeypatch.setattr(module, "connection", SimpleNamespace(close=lambda: None))
        monkeypatch.setattr(sending, "own_keys", lambda: self.keys)
        monkeypatch.setattr(sending, "_skipped_until", {})
        self.posts, post = [], relay.post_letters
        monkeypatch.setattr(relay, "post_letters", lambda letters: self.posts.append(letters) or post(letters))
        new_peer("beta", BETA)

    def use(self, default, *further):
        self.settings.VERTEX_RELAY_URL = default
        self.settings.VERTEX_RELAY_ALLOWED = {relays.name_of(url): "key" for url in further}

    def start_alpha(self, *urls):
        self.use(*urls)
        inboxes._stored.cache_clear()
        inboxes.separate_inboxes()
        letterboxes.letterboxes_task()

    def write(self, url):
        """Let beta send a letter. Return the cause if it was not posted."""
        alpha, self.keys = new_peer("alpha", ALPHA), BETA
        unsent = sending.send({"alpha": Settled([])}, relay=url)
        self.keys = ALPHA
        alpha.delete()
        return unsent.get("alpha")

    def arrived(self):
        """Return the common address of each valid letter that alpha finds at the second relay."""
        news = [each for inbox in inboxes.inboxes_at(self.url) for each in self.second.inbox(inbox).news]
        assert all(channel_between(ALPHA, BETA).read(each.letter).content == Settled([]) for each in news)
        return [letterboxes.open_letterboxes(self.url)[each.letterbox] for each in news]

    def session(self):
        share, now = SimpleNamespace(identity=SimpleNamespace(public=bytes.fromhex(identity()))), timezone.now()
        times = {"created_at": now, "deadline": now + timedelta(minutes=1)}
        return SimpleNamespace(
            relay=self.url, room=str(uuid4()), room_size=2, kind="keygen", params={}, share=share, **times
        )


@pytest.fixture
def pair(db, relay, server, settings, monkeypatch):
    yield Pair(relay, server.url, settings, monkeypatch)
    inboxes._stored.cache_clear()


@pytest.mark.parametrize("single", ["neither", "alpha", "beta"])
def test_addresses_that_one_relay_has_seen_keep_no_letter_from_arriving_at_another(pair, stranger, single):
    pair.start_alpha(FIRST)
    pair.start_alpha(FIRST, pair.url)
    assert pair.write(FIRST) == "letterbox_not_found"
    pair.start_alpha(*([pair.url] if single == "alpha" else [FIRST, pair.url]))
    assert COMMON in pair.first.seen
    for address in pair.first.seen:
        stranger.put_letterboxes(address, [])
    stranger.put_letterboxes(own := identity(), list(pair.first.seen))
    pair.use(*([pair.url] if single == "beta" else [FIRST, pair.url]))
    assert pair.write(pair.url) is None
    assert [each for address in {own, *pair.first.seen} for each in stranger.inbox(address).news] == []
    assert (pair.arrived(), len(pair.posts)) == ([COMMON], 1)


def test_inbox_that_one_relay_has_seen_takes_no_place_in_a_room_at_another(pair, stranger):
    pair.start_alpha(FIRST, pair.url)
    rooms.restore_room(session := pair.session(), FIRST)
    rooms.join(session)
    terms = {"party": session.share.identity.public.hex(), "kind": "keygen", "min_size": 2, "max_size": 2}
    for address in pair.first.seen:
        with pytest.raises(RelayRefused) as refusal:
            stranger.join(session.room, inbox=address, until=int(session.deadline.timestamp()), **terms)
        assert refusal.value.err_type == "party_taken"


def test_open_sessions_keep_their_places_when_the_relays_change(pair):
    sessions = []
    for urls in ([pair.url], [pair.url, FIRST], [FIRST, pair.url], [pair.url]):
        pair.start_alpha(*urls)
        sessions.append(pair.session())
        for session in sessions:
            assert rooms.join(session).joined == 1
            rooms.restore_room(session, pair.url)


def test_only_listen_of_a_vertex_with_several_relays_begins_to_use_further_inboxes(pair):
    pair.start_alpha(pair.url)
    [common] = inboxes.inboxes_at(pair.url)
    pair.use(pair.url, FIRST)
    assert inboxes.inboxes_at(pair.url) == [common]
    inboxes.separate_inboxes()
    assert inboxes.inboxes_at(pair.url)[1:] == [common]


@pytest.mark.parametrize(("further", "posts"), [((), 3), ((FIRST,), 4)], ids=["one relay", "two relays"])
@pytest.mark.parametrize("reason", ["older release", "other name"])
def test_letters_go_to_the_common_address_of_a_peer_that_has_no_other(pair, reason, further, posts):
    pair.start_alpha(pair.url, *further)
    if reason == "older release":
        pair.second.put_letterboxes(inboxes.inboxes_at(pair.url)[0], [COMMON])
    url = "http://alias.invalid" if reason == "other name" else pair.url
    assert [pair.write(url), pair.write(url)] == [None, None]
    assert (pair.arrived(), len(pair.posts)) == ([COMMON, COMMON], posts)


def test_common_addresses_come_first_in_a_full_inbox(pair, monkeypatch):
    new_peer("gamma")
    pair.start_alpha(pair.url)
    monkeypatch.setattr(letterboxes, "MAX_LETTERBOXES", 3)
    opened = letterboxes.open_letterboxes(pair.url)
    assert len(opened) == 3
    assert opened.keys() > set(Peer.objects.values_list("letterbox", flat=True))


@pytest.mark.parametrize("left", [None, "0" * 64], ids=["no secret", "secret of a replaced card"])
def test_worker_corrects_what_an_older_release_has_left(pair, left):
    Peer.objects.update(letterbox=COMMON, letterbox_secret=left)
    pair.start_alpha(pair.url)
    assert Peer.objects.get().letterbox_secret == channel_between(BETA, ALPHA).outbound_secret
