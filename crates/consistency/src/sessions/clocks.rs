//! Visits the steps in an order in which each write comes before the reads of its value. Maintains vector clocks: for
//! each session, the number of the first step that is not yet known.

use super::Undecided;
use super::steps::{History, Kind, NOTHING};

/// The maximum number of entries in all clocks together: 512 MiB.
const CLOCKS_MAX: usize = 1 << 27;

type Clock = Box<[u32]>;

/// The clock of a read, and that of the write it read from.
pub struct ReadClocks<'a> {
    pub read: u32,
    pub clock: &'a [u32],
    /// Empty if the read found nothing.
    pub known: &'a [u32],
}

struct Walk<'a> {
    history: &'a History<'a>,
    /// Whether a session knows its own steps. If not, it only knows those that it learns from others.
    knows_own_steps: bool,
    /// The clock of each write that has outstanding reads.
    clocks: Vec<Option<Clock>>,
    /// The number of outstanding reads of each write.
    uses: Vec<u32>,
    /// The clocks of sessions in progress.
    current: Vec<Option<Clock>>,
    next: Vec<u32>,
    /// The first session that waits for each write, and for each session the next one that waits for the same write.
    waiting: Vec<u32>,
    next_waiting: Vec<u32>,
    live: usize,
}

/// Calls `visit` for each read. Returns `false` if some reads were not reached because reads and session order form a
/// cycle.
pub fn walk(
    history: &History,
    knows_own_steps: bool,
    mut visit: impl FnMut(ReadClocks) -> Result<(), Undecided>,
) -> Result<bool, Undecided> {
    let steps = history.steps.len();
    let sessions = history.sessions();
    let mut uses = vec![0; steps];
    for write in (0..steps as u32).filter_map(|step| history.found(step)) {
        uses[write as usize] += 1;
    }
    let next = history.starts[..sessions].to_vec();
    let clocks = vec![None; steps];
    let current = vec![None; sessions];
    let waiting = vec![NOTHING; steps];
    let next_waiting = vec![NOTHING; sessions];
    let mut walk = Walk {
        history,
        knows_own_steps,
        clocks,
        uses,
        current,
        next,
        waiting,
        next_waiting,
        live: 0,
    };
    let mut ready: Vec<u32> = (0..sessions as u32).rev().collect();
    while let Some(session) = ready.pop() {
        walk.session(session, &mut ready, &mut visit)?;
    }
    let done = |session: &u32| walk.next[*session as usize] == history.session(*session).end;
    Ok((0..sessions as u32).all(|session| done(&session)))
}

impl Walk<'_> {
    /// Advances a session until it ends or has to wait for a write.
    fn session(
        &mut self,
        session: u32,
        ready: &mut Vec<u32>,
        visit: &mut impl FnMut(ReadClocks) -> Result<(), Undecided>,
    ) -> Result<(), Undecided> {
        let s = session as usize;
        let end = self.history.session(session).end;
        let mut clock = self.begin(s);
        while self.next[s] < end {
            let step = self.next[s];
            if self.knows_own_steps {
                clock[s] = step;
            }
            match self.history.step(step).kind {
                Kind::Write => {
                    self.keep(step, s, &clock)?;
                    self.wake(step, ready);
                }
                Kind::Read(NOTHING) => visit(ReadClocks { read: step, clock: &clock, known: &[] })?,
                Kind::Read(from) => {
                    let writer = self.history.step(from).session;
                    if self.next[writer as usize] <= from {
                        self.next_waiting[s] =
                            std::mem::replace(&mut self.waiting[from as usize], session);
                        break;
                    }
                    let known = self.clocks[from as usize].as_deref().unwrap_or_default();
                    visit(ReadClocks { read: step, clock: &clock, known })?;
                    clock.iter_mut().zip(known).for_each(|(knows_own_steps, other)| {
                        *knows_own_steps = (*knows_own_steps).max(*other)
                    });
                    self.used(from);
                }
            }
            self.next[s] += 1;
        }
        if self.next[s] < end {
            self.current[s] = Some(clock);
        } else {
            self.live -= 1;
        }
        Ok(())
    }

    fn begin(&mut self, session: usize) -> Clock {
        self.current[session].take().unwrap_or_else(|| {
            self.live += 1;
            vec![0; self.history.sessions()].into()
        })
    }

    /// Stores the clock of a write, including the write itself, for its readers.
    fn keep(&mut self, write: u32, session: usize, clock: &[u32]) -> Result<(), Undecided> {
        if self.uses[write as usize] == 0 {
            return Ok(());
        }
        let mut kept: Clock = clock.into();
        kept[session] = write + 1;
        self.clocks[write as usize] = Some(kept);
        self.live += 1;
        if self.live.saturating_mul(clock.len()) > CLOCKS_MAX {
            return Err(Undecided::ClocksTooLarge(clock.len(), CLOCKS_MAX >> 18));
        }
        Ok(())
    }

    fn used(&mut self, write: u32) {
        self.uses[write as usize] -= 1;
        if self.uses[write as usize] == 0 {
            self.clocks[write as usize] = None;
            self.live -= 1;
        }
    }

    fn wake(&mut self, write: u32, ready: &mut Vec<u32>) {
        let mut waits = self.waiting[write as usize];
        while waits != NOTHING {
            ready.push(waits);
            waits = self.next_waiting[waits as usize];
        }
    }
}
