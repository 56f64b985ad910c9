//! kubectl redrive, as users run it.
