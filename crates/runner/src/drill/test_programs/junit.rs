//! Reads the cases in the JUnit files of a program.
//!
//! The format has no start for a case. firedrill's plugin for pytest adds one as a property. Otherwise, a case
//! has the time of its request for faults. Without those, cases that ran one after another are counted back from
//! the time at which their file was written, which may be late.
//!
//! Invariant: a case has no known secret, and its texts have a fixed limit.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use super::case_times::{self, Request};
use super::excerpt;
use super::requests::Period;
use firedrill_core::secret::scrub;
use firedrill_core::transcript::mask;
use firedrill_record::history::Time;
use firedrill_record::history::test_programs::{CASE_SEPARATOR, SuiteCase, SuiteResult};
use firedrill_report::plain;
use firedrill_text::shorten;

/// The largest file that is read.
const FILE_MAX: u64 = 200_000_000;
/// How many cases and how many problems the record keeps.
const CASES_MAX: usize = 20_000;
const PROBLEMS_MAX: usize = 3;
/// The characters of each text.
const WIDTH: usize = 300;
/// How much the times of files may lag.
const CLOCK_TICK: Duration = Duration::from_millis(20);
/// How much longer than their suite its cases may take in all, because each time is rounded.
const ROUNDING: Duration = Duration::from_millis(100);

/// The last run of a program.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastRun {
    pub start: Time,
    /// Its start by the wall clock.
    pub started_at: SystemTime,
    pub has_succeeded: bool,
}

impl LastRun {
    fn time_of(&self, at: SystemTime) -> Time {
        self.start + at.duration_since(self.started_at).unwrap_or_default()
    }

    fn request_of(&self, period: &Period) -> Request {
        let [start, stop, end] = [period.start, period.stop, period.end].map(|at| self.time_of(at));
        Request { test: clean(period.test.trim()), start, stop, end }
    }
}

/// Returns the cases of the files that match, and why some were not read. `periods`: the times for which the program
/// has requested faults. Blocks.
pub(super) fn read(
    pattern: &str,
    run: LastRun,
    periods: &[Period],
) -> (Vec<SuiteCase>, Vec<String>) {
    let files: Vec<_> = glob::glob(pattern).into_iter().flatten().flatten().collect();
    if files.is_empty() {
        return (vec![], vec![format!("it has written no file {}", clean(pattern))]);
    }
    let requests: Vec<Request> = periods.iter().map(|period| run.request_of(period)).collect();
    let mut cases = vec![];
    let mut problems = vec![];
    for file in files {
        match read_file(&file, run, &requests) {
            Ok(found) => cases.extend(found),
            Err(why) => problems.push(clean(&format!("{} {why}", file.display()))),
        }
    }
    if problems.len() > PROBLEMS_MAX {
        let more = problems.split_off(PROBLEMS_MAX).len();
        problems.push(format!("{more} more files were not read"));
    }
    case_times::pair_by_name(&mut cases, &requests);
    let mut cases = merge_attempts(cases, run.has_succeeded);
    if cases.len() > CASES_MAX {
        problems.push(format!("the report has only {CASES_MAX} of its {} cases", cases.len()));
        cases.sort_by_key(|case| case.result != SuiteResult::Failed);
        cases.truncate(CASES_MAX);
    }
    (cases, problems)
}

/// The error continues a sentence about the file.
fn read_file(file: &Path, run: LastRun, requests: &[Request]) -> Result<Vec<SuiteCase>, String> {
    let unreadable = |error: std::io::Error| format!("cannot be read: {error}");
    let metadata = fs::metadata(file).map_err(unreadable)?;
    let written_at = metadata.modified().map_err(unreadable)?;
    if !metadata.is_file() || metadata.len() > FILE_MAX {
        return Err(format!("is not a file of at most {} MB", FILE_MAX / 1_000_000));
    }
    if written_at + CLOCK_TICK < run.started_at {
        return Err("is older than this run, and was not read".into());
    }
    let text = fs::read(file).map_err(unreadable)?;
    let report = Report::parse(&String::from_utf8_lossy(&text), run);
    let report = report.map_err(|error| format!("is not valid XML: {error}"))?;
    if report.cases.is_empty() && report.suites == 0 {
        return Err("has no JUnit cases".into());
    }
    Ok(report.with_times([run.start, run.time_of(written_at)], requests))
}

