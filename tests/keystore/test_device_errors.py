"""Tests that an error of a token is never called tampering or erasure, that the token recovers, and that it shows."""

from concurrent.futures import ThreadPoolExecutor
from itertools import count
from types import SimpleNamespace
from uuid import uuid4

import pkcs11
import pytest

from keys.safeguards.keystore_watch import check_keystore
from keystore import KeystoreUnavailable, Tampered, keystore
from keystore.sealing import Envelope
from keystore.token_objects import Place
from node import doctor, health
from tests.keystore.devices import Device, YubiHsm
from tests.keystore.providers import MASTER, SECRET
from tests.keystore.test_devices import on as on

MECHANISMS = pytest.mark.parametrize("device", [Device, YubiHsm], ids=["GCM", "CBC"])


def wrong_bytes(result):
    return bytes([result[0] ^ 1]) + result[1:]


def failing(name, fault, numbers):
    """Return a `Device.fault` that fails the calls of this name which have these numbers, counted from 0."""
    seen = count()
    return lambda call, data: fault if call == name and next(seen) in numbers else None


def stored(place):
    keys = place.open().keys
    ref = keys.make()
    return keys, ref, keys.wrap(ref, SECRET, b"")


PASSING = {"throttled": pkcs11.FunctionFailed, "general error": pkcs11.GeneralError, "wrong bytes": wrong_bytes}


@MECHANISMS
@pytest.mark.parametrize("fault", PASSING.values(), ids=PASSING)
def test_one_failed_decryption_is_repeated(on, device, fault):
    place = on(device())
    keys, ref, sealed = stored(place)
    place.device.fault = failing("decrypt", fault, {0})
    assert keys.unwrap(ref, sealed, b"") == SECRET


@MECHANISMS
@pytest.mark.parametrize("fault", PASSING.values(), ids=PASSING)
def test_two_failed_decryptions_are_never_called_tampering(on, device, fault):
    place = on(device())
    keys, ref, sealed = stored(place)
    for second in range(1, 6):
        place.device.fault = failing("decrypt", fault, {0, second})
        assert keys.unwrap(ref, sealed, b"") == SECRET


@MECHANISMS
@pytest.mark.parametrize("error", ["FunctionFailed", "DeviceError", "SessionHandleInvalid", "PKCS11Error"])
def test_error_of_the_device_is_not_tampering_even_if_all_probes_pass(on, device, error):
    place = on(device())
    keys, ref, sealed = stored(place)
    box = Envelope.split(sealed)[0]
    place.device.fault = lambda call, data: getattr(pkcs11, error) if call == "decrypt" and data in box else None
    with pytest.raises(KeystoreUnavailable, match=error):
        keys.unwrap(ref, sealed, b"")


@MECHANISMS
def test_token_that_always_returns_wrong_bytes_is_unavailable(on, device):
    place = on(device())
    keys, ref, sealed = stored(place)
    place.device.fault = failing("decrypt", wrong_bytes, range(100))
    with pytest.raises(KeystoreUnavailable, match="just encrypted"):
        keys.unwrap(ref, sealed, b"")


@MECHANISMS
def test_wrong_encryption_is_not_stored(on, device):
    place = on(device())
    keys, ref, _ = stored(place)
    place.device.fault = failing("encrypt", wrong_bytes, {0})
    assert keys.unwrap(ref, keys.wrap(ref, SECRET, b""), b"") == SECRET


@MECHANISMS
def test_each_changed_byte_of_the_content_key_is_tampering(on, device):
    keys, ref, sealed = stored(on(device()))
    for at in range(3, 3 + len(Envelope.split(sealed)[0])):
        with pytest.raises(Tampered):
            keys.unwrap(ref, sealed[:at] + wrong_bytes(sealed[at:]), b"")


SEARCHES = {"key omitted": lambda found: [], "attributes not read": lambda found: [SimpleNamespace()]}


@pytest.mark.parametrize("fault", SEARCHES.values(), ids=SEARCHES)
def test_one_failed_search_does_not_lose_a_key(on, fault):
    place = on(Device())
    keys, ref, sealed = stored(place)
    place.device.fault = failing("find", fault, {0})
    assert keys.unwrap(ref, sealed, b"") == SECRET


def test_one_failed_search_does_not_shorten_the_list(on):
    place = on(Device())
    keys, ref, _ = stored(place)
    place.device.fault = failing("find", SEARCHES["key omitted"], {0})
    assert keys.list() == [ref]


def test_library_that_lost_its_device_is_initialised_again_once_for_all_threads(on):
    place = on(Device())
    keys, ref, sealed = stored(place)
    both, device = [keys, place.open().keys], place.device
    device.calls.clear()
    device.fault = lambda call, data: None if device.calls["initialize"] else pkcs11.DeviceError
    with ThreadPoolExecutor(8) as threads:
        assert set(threads.map(lambda number: both[number % 2].unwrap(ref, sealed, b""), range(32))) == {SECRET}
    assert device.calls["initialize"] == 1


@pytest.fixture
def configured(on, settings):
    """A device that holds the keystore of the settings, whose logins the PIN guard watches."""
    place = on(Device())
    for name, value in (place.settings() | {"VERTEX_MASTER_KEY": MASTER.hex(), "VERTEX_NAME": uuid4().hex}).items():
        setattr(settings, name, value)
    keystore()
    return place.device


OUTAGES = {
    "no call works": {"find", "finalize", "initialize", "login"},
    "no login works": {"find", "login"},
    "it finds keys but can't use them": {"encrypt"},
}


@pytest.mark.parametrize("calls", OUTAGES.values(), ids=OUTAGES)
def test_readiness_and_doctor_show_an_outage_and_the_pin_stays_allowed(configured, monkeypatch, calls):
    monkeypatch.setattr(health, "CHECKS", {"keystore": health.CHECKS["keystore"]})
    configured.fault = lambda call, data: pkcs11.DeviceError if call in calls else None
    assert not check_keystore(failed_before=False)
    assert health.Readiness().failing() == ["keystore"]
    assert any("check the device" in fault.what for fault in doctor.CHECKS["processes"]())
    configured.fault = lambda call, data: None
    assert check_keystore(failed_before=True)
    assert health.Readiness().failing() == []


@pytest.mark.django_db
def test_doctor_shows_a_full_token(configured, monkeypatch):
    monkeypatch.setattr(doctor, "CHECKS", {"keystore": doctor.CHECKS["keystore"]})
    configured.room = 0
    [(_, fault)] = doctor.faults()
    assert "it is full: delete keys" in fault.what


def test_list_leaves_out_a_key_that_is_destroyed_after_the_search(on, monkeypatch):
    keys = on(Device()).open().keys
    kept, gone, read = keys.make(), keys.make(), Place.ref

    def ref(place, library, key):
        if (found := read(place, library, key)) == gone:
            raise pkcs11.ObjectHandleInvalid
        return found

    monkeypatch.setattr(Place, "ref", ref)
    assert keys.list() == [kept]
