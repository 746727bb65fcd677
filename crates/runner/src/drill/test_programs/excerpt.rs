//! Selects the lines of a failure that a reader needs: the place in the test itself, and the assertion.

const LINES_MAX: usize = 12;
/// Parts of the frames of JavaScript's libraries, and of firedrill's hooks.
const FOREIGN_FRAMES: [&str; 3] = ["node_modules", "node:", "/tests/firedrill/"];

/// `test`: the name of the case, which for Java starts with its class.
pub(super) fn select<'a>(lines: &[&'a str], test: &str) -> Vec<&'a str> {
    let (messages, own_frame) = if lines.iter().any(|line| is_error_of_pytest(line)) {
        of_pytest(lines)
    } else {
        of_stack_trace(lines, test)
    };
    // A terminal shows only the first lines.
    own_frame.into_iter().chain(messages).take(LINES_MAX).collect()
}

fn is_error_of_pytest(line: &str) -> bool {
    line.starts_with("E  ")
}

/// The errors, and the test's frame. Of chained exceptions, the last traceback starts in the test.
fn of_pytest<'a>(lines: &[&'a str]) -> (Vec<&'a str>, Vec<&'a str>) {
    let is_link = |line: &&str| {
        line.starts_with("During handling of the above") || line.starts_with("The above exception")
    };
    let traceback = lines.rsplit(is_link).next().unwrap_or_default();
    let errors = traceback.iter().copied().filter(|line| is_error_of_pytest(line)).collect();
    let Some(place) = traceback.iter().position(|line| is_place(line)) else {
        return (errors, vec![]);
    };
    // The long form marks the source line before its place. The short form has it below.
    let marked = traceback[..place].iter().find(|line| line.starts_with('>'));
    let source = marked.or(traceback.get(place + 1).filter(|line| line.starts_with(' ')));
    (errors, [traceback[place]].into_iter().chain(source.copied()).collect())
}

/// Whether a line starts like `tests/test_orders.py:7:`.
fn is_place(line: &str) -> bool {
    let Some((file, rest)) = line.split_once(".py:") else { return false };
    !file.starts_with([' ', '>'])
        && !is_error_of_pytest(file)
        && rest.starts_with(|c: char| c.is_ascii_digit())
}

/// All but the frames, and the test's frame. If that is not found, all lines.
fn of_stack_trace<'a>(lines: &[&'a str], test: &str) -> (Vec<&'a str>, Vec<&'a str>) {
    let (frames, messages): (Vec<&str>, Vec<&str>) = lines
        .iter()
        .partition(|line| ["at ", "❯ "].iter().any(|start| line.trim().starts_with(start)));
    let is_java = frames.iter().any(|frame| frame.contains(".java:"));
    let class = test.rsplit_once('.').map_or(test, |(class, _)| class);
    let own = if is_java {
        frames.iter().find(|frame| frame.contains(class))
    } else {
        // A frame without a colon, such as `Promise.all`, has no file.
        let mut in_files = frames.iter().filter(|frame| frame.contains(':'));
        in_files.find(|frame| !FOREIGN_FRAMES.iter().any(|part| frame.contains(part)))
    };
    match own {
        Some(own) => (messages, vec![own]),
        None => (lines.to_vec(), vec![]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(text: &str, test: &str) -> String {
        select(&text.lines().collect::<Vec<_>>(), test).join("\n")
    }

    #[test]
    fn pytest_keeps_the_error_and_the_line_of_the_test() {
        let library = ">   sock.connect()\nsite-packages/pool.py:85: in connect\n".repeat(20);
        let cause = format!("{library}E   OSError\nThe above exception was the direct cause:\n");
        let long =
            format!("{cause}def test_pay():\n>   pay()\ntest_a.py:7: \n{library}E   Lost: 503");
        assert_eq!(selected(&long, "test_pay"), "test_a.py:7: \n>   pay()\nE   Lost: 503");
        let short = format!("test_a.py:7: in test_pay\n    pay()\n{library}E   Lost: 503");
        assert_eq!(
            selected(&short, "test_pay"),
            "test_a.py:7: in test_pay\n    pay()\nE   Lost: 503"
        );
    }

    #[test]
    fn stack_trace_keeps_the_message_and_the_frame_of_the_test() {
        let library = " at org.pg.Stream.read(Stream.java:9)\n".repeat(20);
        let own = " at shop.OrdersTest.pay(OrdersTest.java:7)";
        let java = format!("IOException\n{library}{own}\n{library}");
        assert_eq!(selected(&java, "shop.OrdersTest.pay"), format!("{own}\nIOException"));
        let node = "Expected: 200\n at async Promise.all\n at /node_modules/pg.js:4:1\n at /a/pay.test.js:7:2";
        assert_eq!(selected(node, "pays"), " at /a/pay.test.js:7:2\nExpected: 200");
    }
}
