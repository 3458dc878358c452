from __future__ import annotations

from pathlib import Path

from noctaya_service.usage.database import FALLBACKS, RowKey, transaction
from noctaya_service.usage.writer import Batch, write_batch


def test_a_file_from_before_fallbacks_gets_their_table_at_the_first_write(tmp_path: Path) -> None:
    path, row, batch = tmp_path / "usage.sqlite", RowKey("2026-01-01", "local", "spare", "key"), Batch()
    batch.add("traffic", row, {"requests": 2})
    write_batch(path, "run", batch)
    with transaction(path, write=True) as database:
        database.execute("DROP TABLE fallbacks")
    old = path.read_bytes()

    with transaction(path, write=False) as database:
        assert database.execute("SELECT * FROM fallbacks").fetchall() == []
    assert path.read_bytes() == old

    batch.add(FALLBACKS, row._replace(label="chat full"), {"requests": 1})
    write_batch(path, "run", batch)
    with transaction(path, write=False) as database:
        assert database.execute("SELECT label, requests FROM fallbacks").fetchall() == [("chat full", 1)]
        assert database.execute("SELECT requests FROM traffic").fetchall() == [(4,)]
        assert database.execute("PRAGMA user_version").fetchone() == (1,)
