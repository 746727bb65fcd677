//! Renders explanations as a self-contained HTML page, without scripts or external resources.

use std::fmt::Write as _;

use super::Explanation;
use super::cycle;
use super::svg::{self, escaped};
use super::timeline::{self, Timeline};
use super::units::{instant, span};

const STYLE: &str = "\
:root{color-scheme:light dark}body{font-family:sans-serif;margin:2em}\
figure{overflow-x:auto;margin:1em 0}pre{white-space:pre-wrap}\
td,th{text-align:left;padding:.1em 1em .1em 0;font-variant-numeric:tabular-nums}";

/// Renders the page.
pub fn html(title: &str, sentence: &str, explanations: &[Explanation]) -> String {
    let title = escaped(title);
    let sentence = escaped(sentence);
    let mut page = format!(
        "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"/><title>{title}</title>\n\
         <style>{STYLE}</style></head>\n<body><h1>{title}</h1>\n<p>{sentence}</p>\n"
    );
    for explanation in explanations {
        let (image, text) = match explanation {
            Explanation::Timeline(data) => (svg::timeline(data), timeline::text(data)),
            Explanation::Cycle(data) => (svg::cycle(data), cycle::text(data)),
        };
        let _ = writeln!(page, "<figure>\n{image}</figure>\n<pre>{}</pre>", lines(&text));
        if let Explanation::Timeline(data) = explanation {
            table(&mut page, data);
        }
    }
    page + "</body></html>\n"
}

fn lines(text: &str) -> String {
    text.lines().map(|line| escaped(line) + "\n").collect()
}

fn table(page: &mut String, timeline: &Timeline) {
    let has_lines = timeline.operations.iter().any(|op| op.line.is_some());
    let cells = |cells: &[&str], tag: &str| {
        let cells = cells.iter().map(|cell| format!("<{tag}>{cell}</{tag}>")).collect::<String>();
        format!("<tr>{cells}</tr>\n")
    };
    let mut head = vec!["process", "operation", "invoked", "took", "place"];
    head.extend(has_lines.then_some("line"));
    let _ = writeln!(page, "<table><thead>{}</thead><tbody>", cells(&head, "th").trim_end());
    let start = timeline.operations.iter().map(|op| op.invoked).min().unwrap_or(0);
    for (at, op) in timeline.operations.iter().enumerate() {
        let took = op.returned.map_or("unknown".to_owned(), |t| span(t.saturating_sub(op.invoked)));
        let place = timeline.order.iter().position(|p| p.operation == at);
        let place = place.map_or("none".to_owned(), |place| (place + 1).to_string());
        let process = op.process.to_string();
        let label = escaped(&op.label);
        let invoked = format!("+{}", instant(op.invoked - start));
        let line = op.line.map_or_else(String::new, |line| line.to_string());
        let mut row: Vec<&str> = vec![&process, &label, &invoked, &took, &place];
        row.extend(has_lines.then_some(line.as_str()));
        *page += &cells(&row, "td");
    }
    *page += "</tbody></table>\n";
}
