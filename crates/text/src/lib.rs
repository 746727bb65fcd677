//! How firedrill reads and writes values: quantities, placeholders, words of a shell, shortened lists, and the help
//! for parameters.

pub mod braces;
pub mod catalogue;
pub mod quantity;
pub mod shell;
pub mod shorten;
