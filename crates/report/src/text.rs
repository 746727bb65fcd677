//! The result of a run as text: the timeline, the figures, the passed cases, the problems, the verdict, and the
//! commands to continue with. What matters most comes last, because readers look at the end of the output first.

use firedrill_judge::deploys::VERSIONS_CASE_SUFFIX;
use firedrill_judge::{CaseKind, Code, DISKS_CASE_SUFFIX};
use firedrill_record::history::runbook::UNFINISHED;

use super::cases;
use super::causes::first_clause;
use super::commands::next_steps;
use super::layout::{self, BAD, BOLD, GOOD, WARNING, plural, seconds, wrap};
use super::outcome::Outcome;
use super::plain::one_line;
use super::run::{CaseReport, FaultReport, RunReport, Status};
use super::sentences::{LOGS_HIDDEN, describe_verdict, describe_workload};
use super::{explain, operations, suite, suite_names};
use crate::regions::describe_sides;
use firedrill_record::history::FaultKind;
use firedrill_text::shell::shell_quote;
use firedrill_text::shorten;

pub use super::layout::Colour;

/// The lines into which one failure, the verdict and the commands fit.
const SCREEN: usize = 25;
/// How many failed cases of the programs' own reports a summary shows.
const SUITE_FAILURES_MAX: usize = 5;

/// The characters of a log line that fit two lines of the screen.
const LOG_LINE_MAX: usize = 125;

/// How much detail to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// Only the checks that did not pass, and the result.
    Problems,
    /// The summary of each check, and one line for the passed cases about the drill itself.
    Summary,
    /// The same without the events, which were just printed.
    AfterEvents,
    /// Each case, and all measurements.
    Figures,
}

/// Renders all runs one after another. Several runs are followed by their summary.
pub fn render(runs: &[RunReport], detail: Detail, colour: Colour) -> String {
    let names = suite_names(runs);
    let mut out = String::new();
    for (run, name) in runs.iter().zip(&names) {
        if run.not_run {
            let lines = [verdict(run, name, false, colour), next_steps(run)].concat();
            out.push_str(&(lines.join("\n") + "\n"));
            continue;
        }
        if detail == Detail::Problems {
            out.push_str(&problems(run, name, colour));
            continue;
        }
        out.push_str(&summary(run, name, detail, colour));
        out.push('\n');
    }
    if runs.len() > 1 && detail != Detail::Problems {
        out.push_str(&suite::text(runs, colour));
    }
    out
}

/// Of the cases of test suites, keeps only the first failures. Their program's case follows, and counts the others.
fn shown_cases(run: &RunReport) -> Vec<&CaseReport> {
    let mut cases = vec![];
    let mut suite_failures = 0;
    for case in &run.cases {
        if !case.is_of_suite() {
            cases.push(case);
        } else if case.status == Status::Fail && suite_failures < SUITE_FAILURES_MAX {
            suite_failures += 1;
            cases.push(case);
        }
    }
    cases.sort_by_key(|case| run.failed_case_of(case).is_some());
    cases
}

