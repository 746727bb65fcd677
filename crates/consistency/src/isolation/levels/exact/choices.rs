//! Binary choices, their assignments and the learned clauses: the part of the search that is independent of
//! transactions.
//!
//! Each clause watches two literals (Moskewicz et al., "Chaff: Engineering an Efficient SAT Solver", DAC 2001). Each
//! conflict yields a clause at its first unique implication point.

/// A literal: one side of a choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Literal(u32);

impl Literal {
    /// Creates a literal for the first side, or for the second if `is_second`.
    pub fn new(choice: u32, is_second: bool) -> Literal {
        Literal(choice * 2 + u32::from(is_second))
    }
    /// Returns the choice.
    pub fn choice(self) -> u32 {
        self.0 / 2
    }
    /// Whether it is the second side.
    pub fn is_second(self) -> bool {
        self.0 % 2 == 1
    }
    /// Returns the other side of the same choice.
    pub fn not(self) -> Literal {
        Literal(self.0 ^ 1)
    }
}

/// The origin of a clause or an assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A cycle, by its number in the search.
    Cycle(u32),
    /// A clause, by its number.
    Clause(u32),
    /// A choice that was assigned without any free decision.
    Settled(u32),
}

/// A clause whose literals are all false.
#[derive(Debug)]
pub struct Conflict {
    pub clause: Vec<Literal>,
    pub source: Source,
}

/// The result of analysing a conflict.
#[derive(Debug)]
pub struct Learned {
    /// The level to return to.
    pub level: u32,
    /// At that level, only the first literal is not false.
    pub clause: Vec<Literal>,
    sources: Vec<Source>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Assignment {
    literal: Option<Literal>,
    /// The number of free decisions before it.
    level: u32,
    /// The clause that forced it.
    reason: Option<u32>,
}

/// The state of a conflict-driven search: assignments and clauses.
#[derive(Debug, Default)]
pub struct Choices {
    assigned: Vec<Assignment>,
    /// The assigned literals, in order.
    trail: Vec<Literal>,
    /// The start of each level in the trail.
    levels: Vec<usize>,
    /// The number of propagated literals, and of clauses already examined for the next one.
    propagated: usize,
    examined: usize,
    /// At least one literal of each clause must be true. The first two are watched.
    clauses: Vec<Box<[Literal]>>,
    sources: Vec<Box<[Source]>>,
    /// The clauses that watch each literal.
    watches: Vec<Vec<u32>>,
    bytes_used: usize,
    marked: Vec<bool>,
}

impl Choices {
    /// Adds a choice and returns its number.
    pub fn new_choice(&mut self) -> u32 {
        self.assigned.push(Assignment::default());
        self.marked.push(false);
        self.watches.extend([vec![], vec![]]);
        self.assigned.len() as u32 - 1
    }

    /// Returns the assigned side of a choice.
    pub fn assigned(&self, choice: u32) -> Option<Literal> {
        self.assigned.get(choice as usize).and_then(|assigned| assigned.literal)
    }

    /// Returns the memory that the clauses use, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes_used
    }

    /// Starts a new level. The next assignment is a free decision.
    pub fn decide(&mut self) {
        self.levels.push(self.trail.len());
    }

    /// Assigns a literal.
    pub fn set(&mut self, literal: Literal, reason: Option<u32>) {
        let level = self.levels.len() as u32;
        self.assigned[literal.choice() as usize] =
            Assignment { literal: Some(literal), level, reason };
        self.trail.push(literal);
    }

    fn is_false(&self, literal: Literal) -> bool {
        self.assigned(literal.choice()) == Some(literal.not())
    }

    fn is_true(&self, literal: Literal) -> bool {
        self.assigned(literal.choice()) == Some(literal)
    }

    /// Propagates the assignments. Returns the next forced literal with its clause, or the clause that is violated.
    pub fn follow(&mut self) -> Result<Option<(Literal, u32)>, Conflict> {
        while let Some(literal) = self.trail.get(self.propagated).copied() {
            let falsified = literal.not();
            while let Some(number) = self.watches[falsified.0 as usize].get(self.examined).copied()
            {
                let mut clause = std::mem::take(&mut self.clauses[number as usize]);
                if clause[0] == falsified {
                    clause.swap(0, 1);
                }
                let first = clause[0];
                let free = (2..clause.len()).find(|i| !self.is_false(clause[*i]));
                let is_kept = self.is_true(first);
                if !is_kept && let Some(free) = free {
                    clause.swap(1, free);
                    self.watches[clause[1].0 as usize].push(number);
                    self.watches[falsified.0 as usize].swap_remove(self.examined);
                } else {
                    self.examined += 1;
                }
                self.clauses[number as usize] = clause;
                if is_kept || free.is_some() {
                    continue;
                }
                if self.is_false(first) {
                    let clause = self.clauses[number as usize].to_vec();
                    return Err(Conflict { clause, source: Source::Clause(number) });
                }
                return Ok(Some((first, number)));
            }
            self.propagated += 1;
            self.examined = 0;
        }
        Ok(None)
    }

