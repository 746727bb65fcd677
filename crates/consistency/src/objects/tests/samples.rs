//! Random calls for each model.

use super::Sample;
use crate::objects::Object;
use crate::objects::models::*;

fn found(truth: Option<i64>, lie: Option<i64>) -> Found {
    match lie {
        Some(value) if value < 0 => Found::Nothing,
        Some(value) => Found::Value(value),
        None => truth.map_or(Found::Nothing, Found::Value),
    }
}

fn container(pick: u8, value: i64, found: Found) -> ContainerCall {
    match pick {
        0..=3 => ContainerCall::Put(value),
        4..=8 => ContainerCall::Take(found),
        _ => ContainerCall::Peek(found),
    }
}

impl Sample for Stack {
    fn sample(&self, state: &Self::State, pick: u8, value: i64, lie: Option<i64>) -> ContainerCall {
        container(pick, value, found(state.pop().map(|top| top.0), lie))
    }
}
impl Sample for Queue {
    fn sample(&self, state: &Self::State, pick: u8, value: i64, lie: Option<i64>) -> ContainerCall {
        container(pick, value, found(state.front().copied(), lie))
    }
}
impl Sample for Priority {
    fn sample(&self, state: &Vec<i64>, pick: u8, value: i64, lie: Option<i64>) -> ContainerCall {
        let turn = if self.smallest_first { state.first() } else { state.last() };
        container(pick, value, found(turn.copied(), lie))
    }
}
impl Sample for Set {
    fn sample(&self, state: &Vec<i64>, pick: u8, value: i64, lie: Option<i64>) -> SetCall {
        let value = value % 3;
        let is_in = state.contains(&value) != lie.is_some();
        match pick {
            0 => SetCall::Add(value, None),
            1..=2 => SetCall::Add(value, Some(!is_in)),
            3..=5 => SetCall::Remove(value, Some(is_in)),
            6 => SetCall::Remove(value, None),
            7..=8 if self.is_read => SetCall::All(match lie {
                Some(lie) => state.iter().copied().filter(|e| *e != lie % 3).collect(),
                None => state.clone(),
            }),
            _ => SetCall::Contains(value, is_in),
        }
    }
}
impl Sample for Counter {
    fn sample(&self, state: &i64, pick: u8, value: i64, lie: Option<i64>) -> CounterCall {
        let by = value % 3 - 1;
        match pick {
            0..=3 => CounterCall::Add(by),
            4..=7 => CounterCall::Read(state + lie.unwrap_or(0)),
            _ => CounterCall::AddAndGet(by, state + by + lie.unwrap_or(0)),
        }
    }
}
/// A counter that only goes up.
pub(super) struct Rising;

impl Object for Rising {
    type State = i64;
    type Call = CounterCall;

    fn first(&self) -> i64 {
        0
    }
    fn apply(&self, state: &i64, call: &CounterCall) -> Option<i64> {
        Counter::default().apply(state, call)
    }
    fn observes(&self, call: &CounterCall) -> bool {
        Counter::default().observes(call)
    }
}
impl Sample for Rising {
    fn sample(&self, state: &i64, pick: u8, value: i64, lie: Option<i64>) -> CounterCall {
        match pick {
            0..=5 => CounterCall::Add(value),
            _ => CounterCall::Read(state + lie.unwrap_or(0)),
        }
    }
}
impl Sample for Semaphore {
    fn sample(&self, state: &u64, pick: u8, _: i64, lie: Option<i64>) -> SemaphoreCall {
        match pick {
            0..=3 => SemaphoreCall::Up,
            _ => SemaphoreCall::Down(Some((*state > 0) != lie.is_some())),
        }
    }
}
impl Sample for Mutex {
    fn sample(&self, held: &bool, pick: u8, _: i64, lie: Option<i64>) -> MutexCall {
        match (held, pick) {
            _ if lie.is_some() => [MutexCall::Acquire, MutexCall::Release][usize::from(pick % 2)],
            (true, 0..=2) => MutexCall::Refused,
            (true, _) => MutexCall::Release,
            (false, _) => MutexCall::Acquire,
        }
    }
}
impl Sample for Rmw {
    fn sample(&self, state: &i64, pick: u8, value: i64, lie: Option<i64>) -> RmwCall {
        let seen = lie.unwrap_or(*state);
        match pick {
            0..=3 => RmwCall::ReadModifyWrite(seen, value),
            4..=7 => RmwCall::Read(seen),
            _ => RmwCall::Write(value),
        }
    }
}
impl Sample for Registers {
    fn sample(&self, state: &Self::State, pick: u8, value: i64, lie: Option<i64>) -> Vec<Access> {
        let value_of =
            |key: i64| state.iter().find(|(k, _)| *k == key).map_or(self.initial, |(_, v)| *v);
        let read = |key: i64| Access::Read(key, lie.or(value_of(key)));
        let one = value % 4;
        let half = Some(value / 2);
        let other = (one + 1 + i64::from(pick % 3)) % 4;
        let value = Some(value);
        match pick {
            0 => vec![Access::Write(one, None)],
            1..=2 => vec![Access::Write(one, value)],
            3..=4 => vec![Access::Write(one, value), Access::Write(other, half)],
            5..=7 => vec![read(one), read(other)],
            _ => vec![read(one), Access::Write(other, value), Access::Read(other, value)],
        }
    }
}
impl Sample for Text {
    fn sample(&self, state: &Self::State, pick: u8, value: i64, lie: Option<i64>) -> TextCall {
        let text = ["a", "b", "ab", "ba", "", "bb"][value.rem_euclid(6) as usize];
        match (pick, lie) {
            (0..=3, _) => TextCall::Append(text.into()),
            (4, _) => TextCall::Put(text.into()),
            (_, Some(_)) => TextCall::Get(text.into()),
            (_, None) => TextCall::Get(state.clone()),
        }
    }
}