/// Gives each name one case. A runner lists each attempt of a test that it repeats, and the exit code shows which one
/// counts. pytest lists a test twice if its teardown fails, too.
fn merge_attempts(all: Vec<SuiteCase>, has_succeeded: bool) -> Vec<SuiteCase> {
    let deciding = if has_succeeded { SuiteResult::Passed } else { SuiteResult::Failed };
    let mut merged: Vec<SuiteCase> = vec![];
    let mut positions = HashMap::new();
    for case in all {
        let position = *positions.entry(case.name.clone()).or_insert(merged.len());
        match merged.get_mut(position) {
            None => merged.push(case),
            Some(known) if known.result != deciding && case.result == deciding => *known = case,
            Some(_) => {}
        }
    }
    merged
}

/// A group of cases in a file.
#[derive(Debug, Clone, Default)]
struct Suite {
    /// Its position in the file, from 1. 0: the cases are in no suite.
    number: usize,
    /// The names down to it, each followed by a separator.
    path: String,
}

/// The content of one file.
#[derive(Debug, Default)]
struct Report {
    cases: Vec<SuiteCase>,
    suites: usize,
    /// The suites around the element that is being read.
    open_suites: Vec<Suite>,
    /// The innermost suite of each case.
    suites_of_cases: Vec<Suite>,
    /// The time of its first suite.
    duration: Option<Duration>,
    /// Whether the cases are not in the order in which they ran. gotestsum sorts them.
    is_sorted: bool,
    /// Whether the case that is being read is a `todo` of `node:test`, which may fail.
    is_todo: bool,
}

impl Report {
    fn parse(xml: &str, run: LastRun) -> Result<Report, quick_xml::Error> {
        let mut reader = Reader::from_str(xml.trim_start_matches('\u{feff}'));
        reader.config_mut().expand_empty_elements = true;
        let mut report = Report::default();
        let mut case = None;
        // The text of the failure that is being read.
        let mut failure: Option<String> = None;
        loop {
            match (reader.read_event()?, &mut failure) {
                (Event::Eof, _) => {
                    report.tell_namesakes_apart();
                    return Ok(report);
                }
                (Event::Start(element), None) => {
                    let is_failure = report.start(&element, &mut case, run);
                    failure = is_failure.then(String::new);
                }
                (Event::Text(text), Some(failure)) => failure.push_str(&text),
                (Event::CData(text), Some(failure)) => failure.push_str(&text),
                (Event::GeneralRef(name), Some(failure)) => {
                    failure.extend(name.resolve_char_ref().ok().flatten());
                    failure.extend(resolve_predefined_entity(&name));
                }
                (Event::End(_), Some(text)) => {
                    case.iter_mut().for_each(|case| add_failure(case, text));
                    failure = None;
                }
                (Event::End(element), None) if element.local_name().as_ref() == "testcase" => {
                    if let Some(case) = case.take() {
                        report.cases.push(case);
                        report.suites_of_cases.push(report.open_suite());
                    }
                }
                (Event::End(element), None) if element.local_name().as_ref() == "testsuite" => {
                    report.open_suites.pop();
                }
                _ => {}
            }
        }
    }

    fn open_suite(&self) -> Suite {
        self.open_suites.last().cloned().unwrap_or_default()
    }

    /// Cases with one name in one suite are the attempts of a test. In different suites, they get the names of those,
    /// or else their numbers.
    fn tell_namesakes_apart(&mut self) {
        let mut suites_by_name: HashMap<String, BTreeMap<usize, &str>> = HashMap::new();
        for (case, suite) in self.cases.iter().zip(&self.suites_of_cases) {
            suites_by_name.entry(case.name.clone()).or_default().insert(suite.number, &suite.path);
        }
        for (case, suite) in self.cases.iter_mut().zip(&self.suites_of_cases) {
            let suites = &suites_by_name[&case.name];
            if suites.values().filter(|path| **path == suite.path).count() > 1 {
                case.name += &format!(" (suite {})", suite.number);
            } else if suites.len() > 1 {
                case.name = clean(&format!("{}{}", suite.path, case.name));
            }
        }
    }

