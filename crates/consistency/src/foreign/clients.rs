//! Maps the processes of Jepsen's histories to numbers. Most are numbers already, and some are names. `:nemesis`,
//! which injects the faults, is not a client, and neither is `nil`.

use std::collections::HashMap;

use super::edn::Edn;
use crate::foreign::error::Malformed;
use firedrill_record::history::Process;

/// The first number for named clients in a history with numbered ones.
const FIRST_NAMED: Process = 1 << 31;

/// The clients found so far. If the first one has a name, all are numbered in order of appearance.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Clients {
    known: HashMap<String, Process>,
    first: Option<Process>,
}

impl Clients {
    /// Returns the number of a client, or `None` if the process is not a client.
    pub fn number_of(&mut self, process: &Edn) -> Result<Option<Process>, Malformed> {
        match process {
            Edn::Int(number) => self.numbered(*number).map(Some),
            Edn::Keyword(name) | Edn::Text(name) | Edn::Other(name) => Ok(self.named(name)),
            _ => Ok(None),
        }
    }

    /// Returns the number of a client that the history identifies by number.
    pub fn numbered(&mut self, number: i64) -> Result<Process, Malformed> {
        match *self.first.get_or_insert(FIRST_NAMED) {
            FIRST_NAMED => Process::try_from(number)
                .ok()
                .filter(|n| *n < FIRST_NAMED)
                .ok_or(Malformed::InvalidProcess),
            _ => Ok(self.next(&number.to_string())),
        }
    }

    /// Returns the number of a client that the history identifies by name, or `None` if it is not a client.
    pub fn named(&mut self, name: &str) -> Option<Process> {
        (name != "nemesis").then(|| {
            self.first.get_or_insert(0);
            self.next(name)
        })
    }

    fn next(&mut self, name: &str) -> Process {
        if let Some(known) = self.known.get(name) {
            return *known;
        }
        let next = self.first.unwrap_or(0).saturating_add(self.known.len() as Process);
        self.known.insert(name.to_string(), next);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_and_numbered_clients_get_distinct_numbers() {
        let numbers = |all: &[Edn]| {
            let mut clients = Clients::default();
            all.iter()
                .map(|process| clients.number_of(process).map_err(|e| e.to_string()))
                .collect::<Vec<_>>()
        };
        let a = Edn::Keyword("a");
        let b = Edn::Text("b");
        let nemesis = Edn::Keyword("nemesis");
        let named = [nemesis.clone(), b.clone(), a.clone(), Edn::Int(7), b.clone(), Edn::Nil];
        let found = [None, Some(0), Some(1), Some(2), Some(0), None].map(Ok);
        assert_eq!(numbers(&named), found);
        let mixed = [Edn::Int(7), nemesis, a, b, Edn::Int(0), Edn::Int(-1)];
        let found = [Some(7), None, Some(FIRST_NAMED), Some(FIRST_NAMED + 1), Some(0)].map(Ok);
        assert_eq!(
            numbers(&mixed),
            [&found[..], &[Err(Malformed::InvalidProcess.to_string())]].concat()
        );
    }
}
