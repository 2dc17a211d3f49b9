//! How far control has to go to some lines: shortest paths, backwards, in the graph of a symbolic flavour (M. Böhme and others,
//! *Directed Greybox Fuzzing*, CCS 2017; K.-K. Ma and others, *Directed Symbolic Execution*, SAS 2011).

use deadheat_wire::flow::{Edge, Node};
use rustc_hash::FxHashMap;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The graph.
#[derive(Debug, Default)]
pub struct Flow {
    /// By where they lead.
    edges: Vec<Edge>,
}

impl Flow {
    /// Of these edges.
    pub fn new(edges: impl IntoIterator<Item = Edge>) -> Flow {
        let mut edges: Vec<Edge> = edges.into_iter().collect();
        edges.sort_unstable_by_key(|edge| edge.to);
        Flow { edges }
    }

    /// For each node from which one of the goals is no further than `most`: the distance to the nearest. The cost is that of
    /// sorting the edges between these nodes.
    pub fn distances(&self, goals: impl IntoIterator<Item = Node>, most: u32) -> FxHashMap<Node, u32> {
        let mut known = FxHashMap::default();
        let mut next: BinaryHeap<_> = goals.into_iter().map(|goal| Reverse((0, goal))).collect();
        while let Some(Reverse((distance, node))) = next.pop() {
            if distance > most || known.contains_key(&node) {
                continue;
            }
            known.insert(node, distance);
            let first = self.edges.partition_point(|edge| edge.to < node);
            let into = self.edges[first..].iter().take_while(|edge| edge.to == node);
            next.extend(into.map(|edge| Reverse((distance + u32::from(edge.cost), edge.from))));
        }
        known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_way_counts_also_round_a_loop() {
        let [a, b, c, goal, apart] = ["a", "b", "c", "goal", "apart"].map(Node::function);
        let edges = [
            (a, b, 1),
            (b, a, 0),
            (b, c, 1),
            (a, c, 4),
            (c, goal, 0),
            (goal, apart, 0),
        ];
        let bytes = edges
            .into_iter()
            .flat_map(|(from, to, cost)| Edge { from, to, cost }.encode());
        let flow = Flow::new(Edge::all(&bytes.collect::<Vec<u8>>()));
        let all = flow.distances([goal], u32::MAX);
        assert_eq!(
            [a, b, c, apart].map(|n| all.get(&n).copied()),
            [Some(2), Some(1), Some(0), None]
        );
        assert_eq!(flow.distances([goal], 0).len(), 2);
    }
}
