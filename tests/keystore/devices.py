"""Imitations of four HSMs, as their manuals and the sources of their libraries describe them.

Each replaces the library of the Python binding, refuses what the device refuses, and passes the rest on to SoftHSM.
"""

import ctypes
import os
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace

import pkcs11
from pkcs11 import Attribute, Mechanism

from tests.keystore.providers import SOFTHSM, Pkcs11


class Device:
    """SoftHSM itself, whose calls can fail.

    `fault` gets a call's name and data. It returns None, an error to raise, or a function that changes the result.
    """

    mechanisms = frozenset({Mechanism.AES_KEY_GEN, Mechanism.AES_CBC, Mechanism.AES_GCM})
    room, when_full = 1000, pkcs11.DeviceMemory

    def __init__(self):
        self.softhsm = pkcs11.lib(SOFTHSM)
        self.fault = lambda call, data: None
        self.calls = Counter()

    def passed(self, call, data, work):
        self.calls[call] += 1
        fault = self.fault(call, data)
        if isinstance(fault, type):
            raise fault
        return fault(work()) if fault else work()

    def initialize(self):
        self.passed("initialize", None, self.softhsm.initialize)

    def finalize(self):
        self.softhsm.finalize()
        self.passed("finalize", None, lambda: None)

    def get_token(self, token_label):
        self.softhsm.initialize()  # as `pkcs11.lib` does
        token = self.softhsm.get_token(token_label=token_label)
        slot = SimpleNamespace(get_mechanisms=lambda: self.mechanisms, get_mechanism_info=token.slot.get_mechanism_info)

        def open_session(**arguments):
            session = self.passed("login", None, lambda: token.open(**arguments))
            return SimpleNamespace(
                token=SimpleNamespace(slot=slot),
                close=session.close,
                get_objects=lambda wanted: self.passed("find", wanted, lambda: self.find(session, wanted)),
                generate_key=lambda *_, **arguments: self._generate(session, arguments),
            )

        return SimpleNamespace(flags=token.flags, open=open_session)

    def find(self, session, wanted):
        return [Key(self, key) for key in session.get_objects(wanted)]

    def _generate(self, session, arguments):
        template = {Attribute.ID: arguments.get("id"), Attribute.LABEL: arguments["label"]} | arguments["template"]
        template = self.template({key: value for key, value in template.items() if value is not pkcs11.DEFAULT})
        if len(list(session.get_objects())) >= self.room:
            raise self.when_full
        return Key(self, session.generate_key(pkcs11.KeyType.AES, 256, store=True, template=template))

    def template(self, template):
        """Return the attributes that a new key gets."""
        return template

    def encrypt(self, key, data, mechanism, parameter):
        return key.encrypt(data, mechanism=mechanism, mechanism_param=parameter)


class Key:
    def __init__(self, device, key):
        self.device, self.key = device, key
        self.get_attributes, self.destroy = key.get_attributes, key.destroy

    def __getitem__(self, attribute):
        return self.key[attribute]

    def encrypt(self, data, mechanism, mechanism_param):
        self._check(mechanism)
        return self.device.passed(
            "encrypt", data, lambda: self.device.encrypt(self.key, data, mechanism, mechanism_param)
        )

    def decrypt(self, data, mechanism, mechanism_param):
        self._check(mechanism)
        return self.device.passed(
            "decrypt", data, lambda: self.key.decrypt(data, mechanism=mechanism, mechanism_param=mechanism_param)
        )

    def _check(self, mechanism):
        if mechanism not in self.device.mechanisms:
            raise pkcs11.MechanismInvalid


class CloudHsm(Device):
    """AWS CloudHSM. It overwrites GCM's nonce, takes CKA_MODIFIABLE only as True, and wants unique ids."""

    def __init__(self):
        super().__init__()
        self.ids = set()

    def template(self, template):
        identifier = template.get(Attribute.ID)
        if template.get(Attribute.MODIFIABLE) is False or identifier in self.ids:
            raise pkcs11.AttributeValueInvalid
        self.ids |= {identifier} - {None}
        return template

    def encrypt(self, key, data, mechanism, parameter):
        if mechanism == Mechanism.AES_GCM:
            ctypes.memmove(parameter.nonce, os.urandom(12), 12)
        return super().encrypt(key, data, mechanism, parameter)


class LunaInFipsMode(Device):
    """Thales Luna in FIPS mode. It makes GCM's nonce, and appends it to the result as 16 bytes."""

    def encrypt(self, key, data, mechanism, parameter):
        if mechanism != Mechanism.AES_GCM:
            return super().encrypt(key, data, mechanism, parameter)
        own = os.urandom(16)
        return super().encrypt(key, data, mechanism, pkcs11.GCMParams(own[:12], parameter.aad)) + own


class YubiHsm(Device):
    """YubiHSM 2. It has no GCM, and refuses CKA_MODIFIABLE in a template, although its keys are fixed."""

    mechanisms = Device.mechanisms - {Mechanism.AES_GCM}
    room, when_full = 255, pkcs11.FunctionFailed

    def template(self, template):
        if Attribute.MODIFIABLE in template:
            raise pkcs11.AttributeTypeInvalid
        assert len(template[Attribute.LABEL]) <= 40, "a longer label takes a second object"
        assert len(template.get(Attribute.ID, b"01")) == 2, "another id takes a second object"
        return template | {Attribute.MODIFIABLE: False}


class NetHsm(Device):
    """Nitrokey NetHSM. It has no GCM, and one name for a key. Its library caches searches until it is finalised."""

    mechanisms = Device.mechanisms - {Mechanism.AES_GCM}

    def __init__(self):
        super().__init__()
        self.cache, self.label = {}, None

    def get_token(self, token_label):
        if token_label != self.label:  # each token has a cache of its own
            self.cache, self.label = {}, token_label
        return super().get_token(token_label)

    def finalize(self):
        self.cache.clear()
        super().finalize()

    def template(self, template):
        name = template.get(Attribute.ID, template[Attribute.LABEL].encode())
        if not (name.isalnum() and len(name) <= 128):
            raise pkcs11.AttributeValueInvalid
        return template | {Attribute.ID: name, Attribute.LABEL: name.decode()}

    def find(self, session, wanted):
        name = wanted.get(Attribute.LABEL)
        if not self.cache.get(name):
            self.cache[name] = super().find(session, {Attribute.LABEL: name} if name else {})
            for key in self.cache[name]:
                key.destroy = lambda key=key: (key.key.destroy(), self.cache.pop(name, None))
        return self.cache[name]


class OnDevice(Pkcs11):
    """A keystore in an imitated device. `modifiable` is the setting that CloudHSM needs."""

    def __init__(self, root, device, patch):
        super().__init__(root)
        self.device, self._patch = device, patch
        self.modifiable = isinstance(device, CloudHsm)
        patch.setattr(pkcs11, "lib", lambda module: device)

    def access(self):
        return replace(super().access(), modifiable=self.modifiable)

    def another(self):
        return OnDevice(self.root.with_name("another"), self.device, self._patch)
