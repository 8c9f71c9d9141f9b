//! Parses the subset of `java.util.regex` that a finite automaton can match.
//!
//! Rust's own syntax reads many of the same texts differently, such as `\d`, `.`, `\<` and `[[:alpha:]]`.

use regex_syntax::hir::{
    Capture, Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind, Look, Repetition,
};

const DEPTH_MAX: u8 = 20;

type Parsed<T> = Result<T, &'static str>;

/// Parses a pattern that is to match a whole text. With `checks_only`, the tree lacks the ranges of named classes.
///
/// # Errors
/// The text names the position, and what is wrong there.
pub fn parse_pattern(text: &str, checks_only: bool) -> Result<Hir, String> {
    parse(text, checks_only, None).map(|(tree, _)| tree)
}

/// Also keeps the groups and the order of alternatives, and counts the groups. [`Look::EndLF`] stands for Java's `$`.
pub(crate) fn parse_for_search(text: &str, checks_only: bool) -> Result<(Hir, u32), String> {
    parse(text, checks_only, Some(0))
}

fn parse(text: &str, checks_only: bool, groups: Option<u32>) -> Result<(Hir, u32), String> {
    let mut parser = Parser {
        rest: text,
        ignores_case: false,
        dot_matches_all: false,
        depth: 0,
        checks_only,
        groups,
    };
    let why = match parser.alternatives() {
        Ok(hir) if !parser.eat(")") => return Ok((hir, parser.groups.unwrap_or(0))),
        Ok(_) => "this ) closes no group",
        Err(why) => why,
    };
    let position = text.chars().count() - parser.rest.chars().count();
    Err(format!("at character {position}, {why}"))
}

#[derive(Clone, Copy)]
struct Parser<'t> {
    rest: &'t str,
    ignores_case: bool,
    dot_matches_all: bool,
    depth: u8,
    checks_only: bool,
    /// The groups so far, if the pattern is for a search.
    groups: Option<u32>,
}

/// What can stand both inside and outside of brackets.
enum Item {
    Character(char),
    Class(ClassUnicode),
}

impl<'t> Parser<'t> {
    fn eat(&mut self, prefix: &str) -> bool {
        self.rest
            .strip_prefix(prefix)
            .inspect(|rest| self.rest = rest)
            .is_some()
    }

    fn character(&mut self) -> Parsed<char> {
        let mut characters = self.rest.chars();
        let first = characters.next().ok_or("the pattern ends too early")?;
        self.rest = characters.as_str();
        Ok(first)
    }

