//! Renders the live view: the state of a drill as a few lines of a given width. Pure functions.

use std::collections::BTreeMap;

use ratatui::style::{Color, Style};
use ratatui::text::{Line, Span};

use super::event_text::{clock, millis, one_line, samples};
use super::state::{Fault, FaultState, Process, State};
use firedrill_record::history::Time;
use firedrill_record::history::run::NodeState;
use firedrill_record::inventory::NodeId;

/// Height of the view, in lines.
pub(super) const HEIGHT: u16 = 8;

/// How many lines show active faults.
const ACTIVE: usize = 2;

/// Renders the view: exactly [`HEIGHT`] lines, each at most `width` wide.
pub(super) fn lines(state: &State, width: usize, colour: bool) -> Vec<Line<'static>> {
    let paint = |style: Style| if colour { style } else { Style::new() };
    let mut lines = vec![
        Line::styled("─".repeat(width), paint(Style::new().dim())),
        Line::styled(head(state, width), paint(Style::new().bold())),
        bar(state, width, colour),
    ];
    lines.extend(active(state, width).into_iter().map(|(alarm, text)| {
        Line::styled(text, paint(Style::new().fg(if alarm { Color::Red } else { Color::Yellow })))
    }));
    lines.push(Line::from(fit(&figures(state), width)));
    lines.push(if state.has_clients() {
        Line::from(fit(&format!("{}  ops/s", sparkline(state, width)), width))
    } else {
        Line::default()
    });
    lines.push(nodes(state, width, colour));
    lines.truncate(usize::from(HEIGHT));
    lines
}

fn head(state: &State, width: usize) -> String {
    let left = state.start.as_ref().map_or_else(String::new, |start| {
        let header = &start.header;
        format!(
            "{}  {}  seed {}",
            one_line(&header.scenario),
            one_line(&header.target),
            header.seed
        )
    });
    let time = match state.load_start {
        Some(_) => format!("{} / {}", clock(state.elapsed()), clock(state.length())),
        None => clock(state.now.since(Default::default())),
    };
    let right = format!("{}  {time}", if state.status.is_held { "HELD" } else { state.phase });
    let room = width.saturating_sub(right.chars().count() + 2);
    let left = fit(&left, room);
    fit(&format!("{left:<room$}  {right}"), width)
}

/// The timeline of the load. Elapsed time is solid, faults are thick, and a mark shows the current time.
fn bar(state: &State, width: usize, colour: bool) -> Line<'static> {
    let load = state.length().as_secs_f64();
    if load <= 0.0 || width < 3 {
        return Line::default();
    }
    let cell = load / width as f64;
    let now = state.elapsed().as_secs_f64();
    let spans = (0..width).map(|i| {
        let (from, to) = (i as f64 * cell, (i + 1) as f64 * cell);
        let fault = state.faults.values().filter(|f| f.state != FaultState::Skipped).find(|f| {
            let (begins, ends) = extent(state, f);
            begins < to && ends > from
        });
        let done = to <= now;
        let (text, style) = match (fault, state.load_start.is_some() && from <= now && now < to) {
            (_, true) => ("┃", Style::new().bold()),
            (Some(f), _) if f.is_unproven() => ("▓", Style::new().fg(Color::Red)),
            (Some(f), _) if done && f.state != FaultState::Planned => {
                ("█", Style::new().fg(Color::Yellow))
            }
            (Some(_), _) => ("▒", Style::new().fg(Color::Yellow)),
            (None, _) if done => ("━", Style::new().fg(Color::Green)),
            (None, _) => ("─", Style::new().dim()),
        };
        Span::styled(text, if colour { style } else { Style::new() })
    });
    spans.into_iter().collect::<Line>()
}

/// Start and end of a fault in seconds since the load began, measured or planned.
fn extent(state: &State, fault: &Fault) -> (f64, f64) {
    let started = state.load_start.unwrap_or_default();
    let length = fault.span.planned_for;
    let since_start = |time: Option<Time>| time.map(|time| time.since(started));
    let (from, to) = match (since_start(fault.injected_at), since_start(fault.healed_at)) {
        (from, Some(to)) => (from.unwrap_or(to), to),
        (Some(from), None) if fault.is_over() => (from, from),
        (Some(from), None) => (from, (from + length).max(state.elapsed())),
        (None, None) => {
            let from = fault.span.planned_at + state.delay;
            (from, from + length)
        }
    };
    (from.as_secs_f64(), to.as_secs_f64())
}

