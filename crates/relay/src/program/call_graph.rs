//! The call graph and its strongly connected components.

use crate::program::subject::Subject;
use deadheat_ir::{Callee, Constant, FunctionId, Operation, Value};

/// The maximum number of targets that are considered for an indirect call.
pub const TARGETS: usize = 64;

/// Which functions a function depends on: those that it calls, and those whose addresses it passes to a call (what a
/// created thread does to threads of its own matters to its creator).
pub fn call_graph(subject: &Subject<'_>) -> Vec<Vec<usize>> {
    let module = subject.module;
    let passed = |value: &Value| match module.constant(*value)? {
        Constant::Address { symbol, offset: 0, .. } => module[*symbol].body(),
        _ => None,
    };
    module
        .functions()
        .map(|(id, function)| {
            let mut called = Vec::new();
            for (at, instruction) in function.instructions.iter().enumerate() {
                let Operation::Call { callee, arguments, .. } = &instruction.operation else {
                    continue;
                };
                match callee {
                    Callee::Direct(symbol) => {
                        called.extend(module[*symbol].body());
                        if subject.model(*symbol).is_some_and(|m| m.runs_registered) {
                            called.extend(&subject.registered);
                        }
                    }
                    Callee::Indirect(_) => {
                        called.extend(subject.aliasing.targets(id, at).iter().take(TARGETS));
                    }
                }
                called.extend(arguments.iter().filter_map(passed));
            }
            let mut called: Vec<usize> = called.into_iter().map(FunctionId::index).collect();
            called.sort_unstable();
            called.dedup();
            called
        })
        .collect()
}

/// Groups the strongly connected components into levels, so that each component depends only on earlier levels.
pub(crate) fn levels(graph: &[Vec<usize>]) -> Vec<Vec<Vec<usize>>> {
    let components = components(graph);
    let mut of = vec![0; graph.len()];
    let mut level_of: Vec<usize> = Vec::with_capacity(components.len());
    let mut levels: Vec<Vec<Vec<usize>>> = Vec::new();
    for (number, component) in components.into_iter().enumerate() {
        component.iter().for_each(|f| of[*f] = number);
        let below = component
            .iter()
            .flat_map(|f| &graph[*f])
            .map(|g| of[*g])
            .filter(|c| *c != number);
        let level = below.map(|c| level_of[c] + 1).max().unwrap_or(0);
        level_of.push(level);
        if levels.len() <= level {
            levels.resize(level + 1, Vec::new());
        }
        levels[level].push(component);
    }
    levels
}

/// The height of each function: the length of its longest chain of dependencies, ignoring the back edges of a depth-first search.
pub fn heights(graph: &[Vec<usize>]) -> Vec<usize> {
    let count = graph.len();
    let (mut seen, mut open, mut heights) = (vec![false; count], vec![false; count], vec![0; count]);
    for start in 0..count {
        if seen[start] {
            continue;
        }
        (seen[start], open[start]) = (true, true);
        let mut path = vec![(start, 0)];
        while let Some(&mut (node, ref mut at)) = path.last_mut() {
            match graph[node].get(*at).copied() {
                Some(to) => {
                    *at += 1;
                    if !seen[to] {
                        (seen[to], open[to]) = (true, true);
                        path.push((to, 0));
                    } else if !open[to] {
                        heights[node] = heights[node].max(heights[to] + 1);
                    }
                }
                None => {
                    open[node] = false;
                    path.pop();
                    if let Some((caller, _)) = path.last() {
                        heights[*caller] = heights[*caller].max(heights[node] + 1);
                    }
                }
            }
        }
    }
    heights
}

/// The strongly connected components, callees first.
pub fn components(graph: &[Vec<usize>]) -> Vec<Vec<usize>> {
    deadheat_points_to::call_graph::strong_components(graph, |to| to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callees_come_first() {
        let graph = vec![vec![1], vec![2, 3], vec![1], vec![], vec![4, 0]];
        assert_eq!(components(&graph), [vec![3], vec![1, 2], vec![0], vec![4]]);
        assert_eq!(heights(&graph), [2, 1, 0, 0, 3]);
        assert_eq!(
            levels(&graph),
            [vec![vec![3]], vec![vec![1, 2]], vec![vec![0]], vec![vec![4]]]
        );
    }
}
