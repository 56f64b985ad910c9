//! Previews and replays on ordinary clusters, of specs as people type them.
