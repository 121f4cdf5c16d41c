//! Reads a password from a file, the environment or the terminal. It is never an argument, which
//! every user of the host could read.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::path::Path;

use corelog_config::security::client_properties;
use corelog_config::stray_line;
use corelog_security::properties::Properties;
use corelog_security::secret::Secret;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

/// The size limit for a file of settings or a password.
const FILE_MAX: u64 = 4 << 20;
const STANDARD_INPUT: &str = "standard input";

/// The places that may have one password, in the order in which they are tried.
#[derive(Clone, Copy, Debug)]
pub struct PasswordSource<'a> {
    /// The flag that names the file, for messages.
    pub flag: &'static str,
    /// Has the password as its only line that is not blank.
    pub file: Option<&'a Path>,
    /// An environment variable.
    pub variable: &'static str,
    /// The prompts on a terminal. All answers must be the same.
    pub prompts: &'a [&'a str],
}

impl PasswordSource<'_> {
    /// Reads the password. White space at its ends is kept, with a warning.
    ///
    /// # Errors
    /// There is none, or it is empty or has several lines.
    pub fn read(&self) -> Result<Secret, String> {
        let (flag, variable) = (self.flag, self.variable);
        let text = match (self.file, std::env::var_os(variable)) {
            (Some(path), _) => read_text(path).map_err(|why| format!("{flag}: {why}"))?,
            (None, Some(value)) => {
                value.into_string().map_err(|_| format!("{variable} is not UTF-8"))?.into()
            }
            (None, None) if io::stderr().is_terminal() => {
                prompt(self.prompts).map_err(|error| format!("no password was read: {error}"))?
            }
            (None, None) => return Err(format!("no password: use {flag}, or set {variable}")),
        };
        self.only_line(&text, |warning| _ = writeln!(io::stderr(), "corelog: {warning}"))
    }

    /// Reads the password from a command's standard input.
    ///
    /// # Errors
    /// As [`PasswordSource::read`].
    pub fn read_from(&self, input: impl Read, warn: impl FnOnce(&str)) -> Result<Secret, String> {
        self.only_line(&read_named(Ok(input), STANDARD_INPUT)?, warn)
    }

    fn only_line(&self, text: &Secret, warn: impl FnOnce(&str)) -> Result<Secret, String> {
        let mut lines = text.expose().split(['\r', '\n']).filter(|line| !line.trim().is_empty());
        let password = lines.next().ok_or("the password is empty")?;
        if lines.next().is_some() {
            return Err("the password has several lines; give the password alone".to_owned());
        }
        if password.trim() != password {
            let place = if password.trim_end() == password { "begins with" } else { "ends in" };
            let source = self.file.map(|_| format!("{}: ", self.flag)).unwrap_or_default();
            warn(&format!(
                "warning: {source}the password {place} white space, which counts as a part of the \
                 password"
            ));
        }
        Ok(password.into())
    }
}

/// Reads a file without its byte order mark. As in Java, text that is not UTF-8 is Latin-1.
pub(crate) fn read_text(path: &Path) -> Result<Secret, String> {
    read_named(File::open(path), &path.display().to_string())
}

/// Reads a properties file with a cluster's settings, or standard input for `-`.
///
/// # Errors
/// It cannot be read, or has a malformed line. The message quotes none of its text.
pub fn read_properties(path: &Path) -> Result<Properties, String> {
    match path == Path::new("-") {
        true => properties_from(io::stdin()),
        false => parse_properties(&read_text(path)?),
    }
}

/// Reads such a file from a command's standard input.
///
/// # Errors
/// As [`read_properties`].
pub fn properties_from(input: impl Read) -> Result<Properties, String> {
    parse_properties(&read_named(Ok(input), STANDARD_INPUT)?)
}

fn parse_properties(text: &Secret) -> Result<Properties, String> {
    // A broker would quote such a name in its refusal.
    if let Some(line) = stray_line(text.expose()) {
        return Err(format!(
            "line {line} is no setting and may be a part of a secret; write KEY=VALUE, with a \
             backslash after each line of a value but the last"
        ));
    }
    client_properties(text.expose())
}

fn read_named(file: io::Result<impl Read>, name: &str) -> Result<Secret, String> {
    let mut bytes = Vec::new();
    let read = file.and_then(|file| file.take(FILE_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| format!("{name} cannot be read: {error}"))? as u64 > FILE_MAX {
        return Err(format!("{name} is larger than {} MiB", FILE_MAX >> 20));
    }
    if bytes.contains(&0) {
        return Err(format!("{name} is UTF-16 or binary; save it as UTF-8 text"));
    }
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let latin1 = |_| bytes.iter().copied().map(char::from).collect::<String>().into();
    Ok(str::from_utf8(bytes).map_or_else(latin1, Secret::from))
}

/// Asks on the controlling terminal, since standard input may carry records.
fn prompt(prompts: &[&str]) -> io::Result<Secret> {
    let terminal = OpenOptions::new().read(true).write(true).open("/dev/tty")?;
    let before = tcgetattr(&terminal)?;
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    silent.local_modes.insert(LocalModes::ECHONL);
    tcsetattr(&terminal, OptionalActions::Flush, &silent)?;
    let ask = |prompt: &&str| -> io::Result<Secret> {
        write!(&terminal, "{prompt}")?;
        let mut line = String::new();
        BufReader::new(&terminal).read_line(&mut line)?;
        Ok(line.into())
    };
    let answers: io::Result<Vec<Secret>> = prompts.iter().map(ask).collect();
    tcsetattr(&terminal, OptionalActions::Now, &before)?;
    let mut answers = answers?;
    answers.dedup();
    let answer = answers.pop().filter(|_| answers.is_empty());
    answer.ok_or_else(|| io::Error::other("the two entries differ"))
}
