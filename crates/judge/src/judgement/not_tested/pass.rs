//! A run that has passed, with the results of its checks.

use crate::delivery::DeliveryGuarantee;
use crate::times::analysis::Analysis;
use crate::{Case, CaseKind, Code, Judgement, RunCheck, Spec, spec};
use firedrill_record::history::Record;

/// What the entries are found in.
pub(super) struct Pass<'a> {
    pub run: &'a Record,
    pub analysis: &'a Analysis<'a>,
    /// The scenario's own checks that applied, each with its result.
    pub passed: Vec<(&'a RunCheck, &'a Case)>,
    /// The same for its default checks.
    pub defaults: Vec<(&'a RunCheck, &'a Case)>,
    /// Whether one of its own fails if the system forgets an acknowledged write.
    pub checks_durability: bool,
}

impl<'a> Pass<'a> {
    /// `judgement` is the result of these `checks`.
    pub fn new(
        run: &'a Record,
        analysis: &'a Analysis<'a>,
        checks: &'a [RunCheck],
        judgement: &'a Judgement,
    ) -> Pass<'a> {
        let cases = judgement.cases.iter().filter(|case| case.kind == CaseKind::Check);
        let (defaults, passed): (Vec<_>, Vec<_>) = checks
            .iter()
            .zip(cases)
            .filter(|(_, case)| case.finding.code != Code::NotApplicable)
            .partition(|(check, _)| check.is_default);
        let checks_durability = passed.iter().any(|(check, _)| needs_durability(check));
        Pass { run, analysis, passed, defaults, checks_durability }
    }
}

/// Whether a check fails if the system forgets an acknowledged write.
pub(crate) fn needs_durability(check: &RunCheck) -> bool {
    match &check.spec {
        Spec::Linearizable
        | Spec::Counter
        | Spec::Set
        | Spec::Log
        | Spec::Bank
        | Spec::Sessions(_)
        | Spec::ListAppend
        | Spec::LostWrites(_)
        | Spec::DataLoss(_)
        | Spec::Erasure(_)
        | Spec::Revocation(_) => true,
        Spec::Queue(check) => check.delivery != spec::Delivery::AtMostOnce,
        Spec::Delivery(check) => check.guarantee != DeliveryGuarantee::AtMostOnce,
        _ => false,
    }
}
