//! Finds characters that look like YAML syntax but are not, such as a no-break space or a typographic quote. Word
//! processors, input methods, chats and web pages insert them.

use crate::yaml::lines::lines;

/// The name of such a character, and what to write instead.
fn look_alike(c: char) -> Option<(&'static str, &'static str)> {
    Some(match c {
        '\u{a0}' => ("a no-break space", "a space"),
        '\u{202f}' => ("a narrow no-break space", "a space"),
        '\u{2000}'..='\u{200a}' | '\u{3000}' => ("a typographic space", "a space"),
        '\u{200b}' | '\u{200c}' | '\u{200d}' | '\u{2060}' | '\u{feff}' => {
            ("an invisible character", "nothing")
        }
        '\u{201c}'..='\u{201f}' | '\u{ab}' | '\u{bb}' => ("a typographic quote", "`\"`"),
        '\u{2018}'..='\u{201b}' => ("a typographic quote", "`'`"),
        '\u{2010}' | '\u{2011}' => ("a typographic hyphen", "`-`"),
        '\u{2012}'..='\u{2015}' => ("a typographic dash", "`-`"),
        '\u{2212}' => ("a minus sign", "`-`"),
        '\u{2026}' => ("an ellipsis", "`..`"),
        _ => return None,
    })
}

/// Describes the first such character in a part of a line. `column` is the column of the part, from 1.
pub fn describe_first(part: &str, column: usize) -> Option<String> {
    let mut all = (column..).zip(part.chars());
    all.find_map(|(column, c)| {
        let code = u32::from(c);
        let (name, replacement) = match c {
            '\u{ff01}'..='\u{ff5e}' => {
                ("a full-width character", format!("`{}`", char::from_u32(code - 0xfee0)?))
            }
            c => look_alike(c).map(|(name, replacement)| (name, replacement.to_string()))?,
        };
        Some(format!("column {column} is {name} (U+{code:04X}): write {replacement} instead"))
    })
}

/// Describes the first such character that may have broken the syntax of a line. The parser may also report the line
/// before or after it.
pub fn describe_near(text: &str, line: u32) -> Option<String> {
    let lines: Vec<&str> = lines(text).collect();
    let line = line as usize;
    let near = [line, line.saturating_sub(1), line + 1];
    near.into_iter().find_map(|near| {
        let description = describe_in_line(lines.get(near.checked_sub(1)?)?)?;
        Some(if near == line { description } else { format!("line {near}: {description}") })
    })
}

/// Ignores comments.
fn describe_in_line(line: &str) -> Option<String> {
    let indentation = &line[..line.len() - line.trim_start().len()];
    if let Some(tab) = indentation.chars().position(|c| c == '\t') {
        let column = tab + 1;
        return Some(format!("column {column} is a tab (U+0009): indent with spaces instead"));
    }
    describe_first(line.split(" #").next().unwrap_or_default(), 1)
}
