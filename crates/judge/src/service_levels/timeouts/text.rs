//! The sentence about the clients' time-out.

pub(super) fn own_timeouts(timeouts: usize, errors: usize) -> String {
    format!(
        "; {timeouts} of {errors} errors are the clients' own time-out of 1s, which may come \
         before that of a proxy: set the workload's `timeout` to what your users wait"
    )
}
