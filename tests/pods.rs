//! What only real pods can show.
