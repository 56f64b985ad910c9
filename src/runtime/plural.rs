//! Words that agree with a number.

pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Takes one side of each `<is|are>`. No name of a topic or an object has these signs.
pub fn agreeing(count: u64, text: &str) -> String {
    let choose = |piece: &str| {
        let (before, forms) = piece.strip_suffix('>')?.rsplit_once('<')?;
        let (one, many) = forms.split_once('|')?;
        Some([before, if count == 1 { one } else { many }].concat())
    };
    text.split_inclusive('>').map(|piece| choose(piece).unwrap_or_else(|| piece.into())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular_and_other_brackets_stay() {
        let told = [0, 1, 2].map(|count| agreeing(count, "message<|s> <is|are> in <topic>."));
        assert_eq!(told, ["messages are in <topic>.", "message is in <topic>.", "messages are in <topic>."]);
    }
}
