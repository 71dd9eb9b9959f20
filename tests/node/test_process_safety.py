"""Processes with secrets allow no core dump, and a machine that multiplies wrongly runs no worker."""

import subprocess
import sys

import numpy as np
import pytest

from mpc import mul
from node import arithmetic_check, doctor, worker

DUMPS = "import ctypes, resource; print(resource.getrlimit(resource.RLIMIT_CORE), ctypes.CDLL(None).prctl(3))"
STARTS = {
    "web and workers": "from server.tuning import tune_process; tune_process()",
    "vertex kit": "from vertex.kits.command import main; main(['show', '--key=absent'])",
}


@pytest.mark.parametrize("process", STARTS)
def test_process_allows_no_core_dump(process):
    done = subprocess.run([sys.executable, "-c", f"{STARTS[process]}; {DUMPS}"], capture_output=True, text=True)
    assert done.stdout == "(0, 0) 0\n", done.stderr


@pytest.mark.parametrize(
    ("step", "fault"),
    [
        ("combination", lambda matrix: matrix.astype(np.float32)),
        ("inner_products", lambda sums: [2 * sums[0], sums[1]]),
        ("subset_sum", lambda total: total + 1),
    ],
)
def test_wrong_arithmetic_stops_a_worker_and_is_named_by_doctor(monkeypatch, step, fault):
    assert arithmetic_check.multiplies_correctly()
    right = getattr(mul, step)
    monkeypatch.setattr(mul, step, lambda *arguments: fault(right(*arguments)))
    monkeypatch.setattr(worker, "tune_process", lambda: None)
    with pytest.raises(SystemExit, match="multiplication self-test"):
        worker._worker_init()
    assert arithmetic_check.FAULT in str(next(doctor.CHECKS["multiplication"]()))


@pytest.mark.parametrize(("module", "chain"), [("wallycore", "Bitcoin"), ("solders", "Solana")])
def test_doctor_names_a_chain_whose_library_does_not_load(monkeypatch, module, chain):
    assert not list(doctor.CHECKS["libraries"]())
    monkeypatch.setitem(sys.modules, module, None)
    [fault] = doctor.CHECKS["libraries"]()
    assert all(word in str(fault) for word in (module, chain))
