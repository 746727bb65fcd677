//! Regular expressions for the notation of quantities. The JSON Schema of a scenario uses them, so they contain only
//! what ECMA 262 and RE2 have in common.

use schemars::Schema;
use serde_json::{Value, json};

/// Matches a decimal number above 0 and up to `max / unit`, which is compared to three decimal places.
pub(super) fn up_to(max: u128, unit: u128) -> String {
    let whole = (max / unit).to_string();
    let places = format!("{:03}", max % unit * 1000 / unit);
    let places = places.trim_end_matches('0');
    let mut all = vec![];
    if whole == "0" {
        all.push(format!("0*\\.({})", lower(places, "[0-9]*").join("|")));
    } else {
        let shorter = (whole.len() > 1).then(|| format!("[1-9][0-9]{{0,{}}}", whole.len() - 2));
        let same_length = (0..whole.len()).filter_map(|at| {
            let rest = whole.len() - at - 1;
            let lowest = if at == 0 { '1' } else { '0' };
            lower_at(&whole, at, lowest).map(|digits| format!("{digits}[0-9]{{{rest}}}"))
        });
        let below: Vec<String> = shorter.into_iter().chain(same_length).collect();
        if !below.is_empty() {
            all.push(format!("0*({})(\\.[0-9]*)?", below.join("|")));
        }
        all.push(format!("0*{whole}(\\.({})?)?", lower(places, "[0-9]*").join("|")));
        all.push("0*\\.[0-9]*[1-9][0-9]*".into());
    }
    format!("({})", all.join("|"))
}

/// Matches the decimal places up to `places`.
fn lower(places: &str, rest: &str) -> Vec<String> {
    let below = (0..places.len()).filter_map(|at| Some(lower_at(places, at, '0')? + rest));
    let prefixes = (1..places.len()).map(|length| places[..length].to_string());
    below.chain(prefixes).chain([format!("{places}0*")]).collect()
}

/// The digits before `at`, followed by a lower digit than the one there.
fn lower_at(digits: &str, at: usize, lowest: char) -> Option<String> {
    let digit = digits[at..].chars().next().filter(|digit| *digit > lowest)?;
    let highest = char::from_digit(digit.to_digit(10)? - 1, 10)?;
    Some(format!("{}[{lowest}-{highest}]", &digits[..at]))
}

/// Matches 0, as `0` or `0.0`.
pub(super) const ZERO: &str = r"(0+(\.0*)?|\.0+)";

/// Matches one of these words, which are in lower case, in any letter case.
pub(super) fn any_case_of(names: &[&str]) -> String {
    let any_case = |c: char| match c.to_uppercase().next() {
        Some(upper) if upper != c => format!("[{c}{upper}]"),
        _ => c.to_string(),
    };
    let all: Vec<String> = names.iter().map(|word| word.chars().map(any_case).collect()).collect();
    format!("({})", all.join("|"))
}

/// The schema of a quantity: a text that matches `pattern`, or a number within `numbers`, which has the keywords for
/// its limits. `None`: the quantity needs a unit. Texts with a sign or an exponent (`2e2/s`) can be read too, but no
/// schema allows them.
pub(super) fn schema(expected: &str, pattern: &str, numbers: Option<Value>) -> Schema {
    let kinds = if numbers.is_some() { json!(["string", "number"]) } else { json!("string") };
    let mut schema = json!({
        "type": kinds,
        "pattern": format!("^\\s*({pattern})\\s*$"),
        "patternErrorMessage": format!("expected {expected}"),
        "description": expected,
    });
    if let (Some(schema), Some(Value::Object(limits))) = (schema.as_object_mut(), numbers) {
        schema.extend(limits);
    }
    Schema::try_from(schema).unwrap_or_default()
}
