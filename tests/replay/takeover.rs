//! The operator is killed in the middle of a replay and another one takes over.
//!
//! An independent consumer checks the target. At both isolation levels it must find each message
//! that is listed as sent, and may find those listed as uncertain. It must find none twice.

mod changes;
mod interrupted;
mod resumed;
