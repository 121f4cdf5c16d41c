//! The syntax of JAAS configurations. An error gives a line number and never quotes the text.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use crate::secret::Secret;

/// One login module with its options. Its control flag has no effect here.
#[derive(Clone, Debug, Default)]
pub struct Module {
    /// The Java class.
    pub class: String,
    /// By name.
    pub options: BTreeMap<String, Secret>,
}

impl Module {
    /// The module as a value of `sasl.jaas.config`.
    #[must_use]
    pub fn to_setting(&self) -> Secret {
        let quoted = |text: &str| {
            let text = text.replace('\\', "\\\\").replace('"', "\\\"");
            format!("\"{}\"", text.replace('\n', "\\n").replace('\r', "\\r"))
        };
        let option = |(name, value): (&String, &Secret)| {
            format!(" {}={}", quoted(name), quoted(value.expose()))
        };
        let options = String::from_iter(self.options.iter().map(option));
        format!("{} required{options};", quoted(&self.class)).into()
    }

    /// An option that is not empty.
    pub(super) fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(Secret::expose).filter(|value| !value.is_empty())
    }

    /// Whether an option is `true`.
    pub(super) fn flag(&self, name: &str) -> bool {
        self.option(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The options that start with `prefix`, without it.
    pub(super) fn prefixed(&self, prefix: &str) -> Vec<(&str, &Secret)> {
        let options = self.options.iter();
        options.filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, value))).collect()
    }
}

/// Reads the value of `sasl.jaas.config`, which is one module.
pub(super) fn parse_setting(text: &str) -> Result<Module, String> {
    let mut parser = Parser::new(text)?;
    let module = parser.module()?;
    match parser.tokens.next() {
        None => Ok(module),
        Some((line, _)) => Err(format!("line {line}: text follows the login module's ';'")),
    }
}

/// Reads a JAAS file: the modules of each section.
pub(super) fn parse_file(text: &str) -> Result<BTreeMap<String, Vec<Module>>, String> {
    let mut parser = Parser::new(text)?;
    let mut sections = BTreeMap::new();
    while parser.tokens.peek().is_some() {
        let name = parser.text("the name of a section")?;
        let line = parser.line;
        parser.expect('{', "after the name of a section")?;
        let mut modules = Vec::new();
        while !parser.accept('}') {
            modules.push(parser.module()?);
        }
        parser.expect(';', "after a section's '}'")?;
        if sections.insert(name.expose().to_owned(), modules).is_some() {
            return Err(format!("line {line}: an earlier section has the same name"));
        }
    }
    Ok(sections)
}

enum Token {
    /// A word, or a string without its quotes.
    Text(Secret),
    Mark(char),
}

struct Parser {
    tokens: Peekable<std::vec::IntoIter<(usize, Token)>>,
    /// Of the last token that was taken.
    line: usize,
}

impl Parser {
    fn new(text: &str) -> Result<Parser, String> {
        Ok(Parser { tokens: tokenize(text)?.into_iter().peekable(), line: 1 })
    }

    fn module(&mut self) -> Result<Module, String> {
        let class = self.text("the class of a login module")?.expose().to_owned();
        let flags = ["required", "requisite", "sufficient", "optional"];
        let flag = self.text("'required' after the class")?;
        if !flags.iter().any(|known| known.eq_ignore_ascii_case(flag.expose())) {
            return Err(format!("line {}: expected 'required' after the class", self.line));
        }
        let mut options = BTreeMap::new();
        while !self.accept(';') {
            let name = self.text("an option or the ';' that ends the module")?;
            self.expect('=', "after the name of an option")?;
            options.insert(name.expose().to_owned(), self.text("the value of an option")?);
        }
        Ok(Module { class, options })
    }

    fn text(&mut self, expected: &str) -> Result<Secret, String> {
        let token = self.tokens.next();
        self.line = token.as_ref().map_or(self.line, |(line, _)| *line);
        match token {
            Some((_, Token::Text(text))) => Ok(text),
            _ => Err(format!("line {}: expected {expected}", self.line)),
        }
    }

    fn accept(&mut self, mark: char) -> bool {
        let is_mark = |(_, token): &(usize, Token)| matches!(token, Token::Mark(c) if *c == mark);
        let Some((line, _)) = self.tokens.next_if(is_mark) else { return false };
        self.line = line;
        true
    }

    fn expect(&mut self, mark: char, place: &str) -> Result<(), String> {
        if self.accept(mark) {
            return Ok(());
        }
        Err(format!("line {}: expected '{mark}' {place}", self.line))
    }
}

