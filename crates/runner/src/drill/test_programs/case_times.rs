//! Gives the cases of a JUnit file the times of their requests for faults. No time is better than a wrong one.

use std::collections::HashMap;
use std::time::Duration;

use firedrill_record::history::Time;
use firedrill_record::history::test_programs::{SuiteCase, SuiteResult};

/// How much the duration in a file may differ from that between two requests, which have to travel.
const TOLERANCE: Duration = Duration::from_millis(100);

/// A request for faults, on the drill's clock.
#[derive(Debug, Clone, Default)]
pub(super) struct Request {
    /// The name of the test, or an empty text.
    pub test: String,
    pub start: Time,
    /// When the test asked to stop the faults.
    pub stop: Time,
    /// When they had ended.
    pub end: Time,
}

/// A request belongs to the only case that has its name, where either may lack the file and the groups in front.
pub(super) fn pair_by_name(cases: &mut [SuiteCase], requests: &[Request]) {
    let mut by_name: HashMap<String, Vec<usize>> = HashMap::new();
    let mut by_ending: HashMap<String, Vec<usize>> = HashMap::new();
    for (index, case) in cases.iter().enumerate().filter(|(_, case)| has_run(case)) {
        let words = words(&case.name);
        by_name.entry(words.join(" ")).or_default().push(index);
        for first in 1..words.len() {
            by_ending.entry(words[first..].join(" ")).or_default().push(index);
        }
    }
    for request in requests {
        let name = words(&request.test).join(" ");
        let title = words(request.test.rsplit(" > ").next().unwrap_or_default()).join(" ");
        let found = by_name.get(&name).or(by_ending.get(&name)).or(by_name.get(&title));
        if let Some([only]) = found.map(Vec::as_slice) {
            // Of the attempts of a repeated test, the last one has the result.
            cases[*only].time = Some([request.start, request.end]);
        }
    }
}

/// Runners separate the parts of a name in different ways.
fn words(name: &str) -> Vec<&str> {
    name.split([' ', '.', '>', '\n']).filter(|word| !word.is_empty()).collect()
}

/// Whether each case that has run may have made one of the requests.
pub(super) fn have_equal_counts(cases: &[SuiteCase], requests: &[Request]) -> bool {
    cases.iter().filter(|case| has_run(case)).count() == requests.len()
}

/// Pairs cases and requests in their order, if all durations agree. `run`: the start and the end of the program.
pub(super) fn pair_by_position(cases: &mut [SuiteCase], requests: &[Request], run: [Time; 2]) {
    let mut cases: Vec<&mut SuiteCase> = cases.iter_mut().filter(|case| has_run(case)).collect();
    for (index, (case, request)) in cases.iter().zip(requests).enumerate() {
        // A duration may include the fixtures, which run between the requests.
        let earliest = requests[..index].last().map_or(run[0], |before| before.end);
        let latest = requests.get(index + 1).map_or(run[1], |next| next.start);
        let is_too_short = case.duration + TOLERANCE < request.stop.since(request.start);
        let is_too_long = case.duration > latest.since(earliest) + TOLERANCE;
        if is_too_short || is_too_long {
            return;
        }
    }
    for (case, request) in cases.iter_mut().zip(requests) {
        case.time = Some([request.start, request.end]);
    }
}

fn has_run(case: &SuiteCase) -> bool {
    case.result != SuiteResult::Skipped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::after_start(Duration::from_secs(seconds))
    }

    fn case(name: &str, seconds: u64) -> SuiteCase {
        let mut case = SuiteCase::default();
        case.name = name.into();
        case.duration = Duration::from_secs(seconds);
        case
    }

    fn request(test: &str, start: u64, end: u64) -> Request {
        Request { test: test.into(), start: at(start), stop: at(end), end: at(end) }
    }

    fn starts(cases: &[SuiteCase]) -> Vec<Option<Time>> {
        cases.iter().map(|case| Some(case.time?[0])).collect()
    }

    #[test]
    fn a_name_finds_its_only_case() {
        let names = ["a.js.cart > adds", "b.js.cart > adds", "b.js.pays", "a.js.ends", "b.js.ends"];
        let mut cases = names.map(|name| case(name, 1));
        let requests =
            [request("b.js > cart > adds", 1, 2), request("pays", 3, 4), request("ends", 5, 6)];
        pair_by_name(&mut cases, &requests);
        assert_eq!(starts(&cases), [None, Some(at(1)), Some(at(3)), None, None]);
    }

    #[test]
    fn positions_count_only_if_the_durations_agree() {
        let requests = [request("", 1, 7), request("", 8, 9)];
        let mut in_order = [case("orders", 6), case("accounts", 1)];
        pair_by_position(&mut in_order, &requests, [at(0), at(30)]);
        assert_eq!(starts(&in_order), [Some(at(1)), Some(at(8))]);
        let mut sorted = [case("accounts", 1), case("orders", 6)];
        pair_by_position(&mut sorted, &requests, [at(0), at(30)]);
        assert_eq!(starts(&sorted), [None, None]);
    }
}
