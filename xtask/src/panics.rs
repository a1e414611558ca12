//! Picks the messages of panics and other failures from the output of tests. A run repeats them at its end, because a long log is often
//! cut in the middle, and a test that fails rarely may not fail again.

/// So that a run with many failures ends with a page, not with a second log.
const MAX_LINES: usize = 60;
const MAX_LINES_OF_PANIC: usize = 12;
const MAX_LINE_CHARS: usize = 300;

/// The lines that say where and why tests have panicked.
#[derive(Debug, Default)]
pub(crate) struct Panics {
    lines: Vec<String>,
    /// How many of the next lines may belong to the last panic.
    open: usize,
}

impl Panics {
    /// Takes the next line of the output.
    pub(crate) fn read(&mut self, line: &str) {
        let line = line.trim();
        let is_panic = line.starts_with("thread '") && line.contains(" panicked at ");
        // So `life` and pytest name a failure, and `half-broken` a row.
        if is_panic || line.starts_with("FAILED ") || line.contains("| FAILED;") {
            self.open = MAX_LINES_OF_PANIC;
        } else if ["note: run with", "stack backtrace:", "---- ", "failures:"]
            .iter()
            .any(|next| line.starts_with(next))
        {
            self.open = 0;
        }
        if self.open > 0 && !line.is_empty() && self.lines.len() < MAX_LINES {
            self.lines.push(line.chars().take(MAX_LINE_CHARS).collect());
            self.open -= 1;
        }
    }

    /// The lines, each indented on a line of its own.
    pub(crate) fn quoted(&self) -> String {
        let indented = self.lines.iter().flat_map(|line| ["\n    ", line]);
        indented.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quoted(output: &str) -> String {
        let mut panics = Panics::default();
        output.lines().for_each(|line| panics.read(line));
        panics.quoted()
    }

    /// The place and the message of each panic are kept, and nothing around them.
    #[test]
    fn messages_are_picked() {
        let output = "test a ... FAILED\n\nfailures:\n\n---- a stdout ----\nseed 7\n\n\
            thread 'a' (41) panicked at a.rs:1:2:\n\nfirst\nsecond\n\
            note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace\n\n\
            ---- b stdout ----\nthread 'b' panicked at b.rs:3:4:\nthird\n\nfailures:\n    a\n    b\n";
        let expected = "\n    thread 'a' (41) panicked at a.rs:1:2:\n    first\n    second\
            \n    thread 'b' panicked at b.rs:3:4:\n    third";
        assert_eq!(quoted(output), expected);
    }

    #[test]
    fn failed_lives_are_picked() {
        let output =
            "seed-3: ok\nseed-6: FAILED; 24 steps\n\nFAILED seed-6; transcript\nwork ends\n";
        let expected = "\n    FAILED seed-6; transcript\n    work ends";
        assert_eq!(quoted(output), expected);
    }

    /// Long messages and many panics are cut.
    #[test]
    fn the_quotation_is_bounded() {
        let message = format!("{}\n", "x".repeat(1000)).repeat(100);
        let panic = format!("thread 'a' panicked at a.rs:1:2:\n{message}");
        assert_eq!(quoted(&panic).matches('\n').count(), MAX_LINES_OF_PANIC);
        let many = quoted(&panic.repeat(100));
        assert_eq!(many.matches('\n').count(), MAX_LINES);
        assert!(many.lines().all(|line| line.trim().len() <= MAX_LINE_CHARS));
    }
}
