//! What the checks of a [phase](Timeline) share.

use crate::spec::When;
use crate::times::load::Load;
use crate::times::timeline::Timeline;
use crate::times::window::Window;
use crate::{Code, Measurement};
use firedrill_record::history::FaultSpan;

/// Judges a phase. Errors that continue after a heal lengthen the faulted phase, and the successes between them must
/// not make up for the fault. So a pass must also hold until half of the operations succeed again.
pub fn judge(
    phases: &Timeline,
    when: When,
    check: impl Fn(&Timeline) -> Measurement,
) -> Measurement {
    let measured = check(phases);
    if when != When::Faulted || !measured.evaluation.is_met() {
        return measured;
    }
    let narrow = phases.narrow().map(check);
    narrow.filter(|narrow| !narrow.evaluation.is_met()).unwrap_or(measured)
}

/// Returns a fault that a check of this phase judges, and that no operation has met.
pub fn unmet_fault<'a>(load: &Load<'a>, when: When) -> Option<&'a FaultSpan> {
    if !matches!(when, When::All | When::Faulted) {
        return None;
    }
    Window::first_without_witness(load)
}

/// Returns the name of a phase.
pub fn phase_name(when: When) -> &'static str {
    match when {
        When::Steady => "steady",
        When::Faulted => "faulted",
        When::Recovered => "recovered",
        When::All => "all",
    }
}

/// Returns the phrase ` in the steady phase`, or nothing for the whole load.
pub fn within(when: When) -> String {
    match when {
        When::All => String::new(),
        when => format!(" in the {} phase", phase_name(when)),
    }
}

/// Follows a figure within its limit, for [`Timeline::doubt`].
pub fn explain(code: Code) -> &'static str {
    match code {
        Code::TooShort => "; but service was not back after each fault: leave it more time",
        _ => "",
    }
}
