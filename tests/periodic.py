"""The periodic jobs of `listen`, run so that an error in a job fails the test instead of being logged."""

import sys
from unittest.mock import patch

from node import jobs


def run_or_raise(chosen):
    def reraise(*_, **__):
        raise sys.exception()

    with patch.object(jobs, "log") as log:
        log.exception = reraise
        jobs.run_jobs(chosen)


def run_job(name):
    [job] = (job for job in jobs.JOBS if job.name == name)
    run_or_raise([job])


def sweep_once():
    """Run the jobs of every sweep."""
    run_or_raise(job for job in jobs.JOBS if job.every == 1)


def clean_once():
    """Run the less frequent jobs."""
    run_or_raise(job for job in jobs.JOBS if job.every > 1)
