//! The shape of a function's control flow: order of its blocks, loops, dominators.
//!
//! Loops are the strongly connected parts that back edges of a depth-first walk close; irreducible ones are taken as
//! far as their back edges show them. Cost: linear, and loops times their blocks.

use deadheat_ir::Function;

/// A loop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loop {
    /// Its header's number.
    pub header: usize,
    /// Its blocks' numbers, ascending.
    pub blocks: Vec<usize>,
}

/// Order and loops of a function's blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// Reachable blocks in reverse postorder.
    pub order: Vec<usize>,
    /// Position of each block in that order; unreachable ones have none.
    pub position: Vec<Option<usize>>,
    /// The loops, inner ones before outer ones.
    pub loops: Vec<Loop>,
    /// For each block, the innermost loop it is in.
    pub innermost: Vec<Option<usize>>,
    /// For each block but the first, the last other block that each way to it goes through.
    pub dominators: Vec<Option<usize>>,
}

impl Shape {
    /// The shape of a function.
    pub fn of(function: &Function) -> Shape {
        let count = function.blocks.len();
        let successors =
            |b: usize| -> Vec<usize> { function.blocks[b].terminator.successors().map(|s| s.index()).collect() };
        let mut shape = Shape {
            position: vec![None; count],
            innermost: vec![None; count],
            ..Shape::default()
        };
        if count == 0 {
            return shape;
        }
        let (mut seen, mut open) = (vec![false; count], vec![false; count]);
        let mut back = Vec::new();
        let mut stack = vec![(0, successors(0), 0)];
        (seen[0], open[0]) = (true, true);
        while let Some((block, next, at)) = stack.last_mut() {
            match next.get(*at).copied() {
                Some(to) => {
                    *at += 1;
                    if open[to] {
                        back.push((*block, to));
                    } else if !seen[to] {
                        (seen[to], open[to]) = (true, true);
                        stack.push((to, successors(to), 0));
                    }
                }
                None => {
                    open[*block] = false;
                    shape.order.push(*block);
                    stack.pop();
                }
            }
        }
        shape.order.reverse();
        for (at, block) in shape.order.iter().enumerate() {
            shape.position[*block] = Some(at);
        }
        shape.find_loops(function, back);
        shape.find_dominators(function);
        shape
    }

    /// Cooper, Harvey, Kennedy: A Simple, Fast Dominance Algorithm (2001).
    fn find_dominators(&mut self, function: &Function) {
        let predecessors = function.predecessors();
        self.dominators = vec![None; function.blocks.len()];
        let mut changed = true;
        while std::mem::take(&mut changed) {
            for at in 1..self.order.len() {
                let block = self.order[at];
                let known = |p: &usize| *p == self.order[0] || self.dominators[*p].is_some();
                let before = predecessors[block].iter().map(|p| p.index()).filter(known);
                let common = before.reduce(|a, b| self.common_dominator(a, b));
                if common != self.dominators[block] {
                    self.dominators[block] = common;
                    changed = true;
                }
            }
        }
    }

    fn common_dominator(&self, mut a: usize, mut b: usize) -> usize {
        while a != b {
            let late = if self.position[a] > self.position[b] {
                &mut a
            } else {
                &mut b
            };
            match self.dominators[*late] {
                Some(above) => *late = above,
                None => return self.order[0],
            }
        }
        a
    }

    /// Whether each way to a block goes through another one, or it is that one.
    pub fn dominates(&self, above: usize, mut block: usize) -> bool {
        while block != above && self.position[block] > self.position[above] {
            match self.dominators[block] {
                Some(next) => block = next,
                None => return false,
            }
        }
        block == above
    }

    fn find_loops(&mut self, function: &Function, back: Vec<(usize, usize)>) {
        let predecessors = function.predecessors();
        let mut headers: Vec<usize> = back.iter().map(|(_, to)| *to).collect();
        headers.sort_unstable();
        headers.dedup();
        for header in headers {
            let mut blocks = vec![header];
            let mut work: Vec<usize> = back
                .iter()
                .filter(|(_, to)| *to == header)
                .map(|(from, _)| *from)
                .collect();
            let mut inside = vec![false; function.blocks.len()];
            inside[header] = true;
            while let Some(block) = work.pop() {
                if self.position[block].is_none() || std::mem::replace(&mut inside[block], true) {
                    continue;
                }
                blocks.push(block);
                work.extend(predecessors[block].iter().map(|p| p.index()));
            }
            blocks.sort_unstable();
            self.loops.push(Loop { header, blocks });
        }
        self.loops.sort_by_key(|l| (l.blocks.len(), l.header));
        for (number, each) in self.loops.iter().enumerate().rev() {
            for block in &each.blocks {
                self.innermost[*block] = Some(number);
            }
        }
    }

    /// Whether the edge closes a loop.
    pub fn is_back_edge(&self, from: usize, to: usize) -> bool {
        match (self.position[from], self.position[to]) {
            (Some(from), Some(to)) => to <= from,
            _ => false,
        }
    }

    /// The loops that the edge leaves.
    pub fn left(&self, from: usize, to: usize) -> impl Iterator<Item = usize> + '_ {
        let leaves = move |l: &Loop| l.blocks.binary_search(&from).is_ok() && l.blocks.binary_search(&to).is_err();
        self.loops
            .iter()
            .enumerate()
            .filter(move |(_, l)| leaves(l))
            .map(|(n, _)| n)
    }
}
