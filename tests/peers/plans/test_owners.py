"""Tests of a key's owner: its change by two operators, the default on a return, and the retirement of a user."""

from uuid import uuid4

import pytest
from django.utils import timezone

from audit import services as audit
from audit.models import Decision
from keys import users
from keys.models import ApiKey, ApiUser, KeyShare, Operation, ProtocolSession
from keys.policies.owners import key_owner_set
from peers.models import Plan, SigningRequest
from peers.plans.decisions import terms_set
from tests.api import Api, error_of
from tests.audit.console import PASSWORD, client_of
from tests.console import cases
from tests.console.at_a import error_at, filled
from tests.console.pages import visible
from tests.keys.factories import CHAIN, PUBLIC
from tests.peers.plans.scene import JUDGING
from vertex.errors import ApiError
from wallets.ethereum import accounts

pytestmark = pytest.mark.check
ERASED = {"state": "erased", "sealed_share": None, "data_key": None}


def new_user(name):
    user, token = users.user_create(name=name, owner=None, actor="admin")
    return user, Api(token)


def key_of(scene, user):
    return scene.key(user=user, public_key=bytes.fromhex(PUBLIC), chain_code=bytes.fromhex(CHAIN)).share


def owner_of(share):
    return KeyShare.objects.get(id=share.id).user.name


def test_two_operators_give_a_key_with_its_history_and_accounts_to_another_user(operators, scene, settings):
    settings.VERTEX_TWO_PERSON = True
    (former, as_former), (owner, as_owner) = new_user("former"), new_user("payroll")
    share = key_of(scene, former)
    earlier = KeyShare.objects.create(user=former, identity=share.identity, scheme="ecdsa", **ERASED)
    address = accounts.register(share, [0, 1]).address
    first, form_url = client_of("operator"), f"/console/keys/keyshare/{share.id}/owner/"
    assert form_url in first.get(f"/console/keys/keyshare/{share.id}/change/").content.decode()
    assert "already owns" in error_at(first.post(form_url, {"user_id": former.id}), "user_id")
    url = first.post(form_url, {"user_id": owner.id})["Location"]
    for client in (first, client_of("approver")):
        assert owner_of(share) == "former"
        page = client.get(url)
        assert "to the API user payroll instead of former" in visible(page)
        assert "They were given to: admin." in visible(page)
        client.post(url, filled(page) | {"decision": "confirm", "reason": "agreed", "password": PASSWORD})
    assert (owner_of(share), owner_of(earlier)) == ("payroll", "payroll")
    assert as_owner.call(f"GET /keys/{share.id}").status_code == 200
    assert error_of(as_former.call(f"GET /keys/{share.id}")) == (400, "key_id_not_exists")
    assert accounts.signer_of(owner, address).path == [0, 1]
    assert accounts.addresses_of(former) == []


def test_one_operator_only_proposes_an_owner(scene, settings, new_operator):
    settings.VERTEX_TWO_PERSON = True
    share, (_, eve) = key_of(scene, scene.user), new_operator("eve", "operator", "approver")
    body = {"key_id": PUBLIC, "user_id": str(new_user("payroll")[0].id)}
    for _ in range(2):
        assert eve.call("POST /admin/change-key-owner", body).status_code != 200
    assert (Decision.objects.get().state, owner_of(share)) == ("proposed", "treasury")


def pending_call(share):
    token = share.user.api_keys.get().public_id
    return Operation.objects.create(user=share.user, token=token, action="ecdsa.sign", deadline=timezone.now())


def request_through_peers(share, owner):
    SigningRequest.objects.create(
        operation=pending_call(share), share=share, item={}, may_wait=True, deadline=timezone.now()
    )


def request_of_a_rotated_api_key(share, owner):
    request_through_peers(share, owner)
    old, actor = share.user.api_keys.get().public_id, f"user:{share.user_id}"
    new = users.api_key_create(user_id=share.user_id, actor=actor, caller=old)[0]
    users.api_key_revoke(api_key=old, actor=actor, caller=new.public_id)


def request_in_room(share, owner):
    session = {"kind": "sign", "room": str(uuid4()), "room_size": 2, "deadline": timezone.now()}
    ProtocolSession.objects.create(share=share, operation=pending_call(share), **session)


def unmined_payment(share, owner):
    cases.payment(share, sender=accounts.register(share, [0, 1]).address)


def conflicting_default(share, owner):
    window = {"kind": "hash_algorithms"}
    share.policy = cases.policy("own", **window, parameters={"algorithms": ["sha256"]})
    owner.default_policy = cases.policy("default", **window, parameters={"algorithms": ["keccak256"]})
    share.save(update_fields=["policy"])
    owner.save()


OBSTACLES = {
    request_through_peers: "unfinished requests",
    request_of_a_rotated_api_key: "unfinished requests",
    request_in_room: "unfinished requests",
    unmined_payment: "nonce 7",
    conflicting_default: "could never sign",
}