/// Renders one run with this title.
fn summary(run: &RunReport, name: &str, detail: Detail, colour: Colour) -> String {
    let is_full = detail == Detail::Figures;
    let all = if is_full { run.cases.iter().collect::<Vec<_>>() } else { shown_cases(run) };
    let (mut problems, mut passed): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|case| case.status != Status::Pass);
    problems.sort_by_key(|case| std::cmp::Reverse(case.status));
    let following = problems.extract_if(.., |case| !is_full && run.follows_from_early_end(case));
    let following = following.count();
    let defaults = passed.extract_if(.., |case| case.is_default && !is_full);
    let defaults: Vec<&str> =
        defaults.filter(|case| case.code == Code::Ok).map(|case| case.name.as_str()).collect();
    let (listed, counted): (Vec<_>, Vec<_>) = passed.into_iter().partition(|case| {
        let has_results =
            [DISKS_CASE_SUFFIX, VERSIONS_CASE_SUFFIX].iter().any(|end| case.name.ends_with(end));
        is_full || case.kind == CaseKind::Check || has_results
    });
    let end = [verdict(run, name, is_full, colour), next_steps(run)].concat();
    let room = (!is_full).then(|| SCREEN.saturating_sub(end.len() + 1));
    let mut problems = cases::render(run, problems, room, colour);
    if following > 0 {
        let text = format!(
            "{} without a result because the drill ended early (-v lists all)",
            plural(following, "case")
        );
        problems.push(format!("{}  {text}", colour.paint(WARNING, "??  ")));
    }
    let mut passed = cases::render(run, listed, None, colour);
    if !defaults.is_empty() {
        let names = defaults.join(", ");
        passed.push(format!("{}  by default: {names}", colour.paint(GOOD, "ok  ")));
    }
    if !counted.is_empty() {
        let text =
            format!("{} about the drill itself (-v lists all)", plural(counted.len(), "case"));
        passed.push(format!("{}  {text}", colour.paint(GOOD, "ok  ")));
    }
    let mut measured = headlines(run);
    measured.extend(run.operations.iter().flat_map(operations::lines));
    measured.extend(if is_full { figures(run) } else { vec![] });
    let timeline = timeline_with(run, detail).lines().map(String::from).collect();
    let parts = [head(run, name, colour), timeline, measured, passed, problems, end];
    let parts = parts.iter().filter(|lines| !lines.is_empty());
    parts.map(|lines| lines.join("\n") + "\n").collect::<Vec<_>>().join("\n")
}

fn headlines(run: &RunReport) -> Vec<String> {
    let all = run.headlines.iter().map(|figure| {
        // A check may have its own figure for the same thing.
        let differs = figure.limits.iter().any(|limit| limit.measured.is_some());
        let is_usual = figure.note.starts_with(crate::headlines::USUAL_OUTAGE) && !differs;
        let is_measured = figure.value.contains(|c: char| c.is_ascii_digit());
        let is_explained = figure.label == "Outage" && is_measured && !is_usual;
        let note = is_explained.then(|| format!(" ({})", first_clause(&figure.note).0));
        format!("{} {}{}", figure.label.to_lowercase(), figure.value, note.unwrap_or_default())
    });
    let text = all.collect::<Vec<_>>().join("; ");
    let mut lines = if text.is_empty() { vec![] } else { wrap("figures     ", &one_line(&text)) };
    for region in &run.regions {
        let [outage, share, _, p99] = region.cells();
        let name = one_line(&region.name);
        lines.extend(wrap(
            "region      ",
            &format!("{name}: outage {outage}; availability {share}; p99 {p99}"),
        ));
    }
    lines
        .extend(describe_sides(&run.sides).flat_map(|text| wrap("sides       ", &one_line(&text))));
    lines
}

/// Renders what went wrong in a run, and its result.
fn problems(run: &RunReport, name: &str, colour: Colour) -> String {
    let mut end = verdict(run, name, false, colour);
    if matches!(run.verdict, Status::Fail | Status::Inconclusive) {
        end.extend(next_steps(run));
    }
    let is_problem =
        |case: &&CaseReport| matches!(case.status, Status::Fail | Status::Inconclusive);
    let cases = shown_cases(run).into_iter().filter(is_problem);
    let cases = cases.filter(|case| !run.follows_from_early_end(case));
    let room = SCREEN.saturating_sub(end.len());
    [cases::render(run, cases.collect(), Some(room), colour), end].concat().join("\n") + "\n"
}

