"""Tests of the sentences for rules and policies."""

import re
from html import unescape
from typing import Any

import pytest
from vertex_input.repeated_rules import RepeatedRules

from console.toolkit.forms.rules import RULE_FORMS
from console.toolkit.wording.rules import KNOWN_KINDS, policy_html, rule_sentences
from keys.models import Rule
from keys.policies.builtin import KINDS
from tests.keys.callers import LISTED, TWO_OF_THREE
from tests.keys.policies.test_external import OTHER, OURS, RSA, pem
from transactions.ethereum import checksum_address

ADDRESS = "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf"
SERVER = {"url": "https://rules.test/ask", "pubkey": pem(OURS), "jwt_alg": "ES256"}
SIGN = {"actions": ["sign"]}
# For each kind: the fewest parameters, and another value for each of its parameters.
VARIED: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "allowed_actions": (SIGN, {"actions": ["sign", "delete"]}),
    "hash_algorithms": ({"algorithms": ["sha256"]}, {"algorithms": ["sha256d"]}),
    "message_prefix": ({"prefixes": ["00"]}, {"prefixes": ["0000"]}),
    "ethereum": (
        {"chain_ids": [1]},
        {"chain_ids": [1, 10], "recipients": [], "calldata": True, "contract_creation": True}
        | dict.fromkeys(("max_value", "max_value_per_day", "max_fee"), "0"),
    ),
    "time_window": ({}, {"weekdays": ["sunday"], "begin": "00:01", "end": "23:59", "timezone": "Asia/Tokyo", **SIGN}),
    "rate": ({"calls": 5, "seconds": 60}, {"calls": 6, "seconds": 61, **SIGN}),
    "signed_by": (TWO_OF_THREE, {"keys": LISTED[:2], "required": 1}),
    "operator_approval": ({}, {"above": "0", **SIGN}),
    "transfers": (
        {"assets": [{"chain": 1, "max_fee": "1", "max_per_day": "1"}, {"chain": "solana", "max_fee": "1"}]},
        {
            "assets": [{"chain": 10, "max_fee": "1"}],
            "recipients": [ADDRESS],
            "own_accounts": True,
            "daily_limit_of": "policy",
            "calls": [{"chain": 1, "contract": ADDRESS, "selector": "0x12345678"}],
            "typed_data": [{"chain": 1, "type": "Mail"}],
            "deploys": [f"0x{'ab' * 32}"],
            "texts": "readable",
            "durable_nonces": True,
        },
    ),
}
MANY = [f"{number + 0xABCDEF:040x}" for number in range(1000)]
LONG = {"name": "long", "kind": "ethereum", "parameters": {"chain_ids": [1], "recipients": MANY}}
BYPASS = "Exports and backups could bypass"

# A kind, its parameters, and parts of its sentences.
STATED: dict[str, tuple[str, dict[str, Any], list[str]]] = {
    "limits": (
        "ethereum",
        {"chain_ids": [1], "recipients": [ADDRESS.lower()], "max_value_per_day": str(66 * 10**16), "max_fee": "1"},
        [
            "only for Ethereum (chain 1).",
            f"only to this address: {ADDRESS}",
            "at most 0.66 ETH a day (UTC), including",
            "fee per transaction is 0.000000000000000001 ETH",
            "must carry no data",
            "must not create a contract",
            BYPASS,
        ],
    ),
    "no limits": (
        "ethereum",
        {"chain_ids": [137], "calldata": True, "contract_creation": True},
        ["any address", "doesn't limit the amount", "move tokens in any amount", "may create contracts"],
    ),
    "chains with different coins": (
        "ethereum",
        {"chain_ids": [1, 137], "max_value": str(10**18), "max_value_per_day": "0"},
        ["send at most 1 × 10¹⁸ wei, including", "at most 0 × 10¹⁸ wei a day (UTC), on these chains together"],
    ),
    "window over midnight": (
        "time_window",
        {"weekdays": ["friday"], "begin": "22:00", "end": "06:00", "timezone": "Europe/Berlin", **SIGN},
        ["Signatures are allowed only from 22:00 on Friday until 06:00 on the next day (time zone Europe/Berlin)."],
    ),
    "rate": (
        "rate",
        {"calls": 1, "seconds": 5400, **SIGN},
        ["at most 1 signature in each period of 90 minutes.", "within 7 days counts once"],
    ),
    "rate of two actions": (
        "rate",
        {"calls": 1000, "seconds": 86400, "actions": ["refresh", "sign"]},
        ["at most 1,000 signatures or refreshes in each day, counted together."],
    ),
    "approval": (
        "operator_approval",
        {"actions": ["sign", "backup"], "above": str(5 * 10**17)},
        ["approve each signature and backup.", "needs no approval up to 0.5 ETH", "Exports could bypass"],
    ),
    "actions": (
        "allowed_actions",
        {"actions": ["sign", "refresh"]},
        ["Only signatures and refreshes are allowed. It refuses reshares, exports, backups and deletions."],
    ),
    "server": (
        "external",
        SERVER,
        ["must approve each signature, reshare", SERVER["url"], pem(OURS).split("\n")[1]],
    ),
}


