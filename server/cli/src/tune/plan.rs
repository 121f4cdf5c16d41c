//! Divides the cores of the NUMA nodes among the data directories. No I/O.

/// The cores of one NUMA node that may run shards.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) id: u16,
    pub(super) cores: Vec<u16>,
}

/// A data directory's claim to cores.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    pub(super) node: Option<u16>,
    /// Its share of cores, relative to the others'; at least 1.
    pub(super) weight: u64,
    pub(super) max_cores: usize,
}

/// The cores of one node that serve one directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Group {
    /// An index of the demands.
    pub(super) directory: usize,
    pub(super) node: u16,
    pub(super) cores: Vec<u16>,
}

/// Gives each directory cores of its own node, or of any if it has none. The cores that remain go
/// to remote directories with `use_remote`, and otherwise only to those that have no core.
pub(super) fn divide(nodes: &[Node], demands: &[Demand], use_remote: bool) -> Vec<Group> {
    let mut free: Vec<usize> = nodes.iter().map(|node| node.cores.len()).collect();
    let mut counts = vec![vec![0_usize; nodes.len()]; demands.len()];
    loop {
        let offers = (0..demands.len()).flat_map(|at| (0..nodes.len()).map(move |node| (at, node)));
        let ranked = offers.filter(|(_, node)| free[*node] > 0).filter_map(|(at, node)| {
            let (demand, held) = (demands[at], counts[at].iter().sum::<usize>());
            let home = demand.node.filter(|id| nodes.iter().any(|node| node.id == *id));
            let is_remote = home.is_some_and(|id| id != nodes[node].id);
            let load = ((held as u64 + 1) << 32) / demand.weight;
            let is_wanted = held < demand.max_cores && (!is_remote || use_remote || held == 0);
            let rank = (held > 0, is_remote, load, home.is_none(), usize::MAX - free[node]);
            is_wanted.then_some((rank, at, node))
        });
        let Some((_, at, node)) = ranked.min() else { break };
        counts[at][node] += 1;
        free[node] -= 1;
    }
    let mut groups = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let mut cores = node.cores.iter().copied();
        for (directory, counts) in counts.iter().enumerate().filter(|(_, one)| one[index] > 0) {
            let cores = cores.by_ref().take(counts[index]).collect();
            groups.push(Group { directory, node: node.id, cores });
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use corelog_host::core_list;

    use super::*;

    #[test]
    fn directories_get_local_cores_by_weight() {
        let nodes = [Node { id: 0, cores: vec![0, 1, 2] }, Node { id: 1, cores: vec![3, 4, 5] }];
        let on = |node| Demand { node: Some(node), weight: 1, max_cores: usize::MAX };
        let anywhere = Demand { node: None, ..on(0) };
        for (demands, use_remote, expected) in [
            (vec![on(1), on(0)], true, "1:0-2 0:3-5"),
            (vec![on(1)], false, "0:3-5"),
            (vec![on(1)], true, "0:0-2 0:3-5"),
            (vec![anywhere], false, "0:0-2 0:3-5"),
            (vec![on(7)], false, "0:0-2 0:3-5"),
            (vec![anywhere, on(0)], false, "1:0-2 0:3-5"),
            (vec![on(0), Demand { weight: 2, ..on(0) }], false, "0:0 1:1-2"),
            (vec![Demand { max_cores: 1, ..on(0) }, on(0)], false, "0:0 1:1-2"),
            (vec![on(0); 4], false, "0:0 1:1 2:2 3:3"),
            (vec![on(0); 7], false, "0:0 1:1 2:2 3:3 4:4 5:5"),
        ] {
            let groups = divide(&nodes, &demands, use_remote).into_iter();
            let words =
                groups.map(|one| format!("{}:{}", one.directory, core_list::format(&one.cores)));
            assert_eq!(Vec::from_iter(words).join(" "), expected, "{demands:?} {use_remote}");
        }
    }
}
