//! `corelog consume`: prints the records of a topic, up to its end or for ever.

mod bound;
mod decode;
mod filter;
mod positions;
mod printer;
pub(super) mod short_flag;

use std::fmt::Display;
use std::time::{Duration, Instant};

use clap::Args;

use super::client::{ClientArguments, Cluster, Refusal, Retries, Topic, connect, records};
use super::failure::Failure;
use super::format::{self, Encoding, Field, Format, Piece};
use super::output::{self, OutputFormat};
use super::place::Place;
use super::{progress, separator};
use bound::Bound;
use decode::DecodeArguments;
pub(super) use decode::schema_header;
use filter::Filter;
use positions::{Positions, Selection};
pub(super) use printer::Print;
use printer::{Printer, TextStyle};

#[derive(Debug, Args)]
#[command(after_long_help = [format::HELP, filter::HELP].join("\n\n"))]
pub(super) struct ConsumeArguments {
    /// The topic's name
    topic: String,
    /// Where to begin in each partition: start, end, an offset, +N behind the start, -N before the
    /// end, or a time: @MILLISECONDS since 1970, @-15m, 2026-01-31T12:00:00Z, or 2026-01-31 for
    /// midnight UTC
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
    #[command(flatten)]
    client: ClientArguments,
    #[command(flatten)]
    schemas: DecodeArguments,
}

impl ConsumeArguments {
    /// `None` for JSON.
    fn text_style(&self) -> Option<TextStyle> {
        // As kcat with a format, and as Kafka's console consumer without.
        let null = if self.format.is_some() { "" } else { "null" };
        (self.client.output == OutputFormat::Text).then(|| TextStyle {
            format: self.format.clone().unwrap_or_else(|| self.format_of_flags()),
            topic: self.topic.clone(),
            null: self.null.as_deref().unwrap_or(null).to_owned(),
        })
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

/// Of a partition, in one answer.
const PARTITION_MAX_BYTES: i32 = 4 << 20;
/// How often `--follow` asks another broker for the leaders.
const METADATA_MAX_AGE: Duration = Duration::from_secs(10);

pub(super) fn run(arguments: &ConsumeArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let topic = cluster.topic(&arguments.topic)?;
    let ConsumeArguments { from, to, partition, count, follow, .. } = *arguments;
    let selection = Selection { from, to, partition, count, follow };
    let mut printer = Printer::new(output::stream(), arguments.text_style(), &arguments.filters);
    if !arguments.schemas.is_wanted() {
        return read(&mut cluster, topic, &selection, &mut printer);
    }
    let mut decoder =
        arguments.schemas.decoder(printer, &topic.name, &arguments.client.bootstrap)?;
    read(&mut cluster, topic, &selection, &mut decoder)?;
    decoder.finish()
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
    let selection = Selection { from, to, partition: None, count: Some(count), follow: false };
    read(cluster, topic, &selection, printer)
}

fn read(
    cluster: &mut Cluster,
    mut topic: Topic,
    arguments: &Selection,
    printer: &mut impl Print,
) -> Result<(), Failure> {
    let mut positions = Positions::find(cluster, &topic, arguments)?;
    let total = positions.remaining();
    let mut retries = Retries::of_records(cluster);
    let mut checked = Instant::now();
    // While one leader has records, the others must not hold up the next round.
    let mut is_idle = true;
    while !positions.are_finished() {
        let fetched =
            cluster.fetch(&topic, positions.unfinished(), PARTITION_MAX_BYTES, is_idle)?;
        let mut refused = fetched.outage;
        is_idle = true;
        for (partition, answer) in fetched.partitions {
            let high_watermark = answer.high_watermark;
            match records(&topic, partition, answer) {
                Ok(records) if records.is_empty() => {
                    refused =
                        refused.or(positions.shortfall(&topic.name, partition, high_watermark));
                }
                Ok(records) => {
                    is_idle = !cluster.has_several_brokers();
                    positions.take(partition, &records, printer)?;
                }
                Err(Refusal::Diverged { epoch, end }) => {
                    match positions.rewind(&topic.name, partition, epoch, end) {
                        Some(loss) if arguments.follow => {
                            output::print_error(format_args!("warning: {loss}"))
                        }
                        Some(loss) => return Err(loss),
                        None => {}
                    }
                }
                Err(Refusal::OutOfRange) => {
                    return Err(positions.out_of_range(cluster, &topic, partition));
                }
                Err(Refusal::ForNow(failure)) => refused = Some(failure.into()),
                Err(Refusal::ForGood(failure)) => return Err(failure.into()),
            }
        }
        printer.flush()?;
        show_progress(positions.remaining().zip(total), printer.counts());
        if arguments.follow && checked.elapsed() > METADATA_MAX_AGE {
            topic = cluster.cross_check(topic);
            checked = Instant::now();
        }
        match refused {
            None => retries.reset(),
            Some(failure) => topic = retries.refresh(cluster, &topic, failure)?,
        }
    }
    Ok(())
}

/// `offsets` are the remaining ones and all, if there is an end.
fn show_progress(offsets: Option<(u64, u64)>, counts: impl Display) {
    match offsets {
        Some((remaining, total)) => {
            let percent = progress::percent(total - remaining, total);
            progress::set(format_args!("{percent} %, {counts}"));
        }
        None => progress::set(counts),
    }
}