def text_of(html: str) -> str:
    return " ".join(unescape(re.sub(r"<[^>]+>", " ", html)).split())


def test_every_kind_has_sentences_and_a_form() -> None:
    assert set(RULE_FORMS) == KNOWN_KINDS == {*KINDS, Rule.EXTERNAL}


@pytest.mark.django_db
@pytest.mark.parametrize("kind", KINDS)
def test_every_parameter_changes_the_sentences_and_has_a_field(kind: str) -> None:
    least, others = VARIED[kind]
    assert set(others) == set(KINDS[kind].Parameters().fields) <= set(RULE_FORMS[kind].base_fields)
    texts = [" ".join(rule_sentences(kind, least | each)) for each in ({}, *({n: v} for n, v in others.items()))]
    assert len(set(texts)) == len(texts)
    assert [text for text in texts if "invalid" in text] == []


def test_every_parameter_of_a_server_changes_the_sentences() -> None:
    changes = ({}, {"url": "https://other.test/"}, {"pubkey": pem(OTHER)}, {"pubkey": pem(RSA), "jwt_alg": "RS256"})
    texts = [" ".join(rule_sentences("external", SERVER | each)) for each in changes]
    assert len(set(texts)) == len(texts)
    assert ["with RS256" in text for text in texts] == [False, False, False, True]


@pytest.mark.parametrize(("kind", "parameters", "parts"), STATED.values(), ids=STATED)
def test_sentences_state_the_rule(kind: str, parameters: dict[str, Any], parts: list[str]) -> None:
    text = " ".join(rule_sentences(kind, parameters))
    assert [part for part in parts if part not in text] == []


@pytest.mark.parametrize(
    ("kind", "parameters"),
    [
        ("external", SERVER),
        ("allowed_actions", SIGN),
        ("operator_approval", {}),
        ("rate", {"calls": 1, "seconds": 1, "actions": ["refresh"]}),
    ],
)
def test_rule_that_binds_no_signature_claims_to_refuse_no_export(kind: str, parameters: dict[str, Any]) -> None:
    assert "bypass" not in " ".join(rule_sentences(kind, parameters))


@pytest.mark.parametrize(
    ("kind", "parameters", "shown"),
    [
        ("solana", {"to": "x"}, """doesn't know rules of kind "solana". The parameters are: {"to": "x"}"""),
        ("ethereum", {"chain_ids": [1], "max_gas": 5}, 'invalid parameters: {"chain_ids": [1], "max_gas": 5}'),
        ("ethereum", {"chain_ids": [1], "max_value": 1.5}, '"max_value": 1.5'),
        ("rate", {"calls": 1, "seconds": 0}, "invalid parameters"),
        ("rate", None, "invalid parameters: null"),
        ("time_window", {"timezone": "../\ud800"}, "\\ud800"),
        ("external", SERVER | {"pubkey": "none"}, "invalid parameters"),
        ("external", SERVER | {"only_if": 1}, '"only_if": 1'),
        ("external", [], "invalid parameters: []"),
        (["rate"], {}, "doesn't know"),
    ],
)
def test_unreadable_rule_is_shown_as_json(kind: Any, parameters: Any, shown: str) -> None:
    (sentence,) = rule_sentences(kind, parameters)
    assert shown in sentence


