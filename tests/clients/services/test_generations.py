"""What the store has of a topic whose tiering changes."""

from tests.clients.services.test_queues import fill
from tests.clients.services.test_restore import RESTORE, await_backup, records
from tests.clients.services.test_restore_as_of import await_saved, create, start
from tests.clients.suite.report import expect


def test_a_topic_whose_copies_are_disabled_comes_back_whole(site):
    old, new = start(site, "disabled"), start(site, "disabled-new", "disabled")
    create(old, "plain", "remote.storage.enable=true")
    fill(old, "plain", [str(number) for number in range(100)])
    await_saved(old, "plain")
    old.cli("topic", "alter", "plain", "--config", "remote.log.copy.disable=true")
    fill(old, "plain", [str(number) for number in range(100, 1000)])
    await_backup(old, new)
    before = records(old, "plain")
    old.kill()
    new.cli(*RESTORE)
    expect((len(before), records(new, "plain")), (1000, before), "the records")
