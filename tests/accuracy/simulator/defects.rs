//! The defects of all simulated systems, and the checks that must find them.

use firedrill::check::{RunCheck, Spec};

use super::store;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    Store(store::Defect),
}

/// Returns the defects that a check exists to find. A new check needs an entry: without one, it does not compile,
/// or panics if its enum is `non_exhaustive`.
pub fn found_by(check: &RunCheck) -> Vec<Defect> {
    const NOT_SIMULATED_YET: Vec<Defect> = vec![];
    let of_store = |defects: &[store::Defect]| defects.iter().copied().map(Defect::Store).collect();
    match check {
        RunCheck::Record(check) => match &check.spec {
            Spec::Probe(_) | Spec::Alert(_) => NOT_SIMULATED_YET,
            spec => of_store(store::found_by(spec)),
        },
        RunCheck::Protection(check, _) => of_store(store::found_by_protection(check)),
        RunCheck::Messages(..) | RunCheck::Scaling(..) | RunCheck::Regression(..) => {
            NOT_SIMULATED_YET
        }
        _ => panic!("{check:?} needs a defect"),
    }
}
