//! Draws the transactions of a cycle in a column. The last edge returns to the top along the left side.

use super::super::cycle::{Cycle, Edge};
use super::{Canvas, LINE, short, width, wrapped};

/// The x coordinates of the boxes and of the returning edge.
const LEFT: f64 = 56.0;
const BACK: f64 = 24.0;

/// Renders the cycle as SVG.
pub fn cycle(cycle: &Cycle) -> String {
    draw(cycle).done(&format!("Cycle of transactions: {}", cycle.anomaly), &cycle.sentence)
}

pub(in super::super) fn draw(cycle: &Cycle) -> Canvas {
    let mut canvas = Canvas::default();
    canvas.text(16.0, 28.0, "strong", &short(&cycle.anomaly));
    let mut y = 48.0;
    let mut top = 0.0;
    for (place, edge) in cycle.edges.iter().enumerate() {
        let (middle, bottom) = transaction(&mut canvas, cycle, edge.from, y);
        if place == 0 {
            top = middle;
        }
        y = reason(&mut canvas, edge, bottom, place + 1 < cycle.edges.len());
        if place + 1 == cycle.edges.len() {
            let path =
                format!("M{:.1} {bottom:.1}v10H{BACK}V{top:.1}H{:.1}", LEFT + 20.0, LEFT - 8.0);
            canvas.path(&path, "line back");
            canvas.path(&format!("M{LEFT} {top:.1}l-10 -5v10z"), "bad");
        }
    }
    canvas
}

/// Draws a transaction as a box and returns the y coordinates of its middle and its lower edge.
fn transaction(canvas: &mut Canvas, cycle: &Cycle, at: usize, y: f64) -> (f64, f64) {
    let transaction_data = &cycle.transactions[at];
    let lines: Vec<String> = transaction_data.steps.iter().flat_map(|step| wrapped(step)).collect();
    let name = wrapped(&transaction_data.name);
    let all = name.iter().chain(&lines);
    let box_width = all.map(|line| width(line)).fold(120.0, f64::max) + 20.0;
    let box_height = LINE * (name.len() + lines.len()) as f64 + 12.0;
    canvas.rect((LEFT, y, box_width, box_height), "bar", &transaction_data.name);
    for (row, line) in name.iter().chain(&lines).enumerate() {
        let class = if row < name.len() { "strong" } else { "" };
        canvas.text(LEFT + 10.0, y + 18.0 + LINE * row as f64, class, line);
    }
    (y + box_height / 2.0, y + box_height)
}

/// Draws the label of an edge and returns the y coordinate of the next box. `down`: also draws an arrow to that box.
fn reason(canvas: &mut Canvas, edge: &Edge, y: f64, down: bool) -> f64 {
    let lines = wrapped(&format!("{}: {}", edge.kind, edge.reason));
    let next = y + LINE * lines.len() as f64 + 24.0;
    for (row, line) in lines.iter().enumerate() {
        let class = if down { "" } else { "bad strong" };
        canvas.text(LEFT + 36.0, y + 24.0 + LINE * row as f64, class, line);
    }
    if down {
        let x = LEFT + 20.0;
        canvas.path(&format!("M{x} {y:.1}V{:.1}", next - 8.0), "line");
        canvas.path(&format!("M{x} {next:.1}l-5 -10h10z"), "tip");
    }
    next
}