    /// Learns a clause from a conflict. Returns `None` if there was no free decision.
    pub fn learn(&mut self, conflict: &Conflict) -> Option<Learned> {
        let now = self.levels.len() as u32;
        if now == 0 {
            return None;
        }
        let mut learned = vec![];
        let mut open = 0;
        let mut at = self.trail.len();
        let mut sides = conflict.clause.clone();
        let mut sources = vec![conflict.source];
        let first = loop {
            for side in sides.drain(..) {
                let choice = side.choice() as usize;
                let level = self.assigned[choice].level;
                if level == 0 {
                    sources.push(Source::Settled(side.choice()));
                    continue;
                }
                if std::mem::replace(&mut self.marked[choice], true) {
                    continue;
                }
                if level == now {
                    open += 1;
                } else {
                    learned.push(side);
                }
            }
            while at > 0 && !self.marked[self.trail[at - 1].choice() as usize] {
                at -= 1;
            }
            at = at.checked_sub(1)?;
            let literal = self.trail[at];
            self.marked[literal.choice() as usize] = false;
            open -= 1;
            if open == 0 {
                break literal.not();
            }
            if let Some(reason) = self.assigned[literal.choice() as usize].reason {
                sources.push(Source::Clause(reason));
                let clause = self.clauses[reason as usize].iter();
                sides.extend(clause.filter(|side| **side != literal));
            }
        };
        learned.iter().for_each(|side| self.marked[side.choice() as usize] = false);
        // The literal that became false last is watched together with the first.
        let level = |side: &Literal| self.assigned[side.choice() as usize].level;
        learned.sort_unstable_by_key(|side| std::cmp::Reverse(level(side)));
        let back = learned.first().map_or(0, level);
        learned.insert(0, first);
        sources.sort_unstable();
        sources.dedup();
        Some(Learned { level: back, clause: learned, sources })
    }

    /// Adds a learned clause and returns its number.
    pub fn add(&mut self, learned: Learned) -> u32 {
        let number = self.clauses.len() as u32;
        // A clause with one literal is not watched: the literal stays assigned.
        for side in learned.clause.get(..2).unwrap_or_default() {
            self.watches[side.0 as usize].push(number);
        }
        self.bytes_used += learned.clause.len() * 4 + learned.sources.len() * 8 + 64;
        self.clauses.push(learned.clause.into());
        self.sources.push(learned.sources.into());
        number
    }

    /// Returns the cycles that caused a conflict without free decisions.
    pub fn cycles(&self, conflict: &Conflict) -> Vec<u32> {
        let settled = |side: &Literal| Source::Settled(side.choice());
        let mut next: Vec<Source> = conflict.clause.iter().map(settled).collect();
        next.push(conflict.source);
        let mut clauses = vec![false; self.clauses.len()];
        let mut choices = vec![false; self.assigned.len()];
        let mut cycles = vec![];
        while let Some(source) = next.pop() {
            match source {
                Source::Cycle(number) => cycles.push(number),
                Source::Clause(number) => {
                    if !std::mem::replace(&mut clauses[number as usize], true) {
                        next.extend(&self.sources[number as usize]);
                    }
                }
                Source::Settled(choice) => {
                    let reason = self.assigned[choice as usize].reason;
                    let is_known = std::mem::replace(&mut choices[choice as usize], true);
                    if !is_known && let Some(reason) = reason {
                        next.push(Source::Clause(reason));
                        next.extend(self.clauses[reason as usize].iter().map(settled));
                    }
                }
            }
        }
        cycles
    }

    /// Undoes all assignments above a level and returns them.
    pub fn back(&mut self, level: u32) -> Vec<Literal> {
        let Some(from) = self.levels.get(level as usize).copied() else { return vec![] };
        self.levels.truncate(level as usize);
        let undone = self.trail.split_off(from);
        for literal in &undone {
            self.assigned[literal.choice() as usize] = Assignment::default();
        }
        self.propagated = self.propagated.min(from);
        self.examined = 0;
        undone
    }
}
