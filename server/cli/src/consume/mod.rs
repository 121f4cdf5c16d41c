//! `corelog consume`: prints the records of a topic, up to its end or for ever, or works on a
//! queue.

mod bound;
mod budget;
mod csv;
mod decode;
mod filter;
#[cfg(test)]
mod fixture;
mod job;
mod json;
mod merge;
mod operand;
mod path;
mod positions;
mod printer;
mod reader;
pub(super) mod short_flag;
pub(crate) mod time;
mod transactions;
mod unseen;
mod worker;

use std::io::Write;
use std::num::NonZeroU64;
use std::ops::Range;
use std::time::Duration;

use clap::{ArgGroup, Args};
use corelog_client::isolation::Isolation;

use super::client::{ClientArguments, Cluster, Topic, connect};
use super::failure::Failure;
use super::format::{self, Encoding, Field, Format, Piece};
use super::output::{self, OutputFormat};
use super::place::Place;
use super::{progress, separator};
use bound::Bound;
use decode::DecodeArguments;
pub(super) use decode::schema_header;
use filter::Filter;
use json::JsonStyle;
use merge::{Order, Page};
use positions::{Positions, Selection};
pub(super) use printer::Print;
use printer::{Printer, Renderer, Style, TextStyle};
use reader::{Extent, PARTITION_MAX_BYTES, Reader};
use transactions::{HiddenOffsets, Reach};
use worker::{Worker, WorkerArguments};

/// Partitions that a warning names.
const NAMED_PARTITIONS: usize = 20;
/// The first fetch of a range, which may be a single record.
const RANGE_FIRST_BYTES: i32 = 64 << 10;
/// How long a read waits for open transactions. A view, which only warns of them, is less patient.
const TRANSACTION_WAIT: Duration = Duration::from_secs(5);
const VIEW_TRANSACTION_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
#[command(after_long_help = [format::HELP, filter::HELP].join("\n\n"))]
#[command(group = ArgGroup::new("page").conflicts_with("count"))]
pub(super) struct ConsumeArguments {
    /// The topic's name
    topic: String,
    /// Where to begin in each partition: start, end, an offset, +N behind the start, -N before the
    /// end, or a time: @MILLISECONDS since 1970, @-15m, 2026-01-31T12:00:00Z, or 2026-01-31 for
    /// midnight UTC; or PARTITION:OFFSET,... with the start of the other partitions
    #[arg(long, value_name = "PLACE", default_value = "start", allow_negative_numbers = true)]
    from: Bound,
    /// Where to end, written as --from; the record there is not printed
    #[arg(long, value_name = "PLACE", default_value = "end", allow_negative_numbers = true)]
    to: Bound,
    /// Print only records that meet this, such as key=a, value~REGEX or !value; may be repeated,
    /// and all must be met
    #[arg(long = "filter", value_name = "FILTER")]
    filters: Vec<Filter>,
    /// Read only this partition
    #[arg(short, long, value_name = "N")]
    partition: Option<i32>,
    /// End after so many records are printed
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
    /// Print the newest N records that meet the filters, of all partitions, the newest first. With
    /// --follow, do so twice a second with the records that are new
    #[arg(long, value_name = "N", group = "page")]
    newest: Option<NonZeroU64>,
    /// Print the oldest N records that meet the filters, of all partitions, the oldest first
    #[arg(long, value_name = "N", group = "page", conflicts_with = "follow")]
    oldest: Option<NonZeroU64>,
    /// After --newest or --oldest, print the --to of older records and the --from of newer ones
    #[arg(long, requires = "page")]
    cursors: bool,
    /// Leave out partitions that have no leader, with a warning, instead of waiting for them
    #[arg(long)]
    skip_offline: bool,
    /// Fail unless the topic has this id, which --cursors has in JSON. Offsets mean nothing in a
    /// topic that was deleted and created again
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    topic_id: Option<String>,
    /// Which records of transactions to print. With read_committed the command fails if a
    /// transaction that hides records is still open after 5 s
    #[arg(long, value_name = "LEVEL", value_enum, default_value_t = Isolation::ReadCommitted)]
    isolation_level: Isolation,
    /// Wait for more at the end, instead of ending there; -f without a format does the same
    #[arg(short = 'F', long, conflicts_with = "to")]
    follow: bool,
    /// How to print each record, such as '%p:%o %k %v\n'; --help lists the fields
    #[arg(short, long, conflicts_with_all = ["print_key", "offsets", "key_separator", "output"])]
    format: Option<Format>,
    /// What to print for a null key or value [default: null, or nothing with --format]
    #[arg(long, value_name = "TEXT")]
    null: Option<String>,
    /// Print the key before the value
    #[arg(long)]
    print_key: bool,
    /// Print PARTITION:OFFSET before everything else
    #[arg(long)]
    offsets: bool,
    /// What to print between offset, key and value; \t is a tab
    #[arg(long, value_name = "SEP", default_value = "\\t", value_parser = separator::parse)]
    key_separator: String,
    /// Print CSV with a head row. Text that a spreadsheet would run as a formula gets a ' in front
    #[arg(long, conflicts_with_all = [
        "format", "null", "print_key", "offsets", "key_separator", "max_field_bytes", "base64"
    ])]
    csv: bool,
    /// In JSON, truncate longer keys, values and headers, and state their lengths. Filters see all
    #[arg(long, value_name = "N")]
    max_field_bytes: Option<usize>,
    /// In JSON, print keys, values and the values of headers in base64, even if they are text
    #[arg(long)]
    base64: bool,
    #[command(flatten)]
    client: ClientArguments,
    #[command(flatten)]
    schemas: DecodeArguments,
    #[command(flatten)]
    worker: WorkerArguments,
}

