//! DLQQuery.
