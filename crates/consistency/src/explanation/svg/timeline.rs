//! Draws operations over time. The axis is piecewise linear, with one segment between each two neighbouring events.
//! It preserves their order, shortens idle time at marked breaks, and leaves room for each label. Tooltips show the
//! exact times.

use std::collections::BTreeMap;

use super::super::partial::end;
use super::super::timeline::{Operation, Timeline};
use super::super::units::{instant, span};
use super::{Canvas, LINE, short, width};
use crate::objects::Op;

/// The minimum and the maximum distance between two events, and the width of idle time, in pixels.
const GAP_MIN: f64 = 20.0;
const GAP_MAX: f64 = 70.0;
const IDLE: f64 = 44.0;
/// The height of a row, which has a label and a bar, and of the bar.
const ROW: f64 = 44.0;
const BAR: f64 = 16.0;

struct Axis {
    /// The x coordinate of each event.
    at: BTreeMap<u64, f64>,
    /// The x coordinates where idle time was shortened.
    breaks: Vec<f64>,
    right: f64,
}

impl Axis {
    fn x(&self, t: u64) -> f64 {
        self.at.get(&t).copied().unwrap_or(self.right)
    }
}

fn returned(op: &Operation) -> Option<u64> {
    end(&Op { call: (), invoked: op.invoked, returned: op.returned })
}

/// Assigns a row to each operation. A process has several rows if its operations overlap.
fn rows(timeline: &Timeline) -> (Vec<usize>, Vec<u64>) {
    let mut row_of = vec![0; timeline.operations.len()];
    let mut names = Vec::new();
    for (process, list) in &timeline.rows {
        let first = names.len();
        let mut free: Vec<Option<u64>> = Vec::new();
        for at in list {
            let op = &timeline.operations[*at];
            let found = free.iter().position(|until| until.is_some_and(|t| t < op.invoked));
            let place = found.unwrap_or_else(|| {
                free.push(None);
                free.len() - 1
            });
            free[place] = returned(op);
            row_of[*at] = first + place;
        }
        names.resize(first + free.len(), *process);
    }
    (row_of, names)
}

fn busy(timeline: &Timeline, from: u64, to: u64) -> bool {
    timeline.operations.iter().any(|op| op.invoked <= from && returned(op).is_some_and(|t| t >= to))
}

fn axis(timeline: &Timeline, row_of: &[usize], left: f64) -> Axis {
    let ends = timeline.operations.iter().filter_map(returned);
    let faults = timeline.faults.iter().flat_map(|f| std::iter::once(f.from).chain(f.to));
    let mut all: Vec<u64> =
        timeline.operations.iter().map(|o| o.invoked).chain(ends).chain(faults).collect();
    all.sort_unstable();
    all.dedup();
    let gaps: Vec<u64> = all.windows(2).map(|w| w[1] - w[0]).collect();
    let pairs = all.windows(2).filter(|w| busy(timeline, w[0], w[1]));
    let mut sorted: Vec<u64> = pairs.map(|w| w[1] - w[0]).collect();
    sorted.sort_unstable();
    let median = sorted.get(sorted.len() / 2).copied().unwrap_or(1).max(1);
    let mut calls: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (at, op) in timeline.operations.iter().enumerate() {
        calls.entry(op.invoked).or_default().push(at);
    }
    let mut axis = Axis { at: BTreeMap::new(), breaks: Vec::new(), right: left };
    let mut label_end: BTreeMap<usize, f64> = BTreeMap::new();
    let mut x = left;
    for (place, t) in all.iter().enumerate() {
        if let Some(before) = place.checked_sub(1) {
            let idle = gaps[before] > median.saturating_mul(4) && !busy(timeline, all[before], *t);
            let ratio = gaps[before] as f64 / median as f64;
            let step = if idle { IDLE } else { (30.0 * ratio).clamp(GAP_MIN, GAP_MAX) };
            let start = x;
            x += step;
            let starting = calls.get(t).into_iter().flatten();
            let needs = starting.filter_map(|at| label_end.get(&row_of[*at]).copied());
            x = needs.fold(x, f64::max);
            if idle {
                axis.breaks.push((start + x) / 2.0);
            }
        }
        axis.at.insert(*t, x);
        for at in calls.get(t).into_iter().flatten() {
            let label = short(&timeline.operations[*at].label);
            label_end.insert(row_of[*at], x + width(&label) + 10.0);
        }
    }
    axis.right = label_end.values().copied().fold(x + 40.0, f64::max);
    axis
}