    /// Handles the start of an element. Returns whether its text is the first failure of `case`.
    fn start(&mut self, element: &BytesStart, case: &mut Option<SuiteCase>, run: LastRun) -> bool {
        let get = |name| attribute(element, name);
        match (element.local_name().as_ref(), case) {
            ("testsuite", _) => {
                self.suites += 1;
                let path = format!("{}{}{CASE_SEPARATOR}", self.open_suite().path, get("name"));
                self.open_suites.push(Suite { number: self.suites, path });
                self.duration = self.duration.or(seconds(&get("time")));
            }
            ("testcase", case) => {
                self.is_todo = false;
                let new = case.insert(SuiteCase::default());
                new.name = clean(&full_name(&get("classname"), &get("name")));
                new.duration = seconds(&get("time")).unwrap_or_default();
            }
            ("property", None) => self.is_sorted |= get("name") == "go.version",
            ("property", Some(case)) if get("name") == "firedrill.time" => {
                let time = |text| Some(run.time_of(SystemTime::UNIX_EPOCH + seconds(text)?));
                let value = get("value");
                let ends = value.split_once(' ');
                case.time = ends.and_then(|(from, to)| Some([time(from)?, time(to)?]));
            }
            ("skipped", Some(case)) => {
                case.result = SuiteResult::Skipped;
                self.is_todo = get("type") == "todo";
            }
            ("failure" | "error", Some(_)) if self.is_todo => {}
            ("failure" | "error", Some(case)) if case.result != SuiteResult::Failed => {
                case.result = SuiteResult::Failed;
                case.message = clean(get("message").lines().next().unwrap_or_default());
                return true;
            }
            _ => {}
        }
        false
    }

    /// Returns the cases, with the times that follow from their order. `run`: the start of the program, and the time of
    /// the file.
    fn with_times(mut self, run: [Time; 2], requests: &[Request]) -> Vec<SuiteCase> {
        let has_names = requests.iter().any(|request| !request.test.is_empty());
        let has_times = self.cases.iter().any(|case| case.time.is_some());
        if !has_names && !has_times && !self.is_sorted {
            if case_times::have_equal_counts(&self.cases, requests) {
                case_times::pair_by_position(&mut self.cases, requests, run);
            } else {
                self.count_back(run);
            }
        }
        for case in &mut self.cases {
            case.time.take_if(|_| case.result == SuiteResult::Skipped);
        }
        self.cases
    }

    /// Dates the cases if they ran one after another until `end`.
    fn count_back(&mut self, [start, end]: [Time; 2]) {
        let total: Duration = self.cases.iter().map(|case| case.duration).sum();
        let available = self.duration.unwrap_or(end.since(start));
        if self.suites > 1 || total > available + ROUNDING {
            return;
        }
        let mut to = end;
        for case in self.cases.iter_mut().rev() {
            let from = to - case.duration;
            case.time = Some([from, to]);
            to = from;
        }
    }
}

fn add_failure(case: &mut SuiteCase, text: &str) {
    // A secret may have several lines.
    let text = scrub(text);
    // Go marks the start and the end of a test's output.
    let is_marker = |line: &str| line.starts_with("=== ") || line.starts_with("--- FAIL");
    let lines = text.lines().filter(|line| !line.trim().is_empty() && !is_marker(line.trim()));
    let mut lines: Vec<_> = lines.into_iter().collect();
    // Jest has no message, and gotestsum always the same.
    if matches!(case.message.as_str(), "" | "Failed") && !lines.is_empty() {
        case.message = clean(lines.remove(0).trim());
    }
    case.details = excerpt::select(&lines, &case.name).into_iter().map(clean).collect();
}

/// Jest repeats the name as the class, and `node:test` calls each class `test`.
fn full_name(class: &str, name: &str) -> String {
    let class = class.trim();
    let name = name.trim();
    if class.is_empty() || class == "test" || name.starts_with(class) {
        return name.into();
    }
    format!("{class}.{name}")
}

