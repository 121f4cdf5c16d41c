"""The cases, in their order. Those that list everything come first, while there is little."""

from tests.clients.differential.cases import listings, cluster, records, groups, offsets, transactions, topics, configs
from tests.clients.differential.cases import telemetry, share_state, share_fetches, streams_groups, share_groups
from tests.clients.differential.cases.steps import prepare
