//! Singular and plural forms for messages.

/// Formats a count with a noun that has a regular plural: `1 message`, `2 messages`.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Replaces each `<singular|plural>` with the form that fits `count`. Topic and object names cannot contain these characters.
pub fn pluralize(count: u64, text: &str) -> String {
    let choose = |piece: &str| {
        let (before, forms) = piece.strip_suffix('>')?.rsplit_once('<')?;
        let (singular, plural) = forms.split_once('|')?;
        Some([before, if count == 1 { singular } else { plural }].concat())
    };
    text.split_inclusive('>').map(|piece| choose(piece).unwrap_or_else(|| piece.into())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn picks_form_and_keeps_other_brackets() {
        let texts = [0, 1, 2].map(|count| pluralize(count, "message<|s> <is|are> in <topic>."));
        assert_eq!(texts, ["messages are in <topic>.", "message is in <topic>.", "messages are in <topic>."]);
    }
}
