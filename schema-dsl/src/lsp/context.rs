//! What stands before a cursor. It is found from tokens, because the parser drops the line that is being typed.

use crate::lex::{Kind, Token, lex};
use crate::parse::ITEM_KEYWORDS;
use crate::source::{FileId, Span};

/// The texts of the tokens of a declaration, a member or a setting.
pub(super) type Phrase = Vec<String>;

#[derive(Debug)]
pub(super) struct Context {
    /// What stands before each open brace, the outermost first.
    pub(super) blocks: Vec<Phrase>,
    /// What stands before the word in its own phrase.
    pub(super) phrase: Phrase,
    /// The word that the cursor touches, without quotes.
    pub(super) word: Option<String>,
    pub(super) is_quoted: bool,
    /// That word, or else the cursor.
    pub(super) span: Span,
}

impl Context {
    /// None in a comment, and in the CQL of a statement.
    pub(super) fn at(file: FileId, text: &str, offset: usize) -> Option<Self> {
        let at = u32::try_from(offset).ok()?;
        let mut context = Self {
            blocks: Vec::new(),
            phrase: Vec::new(),
            word: None,
            is_quoted: false,
            span: Span {
                file,
                start: at,
                end: at,
            },
        };
        let (tokens, _) = lex(file, text);
        let mut end = 0;
        // Of `<` and `(`, in which a comma separates no members.
        let mut depth = 0_usize;
        let has_line_end = |from: u32, to: u32| {
            text.get(from as usize..to as usize)
                .is_some_and(|gap| gap.contains('\n'))
        };
        for token in tokens.iter().take_while(|token| token.span.start <= at) {
            let word = match &token.kind {
                Kind::Doc(_) | Kind::Comment(_)
                    if token.span.start < at && !has_line_end(token.span.start, at) =>
                {
                    return None;
                }
                Kind::Doc(_) | Kind::Comment(_) | Kind::End => continue,
                Kind::Cql(_) if at < token.span.end => return None,
                Kind::Cql(_) => "$$".to_owned(),
                Kind::Punct(_) if token.span.start == at => break,
                Kind::Punct(sign) => sign.to_string(),
                Kind::Word(word) | Kind::Number(word) | Kind::Uuid(word) | Kind::Quoted(word) => {
                    word.clone()
                }
            };
            let is_punct = matches!(token.kind, Kind::Punct(_));
            if token.span.end >= at && !is_punct {
                (context.word, context.span) = (Some(word), token.span);
                context.is_quoted = matches!(token.kind, Kind::Quoted(_));
                break;
            }
            if token.first_on_line
                && context.ends_with_line(depth)
                && token.kind != Kind::Punct('{')
            {
                (context.phrase, depth) = (Vec::new(), 0);
            }
            // The block before it lacks its brace.
            if starts_item(text, token) {
                (context.blocks, context.phrase, depth) = (Vec::new(), Vec::new(), 0);
            }
            end = token.span.end;
            match word.as_str() {
                "{" if is_punct => {
                    context.blocks.push(std::mem::take(&mut context.phrase));
                    depth = 0;
                }
                "}" if is_punct => {
                    context.phrase = context.blocks.pop().unwrap_or_default();
                    context.phrase.push(word);
                }
                "," if is_punct && depth == 0 => context.phrase.clear(),
                sign => {
                    match sign {
                        "<" | "(" if is_punct => depth += 1,
                        ">" | ")" if is_punct => depth = depth.saturating_sub(1),
                        _ => {}
                    }
                    context.phrase.push(word);
                }
            }
        }
        if has_line_end(end, context.span.start) && context.ends_with_line(depth) {
            context.phrase.clear();
        }
        Some(context)
    }

    /// Whether a line end after the phrase ends it.
    fn ends_with_line(&self, depth: usize) -> bool {
        depth == 0
            || self
                .phrase
                .last()
                .is_none_or(|last| !["<", "(", ","].contains(&last.as_str()))
    }
}

/// Whether the token is the keyword of a declaration and not indented. `retired` also starts members.
fn starts_item(text: &str, token: &Token) -> bool {
    matches!(&token.kind, Kind::Word(word) if word != "retired" && ITEM_KEYWORDS.contains(&word.as_str()))
        && text
            .get(..token.span.start as usize)
            .is_some_and(|before| before.ends_with('\n'))
}
