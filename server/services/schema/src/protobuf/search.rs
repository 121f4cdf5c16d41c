//! The other texts by which a lookup finds a file: clients sort a file, and compile it.

use super::index::Shift;
use super::link::{self, ROOT};
use super::option::Assignment;
use super::print::{Mode, print};
use super::source::Source;
use super::token::Tokens;
use super::{Protobuf, descriptor, edition, parser};
use crate::schema::{Likeness, Schema};

/// Prefixes that keep a stored file's aliases apart from any identity.
const SORTED: &str = "sorted:";
const ROUNDED: &str = "rounded:";
const BARE: &str = "bare:";

const MISLEADING: &str = "the request has a map's entry before a nested message, which gives that \
    message another index, so that its records would be read as another message. Declare nested \
    messages before map fields in the .proto file, or register the client's own schema";

/// Which options a text has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Options {
    /// Those that would be stored.
    Stored,
    /// Also the custom options of a descriptor.
    Compiled,
    /// Only those that each descriptor has. Registering a descriptor would store no others.
    Bare,
}

pub(super) fn aliases(schema: &Protobuf) -> Vec<String> {
    let (mut source, pool) = (schema.qualified(), schema.file.parent_pool());
    let mut all = vec![[SORTED, &print(&source, Mode::SortedIdentity, pool)].concat()];
    all.extend(rounded(&schema.identity()).map(|text| [ROUNDED, &text].concat()));
    if strip(&mut source) {
        all.push([BARE, &print(&source, Mode::Identity, pool)].concat());
        all.push([SORTED, BARE, &print(&source, Mode::SortedIdentity, pool)].concat());
    }
    all
}

pub(super) fn fallbacks(
    schema: &Protobuf,
    is_normalized: bool,
) -> impl Iterator<Item = (Likeness, String)> {
    let unshifted = match schema.messages.shift() {
        Shift::None => None,
        _ if is_normalized && !schema.counts_entries => Some(Likeness::Same),
        Shift::Evident => Some(Likeness::Usable),
        Shift::Misleading => Some(Likeness::Unusable(MISLEADING)),
    };
    let all: &[Options] = match schema.descriptor {
        Some(_) => &[Options::Stored, Options::Compiled, Options::Bare],
        None => &[Options::Stored],
    };
    let kinds = [(false, Likeness::Same)].into_iter().chain(unshifted.map(|one| (true, one)));
    let cases = kinds.flat_map(move |kind| all.iter().map(move |options| (kind, *options)));
    let exact = cases.flat_map(move |((hides_entries, likeness), options)| {
        let Some(mut source) = source(schema, options) else { return Vec::new() };
        if hides_entries {
            source.hide_entries();
        }
        let prefix = if options == Options::Bare { BARE } else { "" };
        let text = |mode| [prefix, &print(&source, mode, schema.file.parent_pool())].concat();
        let (sorted, mut found) = (text(Mode::SortedIdentity), Vec::new());
        // Confluent's registry and earlier releases have stored this for the very same request.
        if is_normalized && options == Options::Stored && likeness != Likeness::Same {
            found.push((Likeness::Usable, sorted.clone()));
        }
        if hides_entries || options != Options::Stored {
            found.push((likeness, text(Mode::Identity)));
        }
        found.push(match is_normalized {
            true => (likeness, [SORTED, &sorted].concat()),
            false => (likeness.max(Likeness::Usable), sorted),
        });
        found
    });
    exact.chain([(Likeness::Usable, [ROUNDED, &schema.identity()].concat())])
}

/// An identity with six decimals in each number, as Go's client prints a file, if that differs.
fn rounded(identity: &str) -> Option<String> {
    let (mut out, mut done) = (String::new(), 0);
    for (_, place) in Tokens::new(identity) {
        if let Ok(number) = identity[place.clone()].parse::<f64>()
            && number.fract() > 0.0
        {
            out += &identity[done..place.start];
            out += format!("{number:.6}").trim_end_matches('0').trim_end_matches('.');
            done = place.end;
        }
    }
    Some(out + &identity[done..]).filter(|text| text != identity)
}

/// `None` if a descriptor has no custom options that can be read.
fn source(schema: &Protobuf, options: Options) -> Option<Source> {
    if options == Options::Compiled {
        let custom = Some(schema.file.parent_pool());
        let text = descriptor::to_text(ROOT, schema.descriptor.as_ref()?, custom).ok();
        let mut source = parser::parse(ROOT, &text.filter(|text| *text != schema.text)?).ok()?;
        return link::qualify(&mut source.file, &schema.file).ok().map(|()| source);
    }
    let mut source = schema.qualified();
    if options == Options::Bare {
        strip(&mut source);
    }
    Some(source)
}

/// Removes the options that a descriptor may lack or leave unreadable. Returns whether there were
/// some.
fn strip(source: &mut Source) -> bool {
    let is_kept = |option: &Assignment| match (option.extension(), edition::feature(option)) {
        (Some(name), _) => name.trim_start_matches('.').starts_with("confluent."),
        (_, Some(feature)) => !edition::is_for_compilers(feature),
        _ => !matches!(&*option.name[0], "declaration" | "verification" | "feature_support"),
    };
    let mut is_changed = !std::mem::take(&mut source.option_imports).is_empty();
    for options in source.options.values_mut() {
        *options = edition::flatten(std::mem::take(options));
        is_changed |= !options.iter().all(is_kept);
        options.retain(is_kept);
    }
    is_changed
}
