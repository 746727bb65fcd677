//! The names of scenarios, which may have the letters of any script.

/// The maximum number of characters.
pub const LENGTH_MAX: usize = 100;

/// Whether a name may have this character. Letters include the marks that combine with them.
pub fn is_allowed(c: char) -> bool {
    unicode_ident::is_xid_continue(c) || matches!(c, '-' | '.')
}

/// The name of a scenario that has none: that of its file, with `-` for each character that a name cannot have.
pub(crate) fn from_file_stem(stem: &str) -> String {
    let characters = stem.trim_start_matches('.').chars().take(LENGTH_MAX);
    let name: String = characters.map(|c| if is_allowed(c) { c } else { '-' }).collect();
    if name.is_empty() { "drill".into() } else { name }
}

/// The start of the IDs and folders of a scenario's runs. Labels, topics and tables take only ASCII, so other letters
/// are replaced by a hash of the name.
pub fn ascii_name(name: &str) -> String {
    if name.is_ascii() {
        return name.into();
    }
    let plain: String = name.chars().filter(char::is_ascii).take(60).collect();
    let plain = plain.trim_matches(['-', '_', '.']);
    format!("{}-{:08x}", if plain.is_empty() { "drill" } else { plain }, name_hash(name))
}

/// A hash that never changes (FNV-1a).
pub fn name_hash(name: &str) -> u32 {
    name.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_any_script_get_distinct_ascii_names() {
        let names = ["chat_1.b", "café", "cafe\u{301}", "聊天演练", "聊天", "अभ्यास", "ซ้อม", "é.x"];
        assert!(names.concat().chars().all(is_allowed));
        assert!(!" /\\'\"$\n\u{202e}\u{a0}🔥".chars().any(is_allowed));
        let plain = names.map(ascii_name);
        assert_eq!(plain[0], names[0]);
        assert!(plain[1].starts_with("caf-") && plain[3].starts_with("drill-"), "{plain:?}");
        assert!(plain.iter().all(|name| name.is_ascii() && !name.starts_with(['.', '-'])));
        assert_eq!(std::collections::BTreeSet::from(plain).len(), names.len());
    }
}
