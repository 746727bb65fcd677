//! The sentences about the operations that prove a violation.

/// Says how many operations prove the violation. `explained`: the number that returned before it.
pub fn unexplained(operations: usize, all: usize, explained: usize) -> String {
    format!(
        "{operations} operations that no order explains, out of {all}; {explained} had returned \
         before, which some order explains:"
    )
}

/// Describes an operation in a file.
pub fn operation(line: usize, process: u64, span: [Option<u64>; 2], call: &str) -> String {
    let [from, to] = span.map(|time| time.map_or("?".to_string(), |time| time.to_string()));
    format!("line {line}, process {process}, {from} to {to}: {call}")
}
