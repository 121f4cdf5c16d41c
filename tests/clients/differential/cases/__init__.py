"""The cases, in their order. Those that list everything come first, while there is little."""

from cases import listings, cluster, records, groups, offsets, transactions, topics, configs
from cases import telemetry
from cases.steps import prepare
