//! Keeps the latest writes unchanged across each injection, so that reads show whether they have survived.
//!
//! A write replaces the value of a register, and an addition or a dequeue of unknown outcome can hide a loss. So these
//! calls avoid the object with the latest write before an injection. An injection takes time, and a fault loses the
//! newest writes first, so they also avoid the object with the latest write during it. They return to an object when a
//! call that was sent after the injection has succeeded there. Other calls still use it, so its outage remains visible.
//!
//! Each load generator reserves only the objects of its share. From an injection on, it avoids each other object until
//! one of its own calls has succeeded there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::Share;
use crate::generate::Spared;
use firedrill_record::history::{Call, Key, Outcome, Reply};

/// Chooses and releases the reserved objects.
#[derive(Debug, Default)]
pub struct Reserve {
    state: Mutex<State>,
    pub(super) injections: watch::Sender<Injections>,
}

/// Counts the injections.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Injections {
    pub begun: u32,
    /// Those in progress.
    pub active: u32,
}

#[derive(Debug, Default)]
struct State {
    share: Share,
    /// The objects of other shares that are free again. `None`: all are.
    released: Option<Arc<BTreeSet<Key>>>,
    objects: BTreeMap<Key, Object>,
    /// The objects with the latest write before and during an injection.
    reserved: [Option<Key>; 2],
    /// Whether a call has not succeeded since the injection began. Later writes are newer than the fault.
    is_disturbed: bool,
    /// The number of calls so far.
    calls: u64,
    /// That number at the end of the latest injection.
    injected_at: u64,
}

#[derive(Debug, Default)]
struct Object {
    /// The number of calls in flight that can hide a loss.
    in_flight: u32,
    /// The number of the latest acknowledged write, or 0 if a call of unknown outcome followed it.
    written_at: u64,
}

/// Returns the object of a call, and whether the call can hide a loss.
fn classify(call: &Call) -> Option<(Key, bool)> {
    match *call {
        Call::Write { key, .. }
        | Call::Cas { key, .. }
        | Call::Add { key, .. }
        | Call::Dequeue { key } => Some((key, true)),
        Call::Read { key } | Call::Total { key } | Call::Enqueue { key, .. } => Some((key, false)),
        _ => None,
    }
}

impl Reserve {
    /// The reserve of a load generator.
    pub(crate) fn new(share: Share) -> Reserve {
        Reserve { state: Mutex::new(State { share, ..State::default() }), ..Reserve::default() }
    }

    /// Runs an injection. Reserves the idle object with the latest write, which a fault is most likely to lose.
    pub async fn during<T>(&self, injection: impl Future<Output = T>) -> T {
        self.begin_injection();
        let output = injection.await;
        self.end_injection();
        output
    }

    pub(crate) fn begin_injection(&self) {
        let mut state = self.state.lock();
        let written = state
            .objects
            .iter()
            .filter(|(key, object)| object.written_at > 0 && state.share.has(**key));
        let best = written.max_by_key(|(_, object)| (object.in_flight == 0, object.written_at));
        state.reserved[0] = state.reserved[0].or(best.map(|(key, _)| *key));
        state.released = (state.share.count > 1).then(Arc::default);
        self.injections.send_modify(|all| {
            all.begun += 1;
            all.active += 1;
        });
        state.is_disturbed = false;
    }

    pub(crate) fn end_injection(&self) {
        let mut state = self.state.lock();
        self.injections.send_modify(|all| all.active -= 1);
        state.injected_at = state.calls;
    }

    pub(super) fn is_injecting(&self) -> bool {
        self.injections.borrow().active > 0
    }

    /// Returns the call that `generate` chooses, with its number.
    pub(super) fn start(&self, generate: impl FnOnce(Spared) -> Call) -> (Call, u64) {
        let mut state = self.state.lock();
        let mut spared = Spared {
            reserved: state.reserved,
            busy: vec![],
            released: state.released.clone(),
            injections: self.injections.borrow().begun,
        };
        if self.is_injecting() {
            let busy = state.objects.iter().filter(|(_, object)| object.in_flight > 0);
            spared.busy = busy.map(|(key, _)| *key).collect();
        }
        let call = generate(spared);
        if let Some((key, true)) = classify(&call) {
            state.objects.entry(key).or_default().in_flight += 1;
        }
        state.calls += 1;
        (call, state.calls)
    }

    /// Notes the outcome of the call with this number.
    pub(super) fn finish(&self, call: &Call, number: u64, outcome: &Outcome) {
        let Some((key, can_hide_loss)) = classify(call) else { return };
        let mut state = self.state.lock();
        if outcome.is_ok() && !self.is_injecting() && number > state.injected_at {
            state.reserved = state.reserved.map(|reserved| reserved.filter(|other| *other != key));
            state.released.iter_mut().for_each(|all| _ = Arc::make_mut(all).insert(key));
        }
        state.is_disturbed |= !outcome.is_ok();
        if call.is_read() {
            return;
        }
        let object = state.objects.entry(key).or_default();
        object.in_flight -= u32::from(can_hide_loss);
        match outcome {
            Outcome::Ok(Reply::Done | Reply::Swapped(true)) => object.written_at = number,
            Outcome::Unknown(_) if can_hide_loss => object.written_at = 0,
            _ => {}
        }
        let is_witness = object.written_at == number && object.in_flight == 0;
        if is_witness && state.share.has(key) && self.is_injecting() && !state.is_disturbed {
            state.reserved[1] = Some(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn latest_writes_are_reserved_until_a_read_after_the_injection() {
        let reserve = Reserve::default();
        let ok = Outcome::Ok(Reply::Done);
        let start = |call: Call| reserve.start(|_| call);
        let finish = |(call, number), outcome| reserve.finish(&call, number, outcome);
        (0..3).for_each(|key| finish(start(Call::Write { key, value: 1 }), &ok));
        start(Call::Write { key: 2, value: 2 });
        let injection = async {
            finish(start(Call::Write { key: 3, value: 1 }), &ok);
            start(Call::Read { key: 1 })
        };
        let early = reserve.during(injection).await;
        let refused = Outcome::Fail("refused".into());
        finish(early, &ok);
        finish(start(Call::Read { key: 1 }), &refused);
        finish(start(Call::Read { key: 0 }), &ok);
        assert_eq!(reserve.state.lock().reserved, [Some(1), Some(3)]);
        finish(start(Call::Read { key: 1 }), &ok);
        assert_eq!(reserve.state.lock().reserved, [None, Some(3)]);
    }
}