/// One line for each active fault, up to [`ACTIVE`], then the next planned fault if there is room.
fn active(state: &State, width: usize) -> Vec<(bool, String)> {
    let mut all: Vec<(bool, String)> =
        state.active().map(|f| (f.is_unproven(), active_words(state, f))).collect();
    let hidden = all.len().saturating_sub(ACTIVE);
    if hidden > 0 {
        all.truncate(ACTIVE);
        if let Some((_, last)) = all.last_mut() {
            let more = format!("  (+{hidden} more)");
            *last = fit(last, width.saturating_sub(more.len())) + &more;
        }
    }
    if all.len() < ACTIVE
        && let Some(next) = state.first_planned()
    {
        let left = (next.planned_at + state.delay).saturating_sub(state.elapsed());
        let status = state.status.next.as_ref();
        let when = match status.map(|next| (&next.waits, next.due_in)) {
            Some((Some(why), _)) => format!("waits ({why})"),
            status => format!("in {}", clock(status.map_or(left, |(_, due_in)| due_in))),
        };
        all.push((false, format!("  next {when}: {}", one_line(&next.what))));
    }
    all.resize(ACTIVE, (false, String::new()));
    all.into_iter().map(|(alarm, text)| (alarm, fit(&text, width))).collect()
}

fn active_words(state: &State, fault: &Fault) -> String {
    let what = one_line(&fault.span.what);
    let Some(at) = fault.injected_at else { return format!("▷ {what}: injecting") };
    let proven = if fault.is_unproven() { ", NOT PROVEN" } else { "" };
    let since = state.now.since(at).as_secs_f64();
    let of = fault.span.planned_for.as_secs_f64();
    format!("▶ {what}: {since:.1} s of {of:.1} s{proven}")
}

fn figures(state: &State) -> String {
    if let Some(probes) = &state.probes {
        return probes.clone();
    }
    if !state.has_clients() {
        return if state.has_tests { "the tests are the load".into() } else { samples(&[]) };
    }
    let Some(p) = &state.progress else { return "no operations yet".into() };
    if !p.regions.is_empty() {
        return format!(
            "{:.0} ops/s  {}",
            p.rate,
            super::lines::regions(p).collect::<Vec<_>>().join("  |  ")
        );
    }
    let success = p.success.map_or("-".into(), |s| format!("{:.1}%", s.fraction() * 100.0));
    let [p50, p99] = [p.p50, p.p99].map(|t| t.map_or("-".into(), millis));
    format!(
        "{:.0} ops/s  {success} ok  p50 {p50}  p99 {p99}  in flight {}  dropped {}",
        p.rate, p.in_flight, p.dropped,
    )
}

/// Past throughput, scaled to the maximum.
fn sparkline(state: &State, width: usize) -> String {
    const BLOCKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let top = state.rates.iter().copied().fold(0.0, f64::max);
    let room = width.saturating_sub("  ops/s".len());
    let from = state.rates.len().saturating_sub(room);
    let printed = state.rates.iter().skip(from);
    let block = |rate: &f64| {
        if top > 0.0 && *rate > 0.0 {
            BLOCKS[((rate / top * 7.0).round() as usize).min(7)]
        } else {
            ' '
        }
    };
    format!("{:>room$}", printed.map(block).collect::<String>())
}

/// Nodes grouped by zone, the leader with a star: `dc1: n1* n2 down | dc2: n3`.
fn nodes(state: &State, width: usize, colour: bool) -> Line<'static> {
    let mut zones: BTreeMap<&str, Vec<(String, &'static str)>> = BTreeMap::new();
    let mut zone_of: BTreeMap<&NodeId, &str> = state.processes.keys().map(|id| (id, "")).collect();
    zone_of.extend(state.inventory.nodes().iter().map(|node| (&node.id, node.zone.as_str())));
    let node_states = state.node_states();
    for (id, zone) in zone_of {
        let leads = if state.leaders.contains(id) { "*" } else { "" };
        let word = match (state.processes.get(id), node_states.get(id)) {
            (Some(Process::Starting), _) => "starting",
            (Some(Process::Died), _) => "died",
            (_, Some(NodeState::Down)) => "down",
            (_, Some(NodeState::Paused)) => "paused",
            (_, Some(NodeState::CutOff)) => "cut off",
            (_, Some(_)) => "impaired",
            (_, None) => "",
        };
        let text = format!("{id}{leads} {word}").trim_end().into();
        zones.entry(zone).or_default().push((text, word));
    }
    let mut spans: Vec<Span> = vec![];
    let mut room = width;
    let mut push = |text: String, style: Style| {
        let text = fit(&text, room);
        room -= text.chars().count();
        spans.push(Span::styled(text, if colour { style } else { Style::new() }));
    };
    for (i, (zone, members)) in zones.into_iter().enumerate() {
        push(format!("{}{zone}:", if i > 0 { " | " } else { "" }), Style::new().dim());
        for (text, state) in members {
            let style = match state {
                "died" => Style::new().fg(Color::Red).bold(),
                "" => Style::new().fg(Color::Green),
                _ => Style::new().fg(Color::Yellow),
            };
            push(format!(" {text}"), style);
        }
    }
    Line::from(spans)
}