fn since(timeline: &Timeline) -> u64 {
    let faults = timeline.faults.iter().map(|f| f.from);
    timeline.operations.iter().map(|op| op.invoked).chain(faults).min().unwrap_or(0)
}

/// Renders the timeline as SVG.
pub fn timeline(timeline: &Timeline) -> String {
    draw(timeline).done("Timeline of a history that is not linearizable", &timeline.sentence)
}

pub(in super::super) fn draw(timeline: &Timeline) -> Canvas {
    let (row_of, names) = rows(timeline);
    let labels = names.iter().map(|process| width(&format!("process {process}")));
    let left = 16.0 + labels.fold(0.0, f64::max) + 20.0;
    let axis = axis(timeline, &row_of, left);
    let mut canvas = Canvas::default();
    let top = faults(&mut canvas, timeline, &axis, 16.0);
    let top = band(&mut canvas, timeline, &axis, top, names.len());
    for (row, process) in names.iter().enumerate() {
        let y = top + ROW * row as f64;
        canvas.path(&format!("M16 {:.1}H{:.1}", y + ROW - 3.0, axis.right), "grid");
        if row == 0 || names[row - 1] != *process {
            canvas.text(16.0, y + LINE + BAR - 3.0, "soft", &format!("process {process}"));
        }
    }
    let places = places(timeline, &axis, &row_of, top);
    line(&mut canvas, &places);
    for (at, row) in row_of.iter().enumerate() {
        operation(&mut canvas, timeline, &axis, at, top + ROW * *row as f64);
    }
    numbers(&mut canvas, &places);
    ticks(&mut canvas, timeline, &axis, top + ROW * names.len() as f64);
    canvas
}

fn faults(canvas: &mut Canvas, timeline: &Timeline, axis: &Axis, mut y: f64) -> f64 {
    for fault in &timeline.faults {
        let x = axis.x(fault.from);
        let until = fault.to.map_or(axis.right, |t| axis.x(t));
        let ended = fault.to.map_or("not healed".to_owned(), |t| {
            format!("for {}", span(t.saturating_sub(fault.from)))
        });
        let title = format!("fault {}: {ended}", fault.name);
        canvas.rect((x, y + LINE, (until - x).max(3.0), 6.0), "fault", &title);
        canvas.text(x, y + 12.0, "soft", &short(&fault.name));
        y += LINE + 12.0;
    }
    y
}

fn band(canvas: &mut Canvas, timeline: &Timeline, axis: &Axis, y: f64, rows: usize) -> f64 {
    let Some(interval) = timeline.interval else { return y };
    let x = axis.x(interval.from);
    let until = axis.x(interval.to);
    let caption =
        if timeline.exact { "impossible from here on" } else { "no order found from here on" };
    let title = format!("{caption}: within {}", span(interval.to - interval.from));
    let box_height = ROW * rows as f64 + 4.0;
    canvas.rect((x, y + LINE + 2.0, (until - x).max(4.0), box_height), "band", &title);
    canvas.text(x, y + 12.0, "bad strong", caption);
    y + LINE + 6.0
}