fn tokenize(text: &str) -> Result<Vec<(usize, Token)>, String> {
    let (mut rest, mut line, mut tokens) = (text.trim_start_matches('\u{feff}'), 1, Vec::new());
    while let Some(first) = rest.chars().next() {
        let length = if rest.starts_with("//") {
            rest.find(['\n', '\r']).unwrap_or(rest.len())
        } else if let Some(comment) = rest.strip_prefix("/*") {
            comment.find("*/").ok_or_else(|| format!("line {line}: a comment has no end"))? + 4
        } else if first.is_whitespace() {
            first.len_utf8()
        } else if "{}=;".contains(first) {
            tokens.push((line, Token::Mark(first)));
            1
        } else if matches!(first, '"' | '\'') {
            let mut chars = rest[1..].chars();
            let value = string(&mut chars, first);
            let value = value.ok_or_else(|| format!("line {line}: a closing quote is missing"))?;
            tokens.push((line, Token::Text(value)));
            rest.len() - chars.as_str().len()
        } else {
            let ends = |(at, c): &(usize, char)| {
                let is_comment = rest[*at..].starts_with("//") || rest[*at..].starts_with("/*");
                c.is_whitespace() || "{}=;\"'".contains(*c) || is_comment
            };
            let end = rest.char_indices().find(ends).map_or(rest.len(), |(at, _)| at);
            tokens.push((line, Token::Text(rest[..end].into())));
            end
        };
        line += rest[..length].matches('\n').count();
        rest = &rest[length..];
    }
    Ok(tokens)
}

/// Reads up to the closing quote, which must be on the same line. The escapes are Java's.
fn string(chars: &mut Chars<'_>, quote: char) -> Option<Secret> {
    let mut value = String::new();
    loop {
        match chars.next()? {
            '\n' | '\r' => return None,
            '\\' => value.push(escape(chars)?),
            c if c == quote => return Some(value.into()),
            c => value.push(c),
        }
    }
}

fn escape(chars: &mut Chars<'_>) -> Option<char> {
    let first = chars.next()?;
    let Some(mut code) = first.to_digit(8) else {
        let control = "abfnrtv".find(first).map(|at| b"\x07\x08\x0c\n\r\t\x0b"[at]);
        return Some(control.map_or(first, char::from));
    };
    for _ in 0..if first <= '3' { 2 } else { 1 } {
        let Some(digit) = chars.clone().next().and_then(|c| c.to_digit(8)) else { break };
        code = code * 8 + digit;
        chars.next();
    }
    char::from_u32(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_java_reads_them() {
        let cases = [
            (r#""a b;c=d""#, "a b;c=d"),
            (r#"'say "x"'"#, "say \"x\""),
            (r#""q\"\\\t\101\7z\y""#, "q\"\\\tA\x07zy"),
            (r#""http://a/*b*/""#, "http://a/*b*/"),
            ("bare-word_1.x// comment\n", "bare-word_1.x"),
            ("/* a\ncomment */ \"pässword\"", "pässword"),
        ];
        for (written, value) in cases {
            let module = parse_setting(&format!("a.B REQUIRED k = {written} ;")).unwrap();
            assert_eq!((&*module.class, module.option("k")), ("a.B", Some(value)), "{written}");
        }
    }

    #[test]
    fn a_file_has_sections_of_modules() {
        let text = "\u{feff}// users\r\nA {\r\n x.Y required \"user_a b\"=\"1\";\r\n \
                    x.Z optional;\r\n};\r\nsasl_ssl.B { };";
        let sections = parse_file(text).unwrap();
        assert_eq!(sections["A"][0].prefixed("user_"), [("a b", &Secret::from("1"))]);
        assert_eq!(sections["A"][1].class, "x.Z");
        assert!(sections["sasl_ssl.B"].is_empty());
    }

    #[test]
    fn errors_name_the_line_and_no_secret() {
        let cases = [
            ("A {\nm required\np=\"hunter2;\n};", "line 3: a closing quote"),
            ("A {\nm required p=my hunter2;\n};", "line 2: expected '='"),
            ("A {\nm required p=\"hunter2\"\n};", "line 3: expected an option or the ';'"),
            ("A {\nm hunter2;\n};", "line 2: expected 'required'"),
            ("A {\nm required;\n}", "line 3: expected ';'"),
            ("A {\nm required;", "line 2: expected the class"),
            ("A {};\nA {};", "line 2: an earlier section"),
            ("/* hunter2", "line 1: a comment"),
        ];
        for (text, start) in cases {
            let error = parse_file(text).unwrap_err();
            assert!(error.starts_with(start) && !error.contains("hunter2"), "{text}: {error}");
        }
        assert!(parse_setting("a required; b required;").unwrap_err().contains("text follows"));
    }
}
