"""Back-off and scheduled delivery on three nodes, under faults and jumps of the clock."""
