//! What each code means for users, its usual causes, and the next step. `firedrill explain`, the reports and
//! `docs/codes.md` are made from the Markdown files in this folder, and from the table of [`NotTestedCode`].

use std::sync::LazyLock;

use serde::Serialize;

use crate::layout::{table, wrap};
use firedrill_judge::not_tested::NotTestedCode;

/// The files, each with the result that its codes have.
const SOURCES: [(&str, &str); 3] = [
    ("fail", include_str!("failures.md")),
    ("inconclusive", include_str!("inconclusive.md")),
    ("not tested", include_str!("not_tested.md")),
];

/// The explanation of a code. Its texts may have code spans in backticks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// The code.
    pub code: &'static str,
    /// `fail`, `inconclusive` or `not tested`.
    pub result: &'static str,
    /// The meaning for users, in one sentence.
    pub meaning: &'static str,
    /// The usual causes.
    pub causes: String,
    /// The next step.
    pub next: String,
}

/// All entries: of failures, of inconclusive results, and of `not_tested`.
pub fn entries() -> impl Iterator<Item = Entry> {
    let sections = |(result, text): (&'static str, &'static str)| {
        text.split("## ").skip(1).filter_map(move |section| parse(result, section))
    };
    SOURCES.into_iter().flat_map(sections)
}

/// The entry of a code. `None`: the code is unknown, or that of a pass.
pub fn find(code: &str) -> Option<Entry> {
    static ENTRIES: LazyLock<Vec<Entry>> = LazyLock::new(|| entries().collect());
    ENTRIES.iter().find(|entry| entry.code == code).cloned()
}

fn parse(result: &'static str, section: &'static str) -> Option<Entry> {
    let (code, rest) = section.split_once('\n')?;
    let (meaning, rest) = rest.split_once("\nCauses:")?;
    let (causes, next) = rest.split_once("\nNext:")?;
    let join = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let code = code.trim();
    let untested = NotTestedCode::ALL.iter().find(|one| one.name() == code);
    let meaning = match untested {
        Some(untested) if meaning.trim().is_empty() => untested.meaning(),
        _ => meaning.trim(),
    };
    Some(Entry { code, result, meaning, causes: join(causes), next: join(next) })
}

impl Entry {
    /// The whole entry, for a terminal.
    pub fn text(&self) -> String {
        let parts = [
            vec![format!("{} ({})", self.code, self.result)],
            wrap("", self.meaning),
            wrap("Causes: ", &self.causes),
            wrap("Next:   ", &self.next),
        ];
        parts.map(|lines| lines.join("\n") + "\n").join("\n")
    }

    /// The lines with the meaning, and with the command that prints the rest.
    pub(crate) fn hint(&self, indent: &str) -> Vec<String> {
        let command = format!("{indent}  more: firedrill explain {}", self.code);
        [wrap(&format!("{indent}= "), self.meaning), vec![command]].concat()
    }
}

/// One line for each code.
pub fn list() -> String {
    let row = |entry: Entry| [entry.code, entry.result, entry.meaning].map(String::from).to_vec();
    table(&entries().map(row).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Status;
    use firedrill_judge::{Code, Verdict};

    #[test]
    fn each_code_has_one_entry() {
        let codes = Code::all().filter(|code| code.verdict() != Verdict::Pass);
        let codes = codes.map(|code| (code.name().into(), Status::from(code.verdict()).name()));
        let not_tested = NotTestedCode::ALL.iter().map(|code| (code.name().into(), "not tested"));
        let mut expected: Vec<(String, &str)> = codes.chain(not_tested).collect();
        let mut found: Vec<_> = entries().map(|entry| (entry.code.into(), entry.result)).collect();
        expected.sort();
        found.sort();
        assert_eq!(found, expected);
    }

    #[test]
    fn entries_are_complete() {
        for Entry { code, meaning, causes, next, .. } in entries() {
            assert!(meaning.ends_with('.') && !meaning.contains(['\n', '`']), "{code}");
            for text in [causes, next] {
                assert!(text.len() > 10 && text.matches('`').count() % 2 == 0, "{code}");
            }
        }
    }

    /// `UPDATE_DOCS=1` writes the page.
    #[test]
    fn reference_is_current() {
        let mut page = "# Codes\n\nEach case of a report has a code, which programs can compare. `ok` \
            and `not-applicable` are passes. `firedrill explain CODE`\nalso prints the usual causes \
            and the next step. A code never changes its name or meaning; later versions may add \
            codes.\n[Troubleshooting](troubleshooting.md#the-drill-is-inconclusive) has the \
            remedies for the usual ones.\n\n<!-- Generated from crates/report/src/explain. -->\n\n\
            | code | result | meaning |\n|---|---|---|\n"
            .to_string();
        page.extend(
            entries().map(|e| format!("| `{}` | {} | {} |\n", e.code, e.result, e.meaning)),
        );
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/codes.md");
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, &page).unwrap();
        }
        let stored = std::fs::read_to_string(path).unwrap().replace("\r\n", "\n");
        assert!(stored == page, "run this test with UPDATE_DOCS=1");
    }
}