fn attribute(element: &BytesStart, name: &str) -> String {
    let found = element.try_get_attribute(name).ok().flatten();
    let value = found.and_then(|found| found.normalized_value(XmlVersion::Implicit1_0).ok());
    scrub(&value.unwrap_or_default()).into()
}

/// Older versions of Surefire separate thousands with commas.
fn seconds(text: &str) -> Option<Duration> {
    /// Later than any date of this century, and small enough for sums.
    const SECONDS_MAX: f64 = 1e10;
    let number =
        text.replace(',', "").parse::<f64>().ok().filter(|number| *number < SECONDS_MAX)?;
    Duration::try_from_secs_f64(number).ok()
}

fn clean(text: &str) -> String {
    shorten::text(&mask(&plain(&scrub(text))), WIDTH)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes the cases in a file of `tests/fixtures/junit`.
    fn cases(name: &str, has_succeeded: bool) -> String {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/junit");
        let run = LastRun { start: Time::ZERO, started_at: SystemTime::UNIX_EPOCH, has_succeeded };
        let (cases, problems) = read(&format!("{folder}/{name}"), run, &[]);
        let describe = |case: &SuiteCase| {
            let time = if case.time.is_some() { "timed" } else { "untimed" };
            format!("{} {:?} {time} {}", case.name, case.result, case.message).trim().to_string()
        };
        cases
            .iter()
            .map(describe)
            .chain(problems)
            .collect::<Vec<_>>()
            .join("\n")
            .replace(folder, "")
    }

    #[test]
    fn files_of_the_usual_runners_are_read() {
        for runner in ["pytest", "surefire", "gotestsum", "jest", "node"] {
            let expected = format!(
                concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/junit/{}.txt"),
                runner
            );
            let expected = fs::read_to_string(expected).unwrap();
            assert_eq!(cases(&format!("{runner}.xml"), false), expected.trim_end(), "{runner}");
        }
    }

    #[test]
    fn failing_todo_is_no_failure() {
        let xml = r#"<testcase name="a"><skipped type="todo"/><failure message="no"/></testcase>
                     <testcase name="b"><failure message="no"/></testcase>"#;
        let run =
            LastRun { start: Time::ZERO, started_at: SystemTime::now(), has_succeeded: false };
        let cases = Report::parse(xml, run).unwrap().cases;
        assert_eq!([cases[0].result, cases[1].result], [SuiteResult::Skipped, SuiteResult::Failed]);
    }

    #[test]
    fn cases_with_one_name_in_different_suites_stay_apart() {
        let xml = ["a", "b", "b"]
            .map(|name| format!(r#"<testsuite name="{name}"><testcase name="t"/></testsuite>"#));
        let run = LastRun { start: Time::ZERO, started_at: SystemTime::now(), has_succeeded: true };
        let cases = Report::parse(&xml.concat(), run).unwrap().cases;
        let names: Vec<&str> = cases.iter().map(|case| case.name.as_str()).collect();
        assert_eq!(names, ["a > t", "t (suite 2)", "t (suite 3)"]);
    }

    #[test]
    fn exit_code_decides_between_the_attempts_of_a_test() {
        let attempt = |result| {
            let mut case = SuiteCase::default();
            case.result = result;
            case
        };
        let attempts = || vec![attempt(SuiteResult::Failed), attempt(SuiteResult::Passed)];
        assert_eq!(merge_attempts(attempts(), true), [attempt(SuiteResult::Passed)]);
        assert_eq!(merge_attempts(attempts(), false), [attempt(SuiteResult::Failed)]);
    }

    #[test]
    fn missing_old_and_broken_files_are_named() {
        assert_eq!(cases("none.xml", true), "it has written no file /none.xml");
        assert_eq!(cases("node.txt", true), "/node.txt has no JUnit cases");
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "<testsuite><testcase></testsuite>").unwrap();
        let error = |started_at| {
            let run = LastRun { start: Time::ZERO, started_at, has_succeeded: true };
            read_file(file.path(), run, &[]).unwrap_err()
        };
        assert!(error(SystemTime::UNIX_EPOCH).starts_with("is not valid XML"));
        assert!(error(SystemTime::now() + Duration::from_secs(60)).starts_with("is older"));
    }
}