impl ConsumeArguments {
    fn style(&self) -> Result<Style, Failure> {
        let ConsumeArguments { max_field_bytes, base64: is_base64, .. } = *self;
        if self.csv {
            return Ok(Style::Csv);
        }
        if self.client.output == OutputFormat::Json {
            return Ok(Style::Json(JsonStyle { max_field_bytes, is_base64 }));
        }
        if max_field_bytes.is_some() || is_base64 {
            return Err(Failure::Usage("--max-field-bytes and --base64 need -o json".to_owned()));
        }
        // As kcat with a format, and as Kafka's console consumer without.
        let null = if self.format.is_some() { "" } else { "null" };
        Ok(Style::Text(TextStyle {
            format: self.format.clone().unwrap_or_else(|| self.format_of_flags()),
            topic: self.topic.clone(),
            null: self.null.as_deref().unwrap_or(null).to_owned(),
        }))
    }

    fn page(&self) -> Option<Page> {
        let newest = self.newest.map(|count| (Order::Newest, count));
        let (order, count) = newest.or(self.oldest.map(|count| (Order::Oldest, count)))?;
        Some(Page { order, count: count.get(), has_cursors: self.cursors })
    }

    fn selection(&self) -> Selection {
        let ConsumeArguments { partition, count, follow, skip_offline: skips_offline, .. } = *self;
        let (from, to) = (self.from.clone(), self.to.clone());
        Selection { from, to, partition, count, follow, skips_offline }
    }

    fn format_of_flags(&self) -> Format {
        let separator = self.key_separator.as_str();
        let fields = [
            (self.offsets, Field::Partition, ":"),
            (self.offsets, Field::Offset, separator),
            (self.print_key, Field::Key(Encoding::Plain), separator),
            (true, Field::Value(Encoding::Plain), "\n"),
        ];
        let wanted = fields.into_iter().filter(|(wanted, ..)| *wanted);
        let pieces =
            wanted.flat_map(|(_, field, text)| [Piece::Field(field), Piece::Text(text.into())]);
        Format(pieces.collect())
    }
}

pub(super) fn run(arguments: &ConsumeArguments) -> Result<(), Failure> {
    let (style, selection) = (arguments.style()?, arguments.selection());
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let topic = cluster.topic(&arguments.topic)?;
    if arguments.topic_id.as_ref().is_some_and(|id| *id != topic.id.to_string()) {
        return Err(Failure::Recreated(topic.name));
    }
    if arguments.skip_offline {
        warn_of_offline(&topic, arguments.partition);
    }
    let decoder = arguments.schemas.decoder(&topic.name, &arguments.client.bootstrap)?;
    let filters = filter::compiled(&arguments.filters).map_err(Failure::Usage)?;
    let renderer = Renderer::new(style, &filters, decoder);
    let mut printer = Printer::new(output::stream(), renderer);
    printer.follows = arguments.follow;
    if arguments.csv {
        printer.out.write_all(csv::HEAD.as_bytes())?;
    }
    if let Some(group) = &arguments.worker.share_group {
        let names = (group.as_str(), topic.name.as_str());
        Worker::new(cluster, names, &arguments.worker, arguments.count, &mut printer).run()?;
        return printer.finish();
    }
    let held = await_transactions(arguments, &mut cluster, &topic)?;
    cluster.set_isolation(arguments.isolation_level);
    let reach = match arguments.page() {
        Some(page) => {
            page.print(&mut Reader::new(&mut cluster, topic.clone()), &selection, &mut printer)?
        }
        None if selection.follow => {
            if !selection.from.is_relative_to_end() {
                // The first wanted record may be behind an open transaction.
                cluster.set_isolation(Isolation::ReadUncommitted);
            }
            let positions = Positions::find(&mut cluster, &topic, &selection)?;
            cluster.set_isolation(arguments.isolation_level);
            let mut reader = Reader::new(&mut cluster, topic.clone());
            reader.reads_new_partitions = selection.partition.is_none();
            reader.read(positions, None, PARTITION_MAX_BYTES, &mut printer)?;
            Reach::default()
        }
        None => read(&mut cluster, topic.clone(), &selection, &mut printer)?,
    };
    printer.finish()?;
    let (printed, mut hidden) = (Some(printer.printed as u64), reach.hidden(held));
    if arguments.oldest.map(NonZeroU64::get) == printed {
        hidden = reach.older(&mut cluster, &topic, hidden)?;
    }
    // With --newest the hidden records are the wanted ones, however many were printed.
    match hidden.is_empty() || arguments.count == printed {
        true => Ok(()),
        false => Err(transactions::cut_short(&hidden)),
    }
}