fn head(run: &RunReport, name: &str, colour: Colour) -> Vec<String> {
    let mut facts = vec![];
    facts.extend(run.target.as_ref().map(|t| format!("target {}", one_line(t))));
    facts.extend(run.environment.as_ref().map(|name| format!("environment {}", one_line(name))));
    if !run.nodes.is_empty() {
        let zones: std::collections::BTreeSet<&str> =
            run.nodes.iter().map(|n| n.zone.as_str()).collect();
        let nodes = plural(run.nodes.len(), "node");
        facts.push(if zones.len() > 1 {
            format!("{nodes} in {} zones", zones.len())
        } else {
            nodes
        });
    }
    facts.extend(run.seed.map(|seed| format!("seed {seed}")));
    let mut lines = vec![colour.paint(BOLD, &one_line(name))];
    if !facts.is_empty() {
        lines.extend(wrap("", &facts.join(", ")));
    }
    lines.extend(run.workload.iter().flat_map(|w| wrap("", &describe_workload(w))));
    lines.extend(run.notes.iter().flat_map(|note| wrap("note: ", &one_line(note))));
    lines
}

/// The faults and other events in chronological order, one per line, without colour.
pub fn timeline(run: &RunReport) -> String {
    timeline_with(run, Detail::Figures)
}

fn timeline_with(run: &RunReport, detail: Detail) -> String {
    let all_proofs = detail == Detail::Figures;
    let mut rows: Vec<(f64, String, Vec<String>)> = vec![];
    let begins = if run.workload.is_some() { "load begins" } else { "observation begins" };
    rows.extend(run.load_began_s.map(|at| (at, begins.into(), vec![])));
    for fault in &run.faults {
        rows.extend(fault_rows(fault, all_proofs));
    }
    rows.extend(run.events.iter().map(|e| (e.at_s, one_line(&e.what), vec![])));
    if let Some(reason) = &run.aborted {
        let reason = if all_proofs { reason.clone() } else { first_clause(reason).0 };
        rows.push((run.seconds, format!("aborted: {}", one_line(&reason)), vec![]));
    }
    if detail == Detail::AfterEvents {
        let omitted = run.faults.iter().filter(|fault| fault.injected.is_none());
        let responses = run.events.iter().filter(|event| event.is_response);
        rows = responses.map(|event| (event.at_s, one_line(&event.what), vec![])).collect();
        rows.extend(omitted.flat_map(|fault| fault_rows(fault, false)));
    }
    rows.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut out = String::new();
    for (at, what, details) in rows {
        let at = if run.has_load_clock { run.clock().text(at, 1) } else { seconds(at) };
        let first = format!("{at:>10}  ");
        let indent = " ".repeat(first.len() + 2);
        let lines = wrap(&first, &what).into_iter();
        let details = details.iter().flat_map(|line| wrap(&indent, line));
        for line in lines.chain(details) {
            out.push_str(&line);
            out.push('\n');
        }
    }
    out
}

fn fault_rows(fault: &FaultReport, all_proofs: bool) -> Vec<(f64, String, Vec<String>)> {
    let name = format!("fault {}: {}", u64::from(fault.id) + 1, one_line(&fault.what));
    let mut rows = vec![];
    for (change, verb) in [(&fault.injected, "injected"), (&fault.healed, "healed")] {
        if verb == "healed" && !FaultKind::of(&fault.fault).has_heal() {
            continue;
        }
        let Some(change) = change else { continue };
        let took = layout::millis(change.seconds() * 1e3);
        let mut details: Vec<String> = vec![];
        if all_proofs {
            details.extend(change.proof.iter().map(|line| one_line(line)));
        }
        let what = match &change.unproven {
            None => format!("{name}: {verb} (took {took})"),
            Some(reason) => {
                details.insert(0, format!("not proven: {}", one_line(reason)));
                format!("{name}: {verb}, NOT PROVEN (took {took})")
            }
        };
        rows.push((change.effective_s, what, details));
    }
    if !fault.noticed.is_empty() {
        let last = [&fault.healed, &fault.injected].into_iter().find_map(Option::as_ref);
        let at = last.map_or(fault.planned_at_s, |change| change.effective_s);
        let noticed = fault.noticed.iter().map(|line| one_line(line)).collect();
        rows.push((at, format!("{name}: detected by the cluster"), noticed));
    }
    if fault.injected.is_none() {
        rows.push((fault.planned_at_s, format!("{name}: planned, never injected"), vec![]));
    }
    rows
}

