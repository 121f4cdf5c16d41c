//! The other texts by which a lookup finds a file: clients sort a file, and compile it.

use super::index::Shift;
use super::link::{self, ROOT};
use super::option::Assignment;
use super::print::{Mode, print};
use super::source::{Source, full_name};
use super::token::Tokens;
use super::{Protobuf, edition, parser};
use crate::schema::{Likeness, Schema};

/// Prefixes that keep a stored file's aliases apart from any identity.
const SORTED: &str = "sorted:";
const NORMAL: &str = "normal:";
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
    /// Those that Confluent's registry stores of a descriptor.
    Plain,
    /// Only those that each descriptor has.
    Bare,
}

pub(super) fn aliases(schema: &Protobuf) -> Vec<String> {
    let (mut source, pool) = (schema.qualified(), schema.file.parent_pool());
    let defaults = moved_defaults(&source);
    let is_normal = source.file.syntax() != "proto3" && schema.text == schema.normalized();
    let sorted = |source: &Source, prefix: &str| {
        let text = print(source, Mode::SortedIdentity, pool);
        let mut texts = vec![[SORTED, prefix, &text, &defaults].concat()];
        texts.extend(is_normal.then(|| [NORMAL, prefix, &text].concat()));
        texts
    };
    let mut all = sorted(&source, "");
    all.extend(rounded(&schema.identity()).map(|text| [ROUNDED, &text].concat()));
    if strip(&mut source) {
        all.push([BARE, &print(&source, Mode::Identity, pool)].concat());
        all.extend(sorted(&source, BARE));
    }
    all
}

pub(super) fn bare_identity(schema: &Protobuf) -> String {
    let mut source = schema.qualified();
    strip(&mut source);
    print(&source, Mode::Identity, schema.file.parent_pool())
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
    let all: &[Options] = match schema.is_descriptor {
        true => &[Options::Stored, Options::Plain, Options::Bare],
        false => &[Options::Stored],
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
        if is_normalized && options != Options::Bare && likeness != Likeness::Same {
            found.push((Likeness::Usable, sorted.clone()));
        }
        // A registration that took a version with other options would lose its own.
        let loses_options = options != Options::Stored && schema.plain.is_some();
        let likeness = if loses_options { likeness.max(Likeness::Usable) } else { likeness };
        if hides_entries || options != Options::Stored {
            found.push((likeness, text(Mode::Identity)));
        }
        let defaults = moved_defaults(&source);
        if is_normalized {
            if !defaults.is_empty() {
                found.push((likeness, [SORTED, &sorted, &defaults].concat()));
            }
            found.push((likeness, [SORTED, &sorted].concat()));
        } else {
            // With other defaults, only the text that normalizing has made of this file counts.
            let kind = if defaults.is_empty() { "" } else { NORMAL };
            found.push((likeness.max(Likeness::Usable), [kind, &sorted].concat()));
        }
        found
    });
    exact.chain([(Likeness::Usable, [ROUNDED, &schema.identity()].concat())])
}

/// The default, which is the first value, of each enum that gets another default by sorting.
fn moved_defaults(source: &Source) -> String {
    let file = &source.file;
    if file.syntax() == "proto3" {
        return String::new();
    }
    let is_zero_first = source.edition.is_some();
    let rank = |number: i32| (is_zero_first && number != 0, number);
    let mut scopes = vec![(String::new(), &file.enum_type, &file.message_type)];
    let mut moved = Vec::new();
    while let Some((scope, enums, messages)) = scopes.pop() {
        for one in enums {
            let first = one.value.first().map_or(0, |value| value.number());
            if one.value.iter().any(|value| rank(value.number()) < rank(first)) {
                moved.push(format!("{}={first};", full_name(&scope, one.name())));
            }
        }
        for one in messages {
            scopes.push((full_name(&scope, one.name()), &one.enum_type, &one.nested_type));
        }
    }
    moved.sort_unstable();
    moved.concat()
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

/// `None` for the plain text of a descriptor without custom options.
fn source(schema: &Protobuf, options: Options) -> Option<Source> {
    if options == Options::Plain {
        let mut source = parser::parse(ROOT, schema.plain.as_ref()?).ok()?;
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
