"""The journals by which one process of a node notices the changes of another."""

from contextlib import closing

from signers.store.engine.change_journal import ChangeJournal
from signers.workflow.node import open_store


def test_the_journal_returns_changes_since_a_revision_or_none_if_it_lacks_that_revision(tmp_path):
    with closing(open_store(tmp_path / "node")) as store, closing(open_store(tmp_path / "node")) as other:
        reader, writer = (ChangeJournal(each.database, "table") for each in (store, other))
        assert (reader.revision(), reader.keys_since("")) == ("", None)
        writer.add("first")
        revision = reader.revision()
        assert reader.keys_since(revision) == set()
        writer.add("second")
        writer.add("third")
        assert reader.keys_since(revision) == {"second", "third"}
        with other.database.transaction():
            for number in range(300):
                writer.add(str(number))
        assert reader.keys_since(revision) is None
