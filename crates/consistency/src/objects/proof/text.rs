//! The sentences about proofs.

pub const NO_ORDER: &str = "no order was found that proves it";

pub const WRONG_ORDER: &str =
    "the order that was found for it does not hold: please report this defect of firedrill";

pub const ALL_TRIED: &str = "every order of them was tried";

pub const TOO_MANY: &str = "too many to try every order of them";

pub const VALID_ORDER: &str =
    "an order explains what seems impossible: please report this defect of firedrill";