fn figures(run: &RunReport) -> Vec<String> {
    // The timeline already shows the durations of injections and heals.
    let checks =
        run.cases.iter().filter(|case| case.kind == CaseKind::Check && !case.is_of_suite());
    let named = checks.flat_map(|case| {
        let name = one_line(&case.name);
        case.figures.iter().map(move |(figure, value)| (format!("{name}.{figure}"), *value))
    });
    let named: Vec<(String, f64)> = named.collect();
    let width = named.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0).min(50);
    let line = |(name, value)| format!("figure      {name:<width$}  {}", layout::number(value));
    named.into_iter().map(line).collect()
}

fn verdict(run: &RunReport, name: &str, is_full: bool, colour: Colour) -> Vec<String> {
    let mut lines = vec![];
    if !run.faults_as_scenario.is_empty() {
        // Not wrapped, so that they can be copied.
        lines.push("faults:     # as they happened, for a scenario".into());
        lines.extend(run.faults_as_scenario.iter().map(|entry| format!("  - {}", one_line(entry))));
    }
    for repair in &run.repairs {
        lines.extend(wrap("repaired    ", &one_line(repair)));
    }
    for link in &run.not_back {
        lines.extend(wrap("not back    ", &one_line(link)));
    }
    for line in &run.last_log_lines {
        lines.extend(wrap("logs        ", &shorten::text(&one_line(line), LOG_LINE_MAX)));
    }
    if run.hides_logs {
        lines.extend(wrap("logs        ", LOGS_HIDDEN));
    }
    for entry in &run.not_tested {
        if !is_full && let Some(brief) = entry.brief() {
            lines.extend(wrap("not tested  ", &one_line(&brief)));
            continue;
        }
        lines.extend(wrap("not tested  ", &one_line(&entry.describe())));
        let explanation = explain::find(&entry.code);
        lines.extend(explanation.iter().flat_map(|entry| entry.hint("            ")));
    }
    let (runbooks, changes): (Vec<_>, Vec<_>) =
        run.left_behind.iter().partition(|text| text.starts_with(UNFINISHED));
    for state in runbooks {
        lines.push(colour.paint(BAD, "NOT RESTORED:"));
        lines.extend(wrap("  ", &one_line(state)));
    }
    if !changes.is_empty() {
        let again = run.folder.as_deref().map(|folder| shell_quote(&one_line(folder)));
        let again = again.map(|folder| format!("to try again, run `firedrill heal {folder}`; "));
        let how = format!("NOT RESTORED: {}to restore by hand:", again.unwrap_or_default());
        lines.push(colour.paint(BAD, &how));
        lines.extend(changes.iter().map(|left| format!("  {}", one_line(left))));
    }
    let undelivered = run.undelivered.iter();
    let undelivered = undelivered.map(|reason| format!("not notified: {}", one_line(reason)));
    lines.extend(undelivered);
    lines.extend(run.trend_note().iter().flat_map(|note| wrap("note: ", &one_line(note))));
    let mut text = format!("{}: {}", one_line(name), describe_verdict(run));
    match &run.known_failure {
        Some(mark) if run.is_known_failure() => text += &format!(": {}", mark.describe()),
        _ => lines.extend(run.known_failure_note().iter().flat_map(|note| wrap("note: ", note))),
    }
    let outcome = Outcome::of(run);
    let word = outcome.name().to_uppercase();
    let mut last = wrap(&format!("{word}  "), &text);
    if let Some(first) = last.first_mut() {
        *first = first.replacen(&word, &colour.paint(outcome.style(), &word), 1);
    }
    lines.append(&mut last);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fixtures, plain};

    #[test]
    fn failed_run_shows_evidence_and_next_commands() {
        let text = render(&[fixtures::failed()], Detail::Figures, Colour::No);
        assert!(text.lines().all(|l| l.chars().count() <= 80), "{text}");
        insta::assert_snapshot!(text, @r"
        leader-datacenter-loss
        target local, 3 nodes in 2 zones, seed 42
        client store, model register: 500 operations/s by 10 workers on 50 keys,
        time-out 1 s

             0.0 s  load begins
             8.0 s  fault 1: kill n1, n2 (dc1): injected (took 12 ms)
                      n1: connect refused after 0.2 ms
                      n2: connect refused after 0.2 ms
             8.9 s  n3 leads
            23.0 s  fault 1: kill n1, n2 (dc1): healed (took 12 ms)
                      n1: answers after 310 ms
                      n2: answers after 310 ms

        operations  4 due, 2 ok, 1 failed, 0 unknown, 1 dropped; 50% successful
        latency     p50 4 ms, p99 5 ms, max 5 ms (successful operations)
        errors      1: no leader
        figure      recovery.recovery_ms    41200
        figure      recovery.resolution_ms  20

        ok    steady state: 100% of 500/s for 2 s
        ok    fault 1 datacenter-loss: injected: proven on 2 nodes
        ok    fault 1 datacenter-loss: healed: proven on 2 nodes
        ok    linearizable: 50 keys, 3 operations

        FAIL  recovery: outage 41.2 s, allowed 30 s (line 31)
                fault 1 kill n1, n2 (dc1), confirmed at 10.012 s
                no write was acknowledged from 10.012 s to 51.2 s; clients heard `no
                    leader` 9,120 times
              = The service comes back, but users wait longer than allowed.
                more: firedrill explain recovery-too-slow
        ??    latency: 2 operations after it, 100 needed (line 32)
              = The drill did not watch for long enough to decide.
                more: firedrill explain too-short
        skip  fault 3 clock-skew: the local target cannot change a node's clock; docker
              can

        FAIL  leader-datacenter-loss: 1 of 7 failed (recovery); 1 of 7 inconclusive
              (latency); 1 of 7 skipped (fault 3 clock-skew)
          record  reports/r1
          judge   firedrill check reports/r1
          repeat  firedrill run scenarios/leader-datacenter-loss.yaml --seed 42
        ");
    }

    #[test]
    fn a_passed_run_is_short() {
        insta::assert_snapshot!(render(&[fixtures::passed()], Detail::Summary, Colour::No), @r"
        leader-datacenter-loss
        target local, 3 nodes in 2 zones, seed 42
        client store, model register: 500 operations/s by 10 workers on 50 keys,
        time-out 1 s

             0.0 s  load begins
             8.0 s  fault 1: kill n1, n2 (dc1): injected (took 12 ms)
             8.9 s  n3 leads
            23.0 s  fault 1: kill n1, n2 (dc1): healed (took 12 ms)

        operations  4 due, 2 ok, 1 failed, 0 unknown, 1 dropped; 50% successful
        latency     p50 4 ms, p99 5 ms, max 5 ms (successful operations)
        errors      1: no leader

        ok    recovery: outage 2.1 s, allowed 30 s
        ok    3 cases about the drill itself (-v lists all)

        PASS  leader-datacenter-loss: all of 4 cases passed
          record  reports/r1
          judge   firedrill check reports/r1
          repeat  firedrill run scenarios/leader-datacenter-loss.yaml --seed 42
        ");
    }

    #[test]
    fn quiet_report_shows_only_problems_and_the_result() {
        let runs = [fixtures::passed(), fixtures::failed()];
        insta::assert_snapshot!(render(&runs, Detail::Problems, Colour::No), @r"
        PASS  leader-datacenter-loss: all of 4 cases passed
        ??    latency: 2 operations after it, 100 needed (line 32)
        FAIL  recovery: outage 41.2 s, allowed 30 s (line 31)
                fault 1 kill n1, n2 (dc1), confirmed at 10.012 s
                no write was acknowledged from 10.012 s to 51.2 s; clients heard `no
                    leader` 9,120 times
              = The service comes back, but users wait longer than allowed.
                more: firedrill explain recovery-too-slow
        FAIL  leader-datacenter-loss #2: 1 of 7 failed (recovery); 1 of 7 inconclusive
              (latency); 1 of 7 skipped (fault 3 clock-skew)
          record  reports/r1
          judge   firedrill check reports/r1
          repeat  firedrill run scenarios/leader-datacenter-loss.yaml --seed 42
        ");
    }

    #[test]
    fn one_failure_fits_on_a_screen_however_much_it_has_to_tell() {
        let mut run = fixtures::failed();
        let long = "many words ".repeat(90);
        run.cases.retain(|case| case.status == Status::Fail);
        let lines = ["written", "vanished"].map(|label| (label.into(), long.clone())).into();
        run.cases[0].blame = Some(crate::BlameReport { lines, ..Default::default() });
        run.cases[0].evidence = vec![format!("{long}."); 40];
        run.cases[0].example = vec![long.clone(); 2];
        run.log_lines = vec![long.clone(); 3];
        run.cases[0].summary = long;
        let [short, full] = [Detail::Problems, Detail::Figures]
            .map(|detail| render(&[run.clone()], detail, Colour::No));
        assert!(short.lines().count() <= SCREEN && short.contains("vanished"), "{short}");
        assert!(short.lines().all(|line| line.chars().count() <= 80), "{short}");
        assert!(full.matches("many").count() > 40 * 90, "{full}");
    }

    #[test]
    fn several_runs_end_with_their_summary() {
        let runs = [fixtures::passed(), fixtures::failed()];
        let text = render(&runs, Detail::Summary, Colour::No);
        assert!(text.ends_with(&suite::text(&runs, Colour::No)), "{text}");
    }

    #[test]
    fn drill_that_was_not_run_has_only_its_reason_and_command() {
        let run = RunReport::aborted("s", "s.yaml", "not run: enough").with_seed(1);
        let run = RunReport { not_run: true, ..run.with_environment(Some("ci".into())) };
        insta::assert_snapshot!(render(&[run], Detail::Summary, Colour::No), @r"
        NOT RUN  s: enough
          repeat  firedrill run s.yaml --environment ci --seed 1
        ");
    }

    #[test]
    fn colour_does_not_change_the_text() {
        let runs = [fixtures::failed(), fixtures::passed()];
        let coloured = render(&runs, Detail::Summary, Colour::Yes);
        assert!(coloured.contains("\u{1b}["));
        assert_eq!(plain(&coloured), render(&runs, Detail::Summary, Colour::No));
    }

    #[test]
    fn unrestored_changes_are_listed_with_commands() {
        let mut run = fixtures::passed();
        run.left_behind = vec!["n1 is stopped: docker start n1".into()];
        let text = render(&[run], Detail::Summary, Colour::No);
        let how =
            "NOT RESTORED: to try again, run `firedrill heal reports/r1`; to restore by hand:\n";
        assert!(text.contains(&format!("{how}  n1 is stopped: docker start n1\n")), "{text}");
    }

    #[test]
    fn unproven_and_missing_faults_are_marked() {
        let mut run = fixtures::passed();
        let mut never = run.faults[0].clone();
        never.id = 1;
        never.injected = None;
        never.healed = None;
        run.faults.push(never);
        run.faults[0].injected.as_mut().unwrap().unproven = Some("n1 still answers".into());
        let text = timeline(&run);
        assert!(text.contains("NOT PROVEN"), "{text}");
        assert!(text.contains("not proven: n1 still answers"), "{text}");
        assert!(text.contains("fault 2: kill n1, n2 (dc1): planned, never injected"), "{text}");
    }
}
