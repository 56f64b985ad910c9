//! What the released version has stored and offered.
