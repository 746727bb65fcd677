//! The sentences about the data at the entries.

use firedrill_record::inventory::EntryPoint;

pub fn same_data<'a>(entries: impl Iterator<Item = &'a EntryPoint>) -> Option<String> {
    let names: Vec<_> = entries.map(|entry| entry.name.as_str()).collect();
    (names.len() > 1).then(|| format!("these entries have the same data: {}", names.join(", ")))
}

/// Says how many writes each entry lacks.
pub fn places(counts: &[(&EntryPoint, u64)]) -> String {
    let place = |(entry, count): &(&EntryPoint, u64)| match count {
        0 => format!("{} has all", entry.name),
        _ => format!("{} lacks {count}", entry.name),
    };
    format!("; {}", counts.iter().map(place).collect::<Vec<_>>().join(", "))
}