    fn until(&mut self, end: &str) -> Parsed<&'t str> {
        let (inside, rest) = self
            .rest
            .split_once(end)
            .ok_or("a bracket or quotation is not closed")?;
        self.rest = rest;
        Ok(inside)
    }

    fn take(&mut self, bytes: usize) -> Parsed<&'t str> {
        let (taken, rest) = self
            .rest
            .split_at_checked(bytes)
            .ok_or("an escape is incomplete")?;
        self.rest = rest;
        Ok(taken)
    }

    fn alternatives(&mut self) -> Parsed<Hir> {
        let mut all = vec![self.sequence()?];
        while self.eat("|") {
            all.push(self.sequence()?);
        }
        // A common prefix would be factored out, which can change the match that is preferred.
        if self.groups.is_some() && all.len() > 1 {
            all = all.into_iter().map(|it| capture(0, it)).collect();
        }
        Ok(Hir::alternation(all))
    }

    fn sequence(&mut self) -> Parsed<Hir> {
        let mut all: Vec<Hir> = Vec::new();
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            // Java's `$` also matches before a final line break, which matters only if something follows.
            if all
                .last()
                .is_some_and(|last| last.properties().look_set().contains(Look::End))
            {
                return Err("$ is supported only at the end");
            }
            let atom = if self.eat(r"\Q") {
                let mut quoted = self
                    .until(r"\E")?
                    .chars()
                    .map(|one| class(self.range(one, one)));
                let last = quoted.next_back();
                all.extend(quoted);
                last
            } else if self.eat("(") {
                self.group()?
            } else {
                Some(self.atom()?)
            };
            all.extend(atom.map(|atom| self.repeated(atom)).transpose()?);
        }
        Ok(Hir::concat(all))
    }

    fn atom(&mut self) -> Parsed<Hir> {
        Ok(if self.eat("^") || self.eat(r"\A") {
            Hir::look(Look::Start)
        } else if self.groups.is_some() && (self.eat("$") || self.eat(r"\Z")) {
            Hir::look(Look::EndLF)
        } else if self.groups.is_some() && self.eat(r"\b") {
            Hir::look(Look::WordAscii)
        } else if self.groups.is_some() && self.eat(r"\B") {
            Hir::look(Look::WordAsciiNegate)
        } else if self.eat("$") || self.eat(r"\z") || self.eat(r"\Z") {
            Hir::look(Look::End)
        } else if self.eat(".") {
            let name = if self.dot_matches_all {
                "(?s)."
            } else {
                r"[^\n\r\x85\u2028\u2029]"
            };
            class(named(name, self.checks_only)?)
        } else if self.eat("[") {
            class(self.brackets()?)
        } else if self.rest.starts_with(['*', '+', '?', '{']) {
            return Err("a repetition has nothing to repeat");
        } else {
            class(match self.item()? {
                Item::Character(one) => self.range(one, one),
                Item::Class(set) => set,
            })
        })
    }

    fn repeated(&mut self, atom: Hir) -> Parsed<Hir> {
        let (min, max) = if self.eat("*") {
            (0, None)
        } else if self.eat("+") {
            (1, None)
        } else if self.eat("?") {
            (0, Some(1))
        } else if self.eat("{") {
            let counts = self.until("}")?;
            let (min, max) = counts.split_once(',').unwrap_or((counts, counts));
            (
                number(min, 10)?,
                (!max.is_empty()).then(|| number(max, 10)).transpose()?,
            )
        } else {
            return Ok(atom);
        };
        if self.eat("+") {
            return Err("possessive repetitions are not supported");
        }
        if max.is_some_and(|max| max < min) {
            return Err("the counts of a repetition are reversed");
        }
        if max != Some(1) && !atom.properties().look_set().is_empty() {
            return Err("^ and $ are not supported in a repetition");
        }
        Ok(Hir::repetition(Repetition {
            min,
            max,
            greedy: !self.eat("?"),
            sub: Box::new(atom),
        }))
    }

    /// Returns `None` for flags alone, which hold to the end of the enclosing group.
    fn group(&mut self) -> Parsed<Option<Hir>> {
        let outer = *self;
        if ["?=", "?!", "?<=", "?<!", "?>"]
            .iter()
            .any(|start| self.eat(start))
        {
            return Err("lookaround and atomic groups are not supported");
        }
        let is_capturing = self.rest.starts_with("?<") || !self.rest.starts_with('?');
        self.groups = self.groups.map(|count| count + u32::from(is_capturing));
        let index = self.groups.filter(|_| is_capturing);
        if self.eat("?<") {
            let name = self.until(">")?.as_bytes();
            if !(name.first().is_some_and(u8::is_ascii_alphabetic)
                && name.iter().all(u8::is_ascii_alphanumeric))
            {
                return Err("the name of a group must be a letter followed by letters and digits");
            }
        } else if self.eat("?") {
            let mut is_on = true;
            loop {
                match self.character()? {
                    'i' => self.ignores_case = is_on,
                    's' => self.dot_matches_all = is_on,
                    '-' if is_on => is_on = false,
                    ':' => break,
                    ')' => return Ok(None),
                    _ => return Err("only the flags i and s are supported"),
                }
            }
        }
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err("groups are nested too deeply");
        }
        let inside = self.alternatives()?;
        *self = Self {
            rest: self.rest.strip_prefix(')').ok_or("a group is not closed")?,
            groups: self.groups,
            ..outer
        };
        Ok(Some(match index {
            Some(index) => capture(index, inside),
            None => inside,
        }))
    }

    fn brackets(&mut self) -> Parsed<ClassUnicode> {
        let (is_negated, mut all) = (self.eat("^"), ClassUnicode::empty());
        loop {
            all.union(&match self.item_in_brackets()? {
                Item::Class(set) => set,
                Item::Character(first) if !self.rest.starts_with("-]") && self.eat("-") => {
                    match self.item_in_brackets()? {
                        Item::Character(last) if first <= last => self.range(first, last),
                        Item::Character(_) | Item::Class(_) => {
                            return Err("a range of characters is invalid");
                        }
                    }
                }
                Item::Character(one) => self.range(one, one),
            });
            if self.eat("]") {
                return Ok(negated_if(is_negated, all));
            }
        }
    }

    fn item_in_brackets(&mut self) -> Parsed<Item> {
        if self.eat("[") || self.eat("&&") {
            return Err("nested classes and their intersections are not supported");
        }
        self.item()
    }

    fn item(&mut self) -> Parsed<Item> {
        if !self.eat(r"\") {
            return self.character().map(Item::Character);
        }
        let (letter, checks_only) = (self.character()?, self.checks_only);
        let set = |name| {
            Ok(Item::Class(negated_if(
                letter.is_ascii_uppercase(),
                named(name, checks_only)?,
            )))
        };
        let code = |digits| {
            char::from_u32(number(digits, 16)?)
                .ok_or(r"this code is no character; write a surrogate pair as \x{...}")
        };
        Ok(Item::Character(match letter {
            'd' | 'D' => return set("[[:digit:]]"),
            's' | 'S' => return set("[[:space:]]"),
            'w' | 'W' => return set("[[:word:]]"),
            'p' | 'P' => return Ok(Item::Class(negated_if(letter == 'P', self.property()?))),
            'a' => '\x07',
            'e' => '\x1b',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'x' if self.eat("{") => code(self.until("}")?)?,
            'x' => code(self.take(2)?)?,
            'u' => code(self.take(4)?)?,
            '1'..='9' | 'k' => return Err("back-references are not supported"),
            _ if letter.is_ascii_alphanumeric() => return Err("this escape is not supported"),
            _ => letter,
        }))
    }

    fn property(&mut self) -> Parsed<ClassUnicode> {
        const POSIX: &str =
            "Alnum Alpha ASCII Blank Cntrl Digit Graph Lower Print Punct Space Upper XDigit";
        const CATEGORIES: &str = "L Lu Ll Lt Lm Lo M Mn Mc Me N Nd Nl No P Pc Pd Ps Pe Pi Pf Po S Sm Sc Sk So Z Zs Cc Cf";
        let name = if self.eat("{") {
            self.until("}")?
        } else {
            self.take(1)?
        };
        let is_in = |names: &str| names.split(' ').any(|one| one == name);
        if self.ignores_case && is_in("Lower Upper Lu Ll Lt") {
            Err("a class of one case is not supported with the flag i")
        } else if is_in(POSIX) {
            named(
                &format!("[[:{}:]]", name.to_ascii_lowercase()),
                self.checks_only,
            )
        } else if is_in(CATEGORIES) {
            named(&format!(r"\p{{gc={name}}}"), self.checks_only)
        } else {
            Err(r"only POSIX classes and general categories are supported in \p")
        }
    }

    /// Java ignores the case of ASCII letters only.
    fn range(&self, first: char, last: char) -> ClassUnicode {
        let letters = (first.max('A')..=last.min('z')).filter(|_| self.ignores_case);
        let cases = letters.flat_map(|one| [one.to_ascii_lowercase(), one.to_ascii_uppercase()]);
        ClassUnicode::new(
            cases
                .map(|one| ClassUnicodeRange::new(one, one))
                .chain([ClassUnicodeRange::new(first, last)]),
        )
    }
}

fn number(digits: &str, radix: u32) -> Parsed<u32> {
    let number = u32::from_str_radix(digits, radix).ok();
    number
        .filter(|_| !digits.starts_with('+'))
        .ok_or("a number is malformed")
}

fn capture(index: u32, inside: Hir) -> Hir {
    Hir::capture(Capture {
        index,
        name: None,
        sub: Box::new(inside),
    })
}

fn class(set: ClassUnicode) -> Hir {
    Hir::class(Class::Unicode(set))
}

fn negated_if(is_negated: bool, mut set: ClassUnicode) -> ClassUnicode {
    if is_negated {
        set.negate();
    }
    set
}

/// A class in Rust's syntax. It can have hundreds of ranges, on which the validity of a pattern does not depend.
fn named(name: &str, checks_only: bool) -> Parsed<ClassUnicode> {
    if checks_only {
        return Ok(ClassUnicode::new([ClassUnicodeRange::new('a', 'b')]));
    }
    if let Ok(HirKind::Class(Class::Unicode(set))) = regex_syntax::parse(name).map(Hir::into_kind) {
        Ok(set)
    } else {
        Err("this class is not supported")
    }
}
