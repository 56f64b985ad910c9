//! Recognizes a group ID that a user may have meant.

/// Drops case and punctuation.
pub fn normalized(name: &str) -> impl Iterator<Item = char> {
    name.chars()
        .filter(|character| character.is_alphanumeric())
        .flat_map(char::to_lowercase)
}

/// Returns whether the names differ by one or two characters, or one is a prefix or suffix of the
/// other.
pub fn is_likely_typo(first: &str, second: &str) -> bool {
    let mut both = [first, second].map(|name| normalized(name).collect::<String>());
    both.sort_by_key(String::len);
    let [short, long] = &both;
    let is_part = short.len() >= 3 && (long.starts_with(short) || long.ends_with(short));
    is_part || strsim::osa_distance(short, long) <= (long.len() / 4).clamp(1, 2)
}