fn operation(canvas: &mut Canvas, timeline: &Timeline, axis: &Axis, at: usize, y: f64) {
    let op = &timeline.operations[at];
    let start = since(timeline);
    let line = op.line.map_or_else(String::new, |line| format!(", line {line}"));
    let ended =
        returned(op).map_or("outcome unknown".to_owned(), |t| format!("+{}", instant(t - start)));
    let title = format!(
        "{}: process {}{line}, +{} to {ended}",
        op.label,
        op.process,
        instant(op.invoked - start)
    );
    let stuck = timeline.stuck.contains(&at);
    let class = match op.returned {
        _ if stuck => "stuck",
        _ if timeline.later.contains(&at) => "later",
        None => "bar open",
        Some(_) => "bar",
    };
    let x = axis.x(op.invoked);
    let until = returned(op).map_or(axis.right, |t| axis.x(t));
    let place = (x, y + LINE + 2.0, (until - x).max(4.0), BAR);
    if op.returned.is_some() {
        canvas.rect(place, class, &title);
    } else {
        // Fades out in steps. A gradient needs an ID, and IDs clash when several images share a page.
        let part = place.2 / 5.0;
        for step in 0..5 {
            let left = x + part * f64::from(step);
            canvas.body += &format!("<g opacity=\"{:.2}\">", 0.9 - 0.17 * f64::from(step));
            canvas.rect((left, place.1, part, BAR), "fade", &title);
            canvas.body += "</g>\n";
        }
        let low = place.1 + BAR;
        let upper = place.1;
        canvas.path(&format!("M{until:.1} {upper:.1}H{x:.1}V{low:.1}H{until:.1}"), "line open");
    }
    canvas.text(x, y + 13.0, if stuck { "bad strong" } else { "" }, &short(&op.label));
    if stuck {
        let mid = x + 9.0;
        let low = y + LINE + BAR - 2.0;
        canvas.text(mid, low, "bad strong mid", "x");
    }
}

/// Returns the coordinates of the operations in the partial linearization.
fn places(timeline: &Timeline, axis: &Axis, row_of: &[usize], top: f64) -> Vec<(f64, f64)> {
    let middle = |at: usize| top + ROW * row_of[at] as f64 + LINE + 2.0 + BAR / 2.0;
    timeline.order.iter().map(|p| (axis.x(p.at), middle(p.operation))).collect()
}

fn line(canvas: &mut Canvas, places: &[(f64, f64)]) {
    let steps: Vec<String> = places.iter().map(|(x, y)| format!("{x:.1} {y:.1}")).collect();
    if !steps.is_empty() {
        canvas.path(&format!("M{}", steps.join("L")), "line");
    }
}

fn numbers(canvas: &mut Canvas, places: &[(f64, f64)]) {
    for (place, (x, y)) in places.iter().enumerate() {
        let number = (place + 1).to_string();
        let box_width = (width(&number) + 4.0).max(16.0);
        let left = x - box_width / 2.0;
        let top = y - 8.0;
        canvas.body += &format!(
            "<rect x=\"{left:.1}\" y=\"{top:.1}\" width=\"{box_width:.1}\" height=\"16\" rx=\"8\" \
             class=\"dot\"/>\n"
        );
        canvas.text(*x, y + 4.0, "mid", &number);
    }
}

fn ticks(canvas: &mut Canvas, timeline: &Timeline, axis: &Axis, y: f64) {
    canvas.path(&format!("M16 {y:.1}H{:.1}", axis.right), "grid");
    let start = since(timeline);
    let mut free = 0.0;
    let mut last = String::new();
    for (t, x) in &axis.at {
        canvas.path(&format!("M{x:.1} {y:.1}v5"), "grid");
        let label = format!("+{}", instant(t - start));
        if *x >= free && label != last {
            canvas.text(*x, y + 18.0, "soft", &label);
            free = x + width(&label) + 10.0;
            last = label;
        }
    }
    for x in &axis.breaks {
        canvas.path(&format!("M{:.1} {:.1}l6 -12m4 0l-6 12", x - 5.0, y + 6.0), "line");
    }
    let start = span(start);
    let scale = format!("0 is {start} of the history; // idle time, shortened; not to scale");
    canvas.text(16.0, y + 38.0, "soft", &scale);
    canvas.text(
        16.0,
        y + 54.0,
        "soft",
        "numbers: an order that is legal; x: no place in it; dots: comes after x",
    );
    canvas.grow(axis.right, y);
}
