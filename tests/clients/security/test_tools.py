"""kafka-acls, kafka-configs and kafka-delegation-tokens must print the same for both brokers."""

import pytest

from tests.clients.security import leaks, transcript
from tests.clients.security.secured import Secured

pytestmark = pytest.mark.xdist_group("security")


def test_each_step_prints_the_same(corelog, realm, tools):
    """Each step depends on those before it."""
    ours, theirs = Secured(realm, "corelog", corelog), Secured(realm, "kafka", None)
    with ours.broker, theirs.broker:
        consoles = [transcript.Console(realm, node, tools) for node in (ours, theirs)]
        for line in transcript.STEPS:
            transcript.compare(*consoles, line)
        secrets = leaks.scram_secrets(ours, "salted", realm.passwords["salted"])
    leaks.check_log(realm.secrets | secrets | {transcript.PASSWORD}, ours.broker.log)
