//! Checks histories with known verdicts, and compares small random ones with a search of every arbitration.

mod named;
mod oracle;
mod random;
mod stores;
mod unknown;

use firedrill_record::history::{Call, Operation, Outcome as End, Process, Reply, Stage, Time};

/// Creates operations that run one after another.
fn history(all: Vec<(Process, Call, End)>) -> Vec<Operation> {
    let timed = |(at, (process, call, outcome)): (usize, (Process, Call, End))| Operation {
        id: at as u64,
        process,
        node: None,
        intended: Time(at as u64 * 10),
        invoked: Time(at as u64 * 10),
        returned: (!matches!(outcome, End::Unknown(_))).then_some(Time(at as u64 * 10 + 5)),
        stage: Stage::Load,
        call,
        outcome,
    };
    all.into_iter().enumerate().map(timed).collect()
}

fn unknown() -> End {
    End::Unknown("".into())
}

/// Parses operations such as `1 w x 7; 2 r x 7; 2 r y -`: process, operation, key and value. `w?` is a write of
/// unknown outcome, `w!` a failed one. `c x 7 8` is a successful compare-and-set, `c?` one of unknown outcome.
fn parse(text: &str) -> Vec<Operation> {
    let one = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let key = u32::from(fields[2].as_bytes()[0] - b'x');
        let number = |at: usize| fields[at].parse::<i64>().unwrap();
        let (call, outcome) = match fields[1] {
            "r" => (Call::Read { key }, End::Ok(Reply::Value(fields[3].parse().ok()))),
            "w" => (Call::Write { key, value: number(3) }, End::Ok(Reply::Done)),
            "w?" => (Call::Write { key, value: number(3) }, unknown()),
            "w!" => (Call::Write { key, value: number(3) }, End::Fail("".into())),
            "c" => {
                (Call::Cas { key, from: number(3), to: number(4) }, End::Ok(Reply::Swapped(true)))
            }
            "c?" => (Call::Cas { key, from: number(3), to: number(4) }, unknown()),
            other => panic!("{other}"),
        };
        (fields[0].parse().unwrap(), call, outcome)
    };
    history(text.split(';').map(one).collect())
}
