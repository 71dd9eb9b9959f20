"""Tests of the file of receipts, with which a leaver that is no peer erases its share."""

import json

import msgspec
import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from console.pages.reshares import ReceiptsForm, as_text
from keys.models import Receipt
from reshare import verify_moves
from reshare.ledger import files
from reshare.models import Reshare
from reshare.services.receive_receipts import bundle_of
from tests.console.pages import visible
from tests.saved import mailed_forms, saved_forms
from vertex.errors import ApiError

pytestmark = pytest.mark.long
PAGE = "/console/audit/deletion/receipts/"


def upload(client, data):
    answer = client.post(PAGE, {"file": SimpleUploadedFile("receipts.json", data)}, follow=True)
    return visible(answer, "body")


def changed(data, **changes):
    """Return a file whose last entry has other fields. Each change is a function of the field."""
    *first, last = files.read(data)
    entry = msgspec.structs.replace(last, **{name: change(getattr(last, name)) for name, change in changes.items()})
    return msgspec.json.encode({"format": files.FORMAT, "entries": [*first, last, entry]})


def flipped(data):
    return data[:-1] + bytes([data[-1] ^ 1])


def test_only_a_valid_file_erases_and_its_answer_completes_the_other_ledger(sites):
    def file_of_a():
        share_id = sites.at("a").key_id
        return at_a.get(f"{PAGE}key/{share_id}/").content

    at_a, at_c = sites.console("a"), sites.console("c")
    sites.generate("ab")
    sites.reshare("ab", confirming="a")
    other = file_of_a()
    sites.generate("abc")
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    good = file_of_a()
    bundle = bundle_of(Reshare.objects.latest("created_at").rid)
    refused = {
        b"": "is empty",
        good[:-200]: "is truncated",
        as_text(bundle).encode()[:-1]: "is truncated",
        as_text(bundle).encode()[:-2]: "not a receipt",
        b"\x89PNG": "not UTF-8",
        b'{"a":' + b"[" * 100_000: "truncated or damaged",
        b'{"err_type": "access_denied"}': "not a receipts file",
        b'{"format": "vertex-moves/1"}': "a proof for auditors",
        good.replace(b"receipts/1", b"receipts/2"): "newer format",
        other: "never held a share",
        changed(good, receipts=lambda x: [flipped(x[0])]): "entry 2: the receipt is not signed by the party",
        changed(good, receipts=lambda x: files.read(other)[0].receipts): "in neither quorum",
        changed(good, receipts=lambda x: [bytes(300_000)]): "at most 262144 bytes",
        changed(good, receipts=lambda x: [b"x"] * 1_001): "too many",
        changed(good, receipts=lambda x: x[:1]): "too few parties",
        changed(good, receipts=lambda x: [x[0].replace(b"DELETED", b"\xff" * 7)]): "not a receipt",
        changed(good, preimage=flipped): "(preimage) is invalid",
        changed(good, preimage=lambda x: None): "(preimage) is missing",
        changed(good, gid=flipped): "different generation",
        changed(good, declarations=lambda x: [b"x"]): "not a declaration",
    }
    for text in (good.decode(), as_text(bundle)):
        for data, cause in mailed_forms(text).values():
            with pytest.raises(ApiError, match=cause):
                files.read(data)
    for data, cause in mailed_forms(as_text(bundle)).values():
        assert cause in ReceiptsForm({"bundle": data.decode()}).errors["bundle"][0]
    sites.become("c")
    stored = Receipt.objects.count()
    for data, cause in refused.items():
        assert cause in upload(at_c, data).partition("Nothing was stored or erased")[2]
    too_large = at_c.post(PAGE, {"file": SimpleUploadedFile("x", bytes(3 << 20))})
    assert (too_large.status_code, b"<p>Nothing was stored, because the file" in too_large.content) == (413, True)
    assert sites.console("c", "viewer").post(PAGE, {"file": SimpleUploadedFile("x", good)}).status_code == 403
    sites.run_tasks()
    assert (sites.at("c").state, Receipt.objects.count(), Reshare.objects.count()) == ("active", stored, 0)

    for text in (good.decode(), as_text(bundle), json.dumps(bundle.to_data(), indent=2)):
        for saved in saved_forms(text).values():
            assert sorted(files.read(saved)[0].receipts) == sorted(bundle.receipts)
    assert "All signatures are valid" in upload(at_c, good)
    sites.run_tasks()
    assert "old share here erased" in visible(at_c.get(PAGE))
    answer = at_c.get(f"{PAGE}answer/").content
    assert sites.ledgers("a") == ["c share"]
    upload(at_a, answer)
    assert sites.ledgers("ac") == []


def test_verifier_does_not_call_a_file_of_receipts_a_forged_proof(tmp_path, capsys):
    (file := tmp_path / "receipts.json").write_text(json.dumps({"format": files.FORMAT, "entries": [{"preimage": ""}]}))
    assert verify_moves.main([str(file)]) == 2
    assert "is a receipts file" in capsys.readouterr().err
