//! Messages that settle or come back late.