/// Truncates the text to `width` characters, ending with `…` if it was too long.
fn fit(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_string();
    }
    if width == 0 {
        return String::new();
    }
    text.chars().take(width - 1).chain(['…']).collect()
}

/// Wraps the text to lines of at most `width` characters, at spaces if possible.
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    // Further lines align with the text after the time.
    let indent = " ".repeat(14.min(width / 2));
    let options = textwrap::Options::new(width)
        .subsequent_indent(&indent)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).into_iter().map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::state::tests::{LOAD, at, in_the_middle, injected, progress, started};
    use super::*;
    use firedrill_core::event::EventKind;
    use firedrill_record::history::SampleValue;

    fn state() -> State {
        let mut state = State::default();
        in_the_middle().iter().for_each(|event| state.update(event));
        state
    }

    fn picture(state: &State, width: usize) -> String {
        let lines = lines(state, width, false);
        assert_eq!(lines.len(), usize::from(HEIGHT));
        lines.iter().map(|l| format!("{l}\n")).collect()
    }

    #[test]
    fn view_shows_time_faults_throughput_and_nodes() {
        insta::assert_snapshot!(picture(&state(), 80), @r#"
        ────────────────────────────────────────────────────────────────────────────────
        leader-datacenter-loss  local  seed 42                         load  0:12 / 1:00
        ━━━━━━━━━━━━━███┃▒▒▒▒▒▒▒▒▒▒──────────────────────────▒▒▒▒▒▒▒▒▒▒▒▒▒▒─────────────
        ▶ kill n1, n2 (dc1): 2.0 s of 10.0 s
          next in 0:28: pause n5
        450 ops/s  90.0% ok  p50 2.10 ms  p99 35 ms  in flight 4  dropped 7
                                                                              █▂▇  ops/s
        dc1: n1 down n2 down | dc2: n3* n4 | dc3: n5 died
        "#);
    }

    #[test]
    fn waiting_fault_moves_the_plan() {
        let mut state = State::default();
        [at(0, started()), at(0, EventKind::LoadStarted(LOAD)), progress(70_000, 1.0)]
            .iter()
            .for_each(|event| state.update(event));
        let printed = picture(&state, 80);
        assert!(printed.contains("1:10 / 2:00") && printed.contains("━┃▒"), "{printed}");
    }

    #[test]
    fn cut_off_nodes_are_marked() {
        let mut event = injected(13_001, 1, "isolate n3", None);
        let EventKind::Injected { conditions, .. } = &mut event.kind else { panic!() };
        let cut = r#"{"n3": {"links": {"to": {"n4": {"delivery": "drop"}}}}}"#;
        *conditions = serde_json::from_str(cut).unwrap();
        let mut state = state();
        state.update(&event);
        assert!(picture(&state, 80).contains("dc2: n3* cut off n4 |"));
    }

    #[test]
    fn lines_fit_every_terminal_width() {
        let mut state = state();
        state.update(&injected(13_001, 1, &"pause n5 ".repeat(20), Some("n5 still answers")));
        state.update(&injected(13_002, 1, "again", None));
        for width in 0..200 {
            for line in picture(&state, width).lines() {
                assert!(line.chars().count() <= width, "{width}: {line}");
            }
        }
    }

    #[test]
    fn view_renders_before_the_first_event() {
        assert!(picture(&State::default(), 80).contains("no operations yet"));
    }

    #[test]
    fn view_shows_probes_if_there_is_no_workload() {
        let EventKind::Started(mut start) = started() else { panic!() };
        start.header.workload = firedrill_record::history::WorkloadFacts::none();
        let mut state = State::default();
        state.update(&at(0, EventKind::Started(start)));
        assert!(picture(&state, 80).contains("no sample yet"));
        state.update(&at(1_000, EventKind::LoadStarted(LOAD)));
        let latest = vec![("login".to_string(), SampleValue::Holds)];
        state.update(&at(
            2_000,
            EventKind::ProbeProgress { elapsed: Duration::from_secs(1), latest },
        ));
        let printed = picture(&state, 80);
        assert!(
            printed.contains("observing  0:01 / 1:00") && printed.contains("login ok"),
            "{printed}"
        );
        assert!(!printed.contains("ops/s") && !printed.contains("operations"), "{printed}");
    }

    #[test]
    fn wrapping_breaks_at_spaces_and_keeps_all_words() {
        let text = format!("{:>12}  {}", "1.000 s", "word ".repeat(40));
        for width in [20, 40, 80, 120] {
            let lines = wrap(text.trim_end(), width);
            assert!(lines.iter().all(|l| l.chars().count() <= width), "{width}: {lines:#?}");
            let describe = |t: &str| t.split_whitespace().map(String::from).collect::<Vec<_>>();
            assert_eq!(describe(&lines.join(" ")), describe(&text), "{width}");
        }
        assert_eq!(wrap(&"x".repeat(50), 20).concat().replace(' ', ""), "x".repeat(50));
    }
}
