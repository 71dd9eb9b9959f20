"""Reading a file in the backup directory costs only as much memory as the file has bytes."""

import hashlib
import tracemalloc

from reshare.backups.directory import BackupDirectory


def test_read_back_allocates_no_more_than_a_few_times_the_file(tmp_path):
    directory, data = BackupDirectory.claim(tmp_path), bytes(range(256)) * 1_000
    directory.write("share.backup", data)
    tracemalloc.start()
    try:
        digest = directory.digest_of("share.backup")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert digest == hashlib.sha256(data).digest()
    assert peak < 4 * len(data)
