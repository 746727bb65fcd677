//! Reads the output of a running Jepsen test, which has one line for each event. It is either plain, as in
//! `history.txt`, or written by a logger among other lines, as on the terminal and in `jepsen.log`.

use std::fmt::Write;
use std::io::{self, Cursor, Read};

use firedrill_record::history::encoding::Text;

/// The logger that prints events.
const LOGGER: &str = "jepsen.util";

/// Converts a log to EDN and keeps each event in its line. Any other text is returned unchanged.
pub(super) fn to_edn(mut text: Text) -> io::Result<Text> {
    if !is_log(text.fill_buf()?) {
        return Ok(text);
    }
    let mut log = vec![];
    text.read_to_end(&mut log)?;
    let (log, mut history) = (String::from_utf8_lossy(&log), String::with_capacity(log.len() * 2));
    for line in log.lines() {
        if let Some([process, kind, f, value]) = event(line) {
            let value = if value.is_empty() { "nil" } else { value };
            let event =
                write!(history, "{{:process {process} :type {kind} :f {f} :value {value}}}");
            event.map_err(io::Error::other)?;
        }
        history.push('\n');
    }
    Ok(Box::new(Cursor::new(history)))
}

/// Whether the text starts like a log. A history in EDN may also contain the logger's name, but starts with a bracket
/// or a comment.
fn is_log(start: &[u8]) -> bool {
    let start = start.trim_ascii_start();
    if matches!(start, [] | [b'{' | b'[' | b'(' | b'#' | b';', ..]) {
        return false;
    }
    let first = start.split(|byte| *byte == b'\n').next().unwrap_or_default();
    std::str::from_utf8(first).is_ok_and(|first| event(first).is_some())
        || memchr::memmem::find(start, LOGGER.as_bytes()).is_some()
}

/// Returns the process, type, function and value of an event. Returns `None` for other lines.
fn event(line: &str) -> Option<[&str; 4]> {
    let message = line.split_once(LOGGER).map_or(line, |(_, message)| {
        let message =
            message.strip_prefix(" -").or_else(|| message.strip_prefix(": ")).unwrap_or(message);
        message.trim_start()
    });
    let (process, rest) = word(message);
    let (kind, rest) = word(rest);
    let (f, rest) = word(rest);
    // The error follows the value after a tab.
    let value = rest.split('\t').next().unwrap_or_default();
    let is_event = matches!(kind, ":invoke" | ":ok" | ":fail" | ":info");
    // Events of the nemesis are ignored, and their values need not be valid EDN.
    (is_event && process != ":nemesis").then_some([process, kind, f, value.trim()])
}

fn word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_once(char::is_whitespace).unwrap_or((text, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> String {
        let mut edn = String::new();
        let text = Box::new(Cursor::new(text.to_string()));
        super::to_edn(text).unwrap().read_to_string(&mut edn).unwrap();
        edn
    }

    #[test]
    fn events_are_extracted_and_keep_their_lines() {
        let history = "\n{:process 3 :type :invoke :f :cas :value [1 2]}\n\
                       \n\
                       {:process 3 :type :info :f :cas :value [1 2]}\n\n";
        let terminal = "INFO  jepsen.core - begins\nINFO  jepsen.util - 3\t:invoke\t:cas\t[1 2]\n\
                      INFO  jepsen.util - :nemesis\t:info\t:start\t\"cut\"\n\
                      INFO  jepsen.util - 3\t:info\t:cas\t[1 2]\t:timed-out\n\
                      WARN  jepsen.util - once upon";
        let log_file = "2021-09-27 09:39:12,345{GMT}\tINFO\t[main] jepsen.core: begins\n\
                     ...\tINFO\t[jepsen worker 3] jepsen.util: 3\t:invoke\t:cas\t[1 2]\n\
                     ...\tINFO\t[jepsen nemesis] jepsen.util: :nemesis\t:info\t:start\t\"cut\"\n\
                     ...\tINFO\t[jepsen worker 3] jepsen.util: 3\t:info\t:cas\t[1 2]\t:timed-out\n\
                     and so on";
        assert_eq!((read(terminal), read(log_file)), (history.into(), history.into()));
        let plain = "3\t:invoke\t:read\n3 :ok :read nil";
        let nil =
            ["invoke", "ok"].map(|t| format!("{{:process 3 :type :{t} :f :read :value nil}}"));
        assert_eq!(read(plain), nil.join("\n") + "\n");
    }

    #[test]
    fn other_text_is_unchanged() {
        for text in ["", "w(1,2,3,4)\n", "{:said \"jepsen.util - 3 :invoke :read\"}", "once upon"] {
            assert_eq!(read(text), text);
        }
    }
}
