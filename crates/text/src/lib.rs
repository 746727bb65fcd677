//! How firedrill reads and writes values: quantities, words of a shell, shortened lists, and the help for parameters.

pub mod catalogue;
pub mod quantity;
pub mod shell;
pub mod shorten;
