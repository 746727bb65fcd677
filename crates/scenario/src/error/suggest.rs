//! Suggests valid names that are similar to an unknown one.

/// Maximum length of the list of valid names in a suggestion.
const LIST_MAX: usize = 200;

/// A hint for an unknown name: the most similar valid name, if there is one, and the list of valid names.
pub fn name_hint<S: AsRef<str>>(unknown: &str, known: &[S]) -> Option<String> {
    if known.is_empty() {
        return None;
    }
    let list = known.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    Some(match nearest(unknown, known) {
        // Omit a long list, because it would distract from the suggestion.
        Some(near) if list.len() > LIST_MAX => {
            format!("did you mean `{near}`?")
        }
        Some(near) => format!("did you mean `{near}`? known: {list}"),
        None => format!("known: {list}"),
    })
}

/// The valid name that is most similar to an unknown one, if any is similar.
pub fn nearest<'a, S: AsRef<str>>(unknown: &str, known: &'a [S]) -> Option<&'a str> {
    // Skip the comparison, which takes quadratic time, for names longer than any valid one.
    if unknown.len() > 64 {
        return None;
    }
    let unknown = unknown.to_lowercase().replace('_', "-");
    known
        .iter()
        .map(|name| (strsim::damerau_levenshtein(&unknown, name.as_ref()), name.as_ref()))
        .filter(|(distance, name)| *distance <= 1.max(name.len().max(unknown.len()) / 3))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_are_matched_and_other_words_are_not() {
        let known = ["latency", "jitter", "direction"];
        assert_eq!(nearest("jiter", &known), Some("jitter"));
        assert_eq!(nearest("Latancy", &known), Some("latency"));
        assert_eq!(nearest("colour", &known), None);
        assert_eq!(name_hint("x", &[] as &[&str]), None);
    }
}