@pytest.mark.parametrize(
    "content", [{}, {"name": "p", "rules": 5}, {"name": "p", "rules": [{}]}, {"name": "p", "rules": [], "allows": 1}]
)
def test_unreadable_policy_is_shown_as_json(content: dict[str, Any]) -> None:
    assert "can't read this policy: {" in text_of(policy_html(content))


def test_long_list_is_folded_and_complete() -> None:
    html = policy_html({"name": "p", "rules": [LONG]})
    assert "<details><summary>They may go only to these 1,000 addresses:" in html
    assert re.findall(r"0x\w{40}", text_of(html)) == [checksum_address(bytes.fromhex(each)) for each in MANY]


def test_repeated_rule_is_written_out() -> None:
    first = {"name": "p", "rules": [LONG]}
    repeated = RepeatedRules([first])
    brief = repeated.brief(first)
    assert policy_html(brief, repeated) == policy_html(first)
    assert policy_html({"name": "p", "rules": [LONG, *brief["rules"]]}).count("these 1,000 addresses") == 2
    assert f"SHA-256 hash: {brief['rules'][0]['same_as']}" in text_of(policy_html(brief))


def test_names_of_other_companies_stay_text() -> None:
    rule = {"name": "<i>\u202e", "kind": "external", "parameters": SERVER | {"url": "https://<i>\ud800"}}
    html = policy_html({"name": "<i>", "rules": [rule], "callers": ["<i>"]})
    assert ("<i>" in html, html.isascii(), "&lt;i&gt;\\u202e" in html) == (False, True, True)


RATE = {"name": "r", "kind": "rate", "parameters": {"calls": 1, "seconds": 1}}
PREFIX = {"name": "r", "kind": "message_prefix", "parameters": {"prefixes": ["00"]}}
# A policy without its name, a part of its text, and what must not be in it.
POLICIES: dict[str, tuple[dict[str, Any], str, str]] = {
    "no permissions": (
        {"rules": [RATE], "allows": []},
        f"{BYPASS} these rules, so API users can't request them.",
        "unless",
    ),
    "received": ({"rules": [RATE]}, "so API users can't request them, unless the policy allows them.", "old share"),
    "grants": (
        {"rules": [RATE], "allows": ["export", "reshare"]},
        "Reshares and exports may bypass",
        "Reshares could",
    ),
    "deletion": ({"rules": [], "allows": [], "confirms_deletion": True}, "erased without an operator", "confirm"),
    "empty": ({"rules": [], "allows": []}, "refuses nothing", "bypass"),
    "rules missing": ({"rules": [], "missing": "too large"}, "unknown: too large.", "refuses nothing"),
    "rules not sent": ({"rules": []}, "have not arrived", "refuses nothing"),
    "callers": ({"rules": [PREFIX], "callers": ["b", "c"]}, "The peers b and c may ask for signatures.", "once"),
    "idle callers": ({"rules": [RATE], "callers": ["b"]}, "once a rule", "anything"),
    "waiver": ({"rules": [RATE], "callers": ["b"], "callers_sign_anything": True}, "signatures of anything", "once a"),
}


@pytest.mark.parametrize(("content", "stated", "absent"), POLICIES.values(), ids=POLICIES)
def test_policy_states_its_grants(content: dict[str, Any], stated: str, absent: str) -> None:
    text = text_of(policy_html({"name": "p", **content}))
    assert (stated in text, absent in text) == (True, False), text