@pytest.mark.parametrize("obstacle", OBSTACLES, ids=lambda obstacle: obstacle.__name__)
def test_owner_stays_if_the_change_would_strand_or_stop_something(scene, obstacle):
    share, owner = key_of(scene, new_user("former")[0]), new_user("payroll")[0]
    obstacle(share, owner)
    with pytest.raises(ApiError, match=OBSTACLES[obstacle]):
        key_owner_set(key_id=share.id, user_id=owner.id, actor="admin")
    assert owner_of(share) == "former"


def test_owner_stays_while_a_move_of_the_key_is_open(scene):
    (former, as_former), owner = new_user("former"), new_user("payroll")[0]
    share = key_of(scene, former)
    assert as_former.call("POST /moves", {"from": "c", "to": "d"}).status_code == 202
    scene.checked(Plan.objects.get())
    with pytest.raises(ApiError, match="unfinished requests"):
        key_owner_set(key_id=share.id, user_id=owner.id, actor="admin")


def test_request_of_a_revoked_api_key_does_not_keep_the_owner(scene):
    share, owner = key_of(scene, new_user("former")[0]), new_user("payroll")[0]
    request_through_peers(share, owner)
    users.api_key_revoke(api_key=share.user.api_keys.get().public_id, actor="admin")
    key_owner_set(key_id=share.id, user_id=owner.id, actor="admin")
    assert owner_of(share) == "payroll"


def returning(scene, *owners, state="erased"):
    """Return the plan by which this vertex joins one key that each of these users has owned here."""
    made = [scene.key("bcd") for _ in owners]
    for key, user in zip(made, owners, strict=True):
        scene.key(user=user, public_key=bytes.fromhex(key.stated.public_key), **ERASED | {"state": state})
    for other in scene.others.values():
        other.policies = JUDGING
    return scene.asked(scene.content("move", "bcd", "abc", made))


def test_returning_vertex_proposes_the_former_owner_although_it_has_api_keys(scene):
    former = new_user("former")[0]
    terms = scene.approve(returning(scene, former, former)).statement["terms"]
    assert (terms["owner"], terms["is_former_owner"], terms["problems"]) == ("former", True, [])
    assert [share.user for share in KeyShare.objects.filter(state="created")] == [former] * 2


@pytest.mark.parametrize("case", ["several owners", "never in use", "retired"])
def test_no_former_owner_is_proposed_unless_one_user_had_all_keys(scene, case):
    former = new_user("former")[0]
    owners = [former, new_user("other")[0]] if case == "several owners" else [former]
    plan = returning(scene, *owners, state="discarded" if case == "never in use" else "erased")
    if case == "retired":
        users.user_delete(user_id=former.id, actor="admin")
        scene.step(plan)
    assert scene.decision(plan).statement["terms"]["owner"] == "b"


def test_user_whose_shares_are_erased_is_retired(scene, admin):
    user, api = new_user("former")
    share, delete = key_of(scene, user), f"DELETE /admin/delete-user?user_id={user.id}"
    KeyShare.objects.update(state="superseded")
    assert error_of(admin.call(delete)) == (400, "user_has_associated_keys")
    KeyShare.objects.update(**ERASED)
    assert admin.call(delete).json() == {}
    assert owner_of(share).startswith("former (retired ")
    assert error_of(api.call("GET /keys")) == (401, "access_denied")
    assert error_of(admin.call(f"GET /admin/generate-api-key?user_id={user.id}")) == (400, "user_id_not_exists")
    assert not ApiKey.objects.filter(user=user, revoked_at=None).exists()
    assert new_user("former")[0] != user


def test_user_that_gave_up_its_keys_keeps_its_history_and_gets_no_other_key(scene):
    former, owner = new_user("former")[0], new_user("payroll")[0]
    share = key_of(scene, former)
    key_owner_set(key_id=share.id, user_id=owner.id, actor="admin")
    users.user_delete(user_id=former.id, actor="admin")
    assert ApiUser.objects.get(id=former.id).retired_at is not None
    with pytest.raises(ApiError, match="retired"):
        key_owner_set(key_id=share.id, user_id=former.id, actor="admin")
    with pytest.raises(ApiError, match="owner does not exist"):
        terms_set(subject=str(scene.waiting("move", "joining").id), actor="admin", user_id=former.id)


def test_retirement_ends_the_approvals_that_would_give_the_user_shares(scene):
    plan, user = scene.waiting("key", "joining", passed_on=JUDGING), new_user("former")[0]
    asked = terms_set(subject=str(plan.id), actor="admin", user_id=user.id, keys_a_day=5)
    audit.decide(kind=asked.kind, subject=asked.subject, answer=audit.OperatorAnswer("admin"))
    ApiUser.objects.filter(id=user.id).update(gave_up_keys=True)
    assert user.standing_approvals.exists()
    users.user_delete(user_id=user.id, actor="admin")
    scene.step(Plan.objects.get(id=plan.id))
    assert (user.standing_approvals.exists(), user.shares.exists()) == (False, False)
