//! Finds and replaces the placeholders in commands.
//!
//! Commands often have braces of their own, as in `rs.initiate({_id: "rs0"})`. So a name in braces is a placeholder
//! only if the caller knows it, and a shell's `${name}` never is one. The commands of local nodes are stricter: see
//! [`Template`](crate::Template).

use crate::values::placeholders::Variable;
use firedrill_text::braces;

/// Whether the brace at this position is that of a shell's variable.
fn is_of_shell(text: &str, position: usize) -> bool {
    text[..position].ends_with('$')
}

/// The names in braces that may be placeholders.
pub(crate) fn names_in(texts: &[String]) -> impl Iterator<Item = &str> {
    texts.iter().flat_map(|text| {
        let found = braces::find(text).filter(|(range, _)| !is_of_shell(text, range.start));
        found.map(|(_, name)| name)
    })
}

/// Replaces the placeholders that have a value. Braces in a value stay text.
pub fn replace_placeholders(
    texts: &[String],
    values: &[(impl AsRef<str>, impl AsRef<str>)],
) -> Vec<String> {
    let replace = |text: &String| {
        braces::replace(text, |range, name| {
            let (_, value) = values.iter().find(|(known, _)| known.as_ref() == name)?;
            (!is_of_shell(text, range.start)).then_some(value.as_ref())
        })
    };
    texts.iter().map(replace).collect()
}

/// Each `{backups}` and each placeholder of the command's own node.
pub fn placeholders_in(texts: &[String]) -> Vec<Variable> {
    let variables = names_in(texts).filter_map(|name| name.parse().ok());
    variables.filter(|variable| !matches!(variable, Variable::NodeAddress { .. })).collect()
}

/// The name of each `{folder:PATH}`, with its path.
pub fn folders_in(texts: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let folders = names_in(texts).filter_map(|name| Some((name, name.strip_prefix("folder:")?)));
    // An object of JavaScript or YAML has a space or a quote there.
    folders.filter(|(_, path)| !path.is_empty() && !path.starts_with([' ', '"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_are_replaced() {
        let text = [r#"{"a": "{name}"} ${name} ${PID_{name}} {other} {zone} {"#.to_string()];
        let replaced = replace_placeholders(&text, &[("zone", "{name}"), ("name", "n1")]);
        assert_eq!(replaced, [r#"{"a": "n1"} ${name} ${PID_n1} {other} {name} {"#]);
    }
}
