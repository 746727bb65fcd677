//! Tests that verdicts and figures are true: for known bugs, known outages, and next to independent witnesses.

mod attribution;
mod bugs;
mod figures;
mod witnesses;
