//! Describes calls and their answers in a few words.

use super::{
    Access, ContainerCall, CounterCall, Found, LogCall, MutexCall, RmwCall, SemaphoreCall, SetCall,
    TextCall,
};

/// Returns the name of a value.
type Name<'a> = &'a dyn Fn(i64) -> String;

/// A call that can be described.
pub trait Describe {
    /// A short description of the call and its answer.
    fn said(&self) -> String;
    /// Like `said`, with names for values and elements.
    fn describe(&self, name: Name) -> String {
        let _ = name;
        self.said()
    }
}

const NOTHING: &str = "nothing";

fn value(value: &Option<i64>, name: Name) -> String {
    value.map_or(NOTHING.into(), name)
}

/// A call with a yes-or-no answer, if it is known.
fn with_answer(what: &str, element: String, answer: Option<bool>) -> String {
    let answer = match answer {
        Some(true) => ": yes",
        Some(false) => ": no",
        None => "",
    };
    format!("{what} {element}{answer}")
}

/// Longer lists are shortened to their first and last values.
const LIST_LEN_MAX: usize = 40;

fn list(values: &[i64], name: Name) -> String {
    let all =
        |values: &[i64]| values.iter().map(|value| name(*value)).collect::<Vec<_>>().join(" ");
    let (first, rest) = values.split_at(values.len().min(LIST_LEN_MAX / 2));
    match rest.len().checked_sub(LIST_LEN_MAX / 2).filter(|hidden| *hidden > 0) {
        None => format!("[{}]", all(values)),
        Some(hidden) => {
            format!("[{} ... {hidden} more ... {}]", all(first), all(&rest[hidden..]))
        }
    }
}

fn all(values: &[i64], name: Name) -> String {
    format!("read all: {}", list(values, name))
}

impl Describe for ContainerCall {
    fn said(&self) -> String {
        self.describe(&|value| value.to_string())
    }
    fn describe(&self, name: Name) -> String {
        let found = |found: &Found| match found {
            Found::Value(value) => name(*value),
            Found::Nothing => NOTHING.into(),
            Found::Unknown => "?".into(),
        };
        match self {
            ContainerCall::Put(value) => format!("put {}", name(*value)),
            ContainerCall::Take(result) => format!("take: {}", found(result)),
            ContainerCall::Peek(result) => format!("look: {}", found(result)),
        }
    }
}

impl Describe for SetCall {
    fn said(&self) -> String {
        self.describe(&|value| value.to_string())
    }
    fn describe(&self, name: Name) -> String {
        match self {
            SetCall::Add(element, new) => with_answer("add", name(*element), *new),
            SetCall::Remove(element, new) => with_answer("remove", name(*element), *new),
            SetCall::Contains(element, is_in) => {
                with_answer("contains", name(*element), Some(*is_in))
            }
            SetCall::All(elements) => all(elements, name),
        }
    }
}

impl Describe for CounterCall {
    fn said(&self) -> String {
        match self {
            CounterCall::Add(by) => format!("add {by}"),
            CounterCall::Read(sum) => format!("read: {sum}"),
            CounterCall::AddAndGet(by, sum) => format!("add {by} and read: {sum}"),
        }
    }
}

impl Describe for SemaphoreCall {
    fn said(&self) -> String {
        match self {
            SemaphoreCall::Up => "give back a permit".into(),
            SemaphoreCall::Down(Some(true)) => "take a permit".into(),
            SemaphoreCall::Down(Some(false)) => "take a permit: there was none".into(),
            SemaphoreCall::Down(None) => "take a permit: ?".into(),
        }
    }
}

impl Describe for MutexCall {
    fn said(&self) -> String {
        match self {
            MutexCall::Acquire => "acquire".into(),
            MutexCall::Release => "release".into(),
            MutexCall::Refused => "acquire: it was held".into(),
        }
    }
}

impl Describe for RmwCall {
    fn said(&self) -> String {
        self.describe(&|value| value.to_string())
    }
    fn describe(&self, name: Name) -> String {
        match self {
            RmwCall::ReadModifyWrite(found, after) => {
                format!("read: {}, and write {}", name(*found), name(*after))
            }
            RmwCall::Read(found) => format!("read: {}", name(*found)),
            RmwCall::Write(value) => format!("write {}", name(*value)),
        }
    }
}

impl Describe for Vec<Access> {
    fn said(&self) -> String {
        self.describe(&|value| value.to_string())
    }
    fn describe(&self, name: Name) -> String {
        let one = |access: &Access| match access {
            Access::Write(key, result) => format!("write {} = {}", name(*key), value(result, name)),
            Access::Read(key, result) => format!("read {}: {}", name(*key), value(result, name)),
        };
        self.iter().map(one).collect::<Vec<_>>().join("; ")
    }
}

impl Describe for TextCall {
    fn said(&self) -> String {
        match self {
            TextCall::Get(text) => format!("get: {text:?}"),
            TextCall::Put(text) => format!("put {text:?}"),
            TextCall::Append(text) => format!("append {text:?}"),
        }
    }
}

impl Describe for LogCall {
    fn said(&self) -> String {
        self.describe(&|value| value.to_string())
    }
    fn describe(&self, name: Name) -> String {
        match self {
            LogCall::Append(value, None) => format!("append {}", name(*value)),
            LogCall::Append(value, Some(place)) => {
                format!("append {}: at {place}", name(*value))
            }
            LogCall::From(0, values) => all(values, name),
            LogCall::From(from, values) => format!("read from {from}: {}", list(values, name)),
        }
    }
}