/// The partitions in which an open transaction cuts the output short. A view only warns of them:
/// it follows, or says where the next page begins.
fn await_transactions(
    arguments: &ConsumeArguments,
    cluster: &mut Cluster,
    topic: &Topic,
) -> Result<HiddenOffsets, Failure> {
    let ConsumeArguments { isolation_level, follow, cursors, .. } = *arguments;
    if isolation_level == Isolation::ReadUncommitted || (follow && arguments.page().is_none()) {
        return Ok(HiddenOffsets::new());
    }
    let is_view = follow || cursors;
    let patience = if is_view { VIEW_TRANSACTION_WAIT } else { TRANSACTION_WAIT };
    let held = transactions::await_ends(cluster, topic, &arguments.selection(), patience)?;
    if is_view && !held.is_empty() {
        progress::warn(transactions::left_out(&held));
        return Ok(HiddenOffsets::new());
    }
    Ok(held)
}

fn warn_of_offline(topic: &Topic, only: Option<i32>) {
    let wanted = topic.partitions.iter().map(|it| it.index).filter(|it| only.unwrap_or(*it) == *it);
    let offline: Vec<i32> = wanted.filter(|index| topic.leader(*index).is_err()).collect();
    if !offline.is_empty() {
        let (count, named) = (output::counted(offline.len(), "partition"), named(&offline));
        progress::warn(format_args!("left out {count} without a leader: {named}"));
    }
}

fn named(partitions: &[i32]) -> String {
    let named: Vec<_> = partitions.iter().take(NAMED_PARTITIONS).map(i32::to_string).collect();
    named.join(", ") + if partitions.len() > named.len() { ", ..." } else { "" }
}

/// Reads at most `count` records from the ends of the partitions.
pub(super) fn newest(
    cluster: &mut Cluster,
    topic: Topic,
    count: u64,
    printer: &mut impl Print,
) -> Result<(), Failure> {
    // The last offsets may be the markers of transactions.
    let share = count.div_ceil(topic.partitions.len().max(1) as u64).max(10);
    let (from, to) = (Bound::BeforeEnd(share), Bound::At(Place::End));
    let (partition, count) = (None, Some(count));
    let selection = Selection { from, to, partition, count, follow: false, skips_offline: false };
    read(cluster, topic, &selection, printer).map(drop)
}

/// Reads these offsets of one partition, which its log must have.
pub(super) fn read_range(
    cluster: &mut Cluster,
    topic: &Topic,
    partition: i32,
    offsets: Range<i64>,
    printer: &mut impl Print,
) -> Result<(), Failure> {
    let positions = Positions::within(&[(partition, offsets)].into());
    let extent = positions.remaining().map(|total| Extent { total, elsewhere: 0 });
    Reader::new(cluster, topic.clone()).read(positions, extent, RANGE_FIRST_BYTES, printer)
}

fn read(
    cluster: &mut Cluster,
    topic: Topic,
    selection: &Selection,
    printer: &mut impl Print,
) -> Result<Reach, Failure> {
    let positions = Positions::find(cluster, &topic, selection)?;
    let reach = Reach { ends: positions.ends(), ..Reach::default() };
    let extent = positions.remaining().map(|total| Extent { total, elsewhere: 0 });
    Reader::new(cluster, topic).read(positions, extent, PARTITION_MAX_BYTES, printer)?;
    Ok(reach)
}
