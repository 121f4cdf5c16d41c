//! `corelog produce`: writes each line of the input to a topic, as one record.
//!
//! Lines that are available are sent together, one batch for each partition and one request at a
//! time for each leader; then the next lines are read.

mod delivery;
mod encode;
mod input;
mod json;
mod lines;
mod summary;
mod versions;

use std::hash::{BuildHasher, RandomState};
use std::io::Read;

use clap::Args;
use corelog_client::blocking::{Sender, producer_id};
use corelog_client::failure::{Cause, Fault};
use corelog_client::produce::{Acks, Batches, Partitioner, record_len};
use corelog_config::setting::Unit;
use corelog_config::units;
use corelog_core::id::Timestamp;
use corelog_core::record::{Codec, NewRecord};
use corelog_wire::error_code::ErrorCode;

use super::client::{ClientArguments, connect};
use super::clock::now;
use super::failure::Failure;
use super::output::{counted, print, print_warning};
use super::place::Place;
use super::{embedded, format, progress, separator};
use delivery::DeliveryArguments;
use encode::{EncodeArguments, Encoder};
use input::{InputFormat, InputRecord};
use lines::{LineRules, Lines};
use summary::Summary;

/// Bytes that text does not have inside a line. Binary values do, so they are only warned of.
const SIGNS_OF_MISREADING: [(u8, &str); 2] = [
    (0, "has a NUL byte, as UTF-16 does: convert that with `iconv -f UTF-16LE` (or UTF-16BE)"),
    (b'\r', r"has a CR, and only LF ends a line: convert CR line endings with `tr '\r' '\n'`"),
];

#[derive(Debug, Args)]
#[command(after_long_help = format::HELP)]
pub(super) struct ProduceArguments {
    /// The topic's name
    topic: String,
    /// What is before the first one of these on a line is the key; \t is a tab
    #[arg(short = 'K', long, value_name = "SEP", value_parser = separator::parse)]
    key_separator: Option<String>,
    /// What lines look like, such as '%T %k %v{hex}', or `json` for what `consume -o json` prints;
    /// --help lists the fields
    #[arg(short, long, conflicts_with = "key_separator")]
    format: Option<InputFormat>,
    /// Read lines as `consume -o json` prints them; the same as --format json
    #[arg(long, conflicts_with_all = ["format", "key_separator"])]
    json: bool,
    /// The key of records whose line has none
    #[arg(short, long)]
    key: Option<String>,
    /// A header for every record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "KEY=VALUE", value_parser = separator::pair)]
    headers: Vec<(String, String)>,
    /// The timestamp of records whose line has none: @MILLISECONDS since 1970, @-15m or
    /// 2026-01-31T12:00:00Z [default: now]
    #[arg(long, value_name = "TIME", value_parser = time)]
    timestamp: Option<i64>,
    #[command(flatten)]
    delivery: DeliveryArguments,
    /// Write empty values as null, which deletes their keys from a compacted topic
    #[arg(short = 'Z', long)]
    tombstone: bool,
    /// Write to this partition [default: the line's, else by the key's hash, else any]
    #[arg(short, long, value_name = "N")]
    partition: Option<i32>,
    /// none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none", value_parser = codec)]
    compression: Codec,
    /// Who must have the records before they count as written
    #[arg(long, value_enum, default_value_t = Acks::All)]
    acks: Acks,
    /// Keep a CR at the end of a line and a byte order mark at the start of the input, and do not
    /// warn of binary input
    #[arg(long)]
    raw: bool,
    /// The longest line of input; a longer one ends the command
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = size)]
    max_line_bytes: usize,
    #[command(flatten)]
    client: ClientArguments,
    #[command(flatten)]
    schemas: EncodeArguments,
}

fn codec(name: &str) -> Result<Codec, &'static str> {
    let found = Codec::ALL.into_iter().find(|codec| codec.name() == name);
    found.ok_or("not one of none, gzip, snappy, lz4, zstd")
}

fn size(text: &str) -> Result<usize, String> {
    let bytes = units::parse(text, Unit::Bytes).and_then(|bytes| usize::try_from(bytes).ok());
    bytes.ok_or_else(|| format!("not {}", Unit::Bytes.written()))
}

fn time(text: &str) -> Result<i64, &'static str> {
    match text.parse() {
        Ok(Place::Time(time) | Place::Offset(time)) => Ok(time),
        _ => Err("not one of @MILLISECONDS, @-1h, 2026-01-31T12:00:00Z"),
    }
}

pub(super) fn run(arguments: &ProduceArguments) -> Result<(), Failure> {
    let mut cluster = connect(&arguments.client.bootstrap)?;
    let topic = cluster.topic(&arguments.topic)?;
    arguments.delivery.check(&mut cluster, &topic.name)?;
    let partitioner = match arguments.partition {
        Some(index) => Partitioner::Fixed(topic.partition(index)?.index),
        None => Partitioner::by_key(&topic, RandomState::new().hash_one(())),
    };
    let encoders = arguments.schemas.encoders(&topic.name, &arguments.client.bootstrap)?;
    let id = producer_id(&mut cluster, arguments.acks)?;
    let of_flags = || match arguments.json {
        true => InputFormat::Json,
        false => InputFormat::plain(arguments.key_separator.as_deref()),
    };
    let mut producer = Producer {
        arguments,
        format: arguments.format.clone().unwrap_or_else(of_flags),
        encoders,
        partitioner,
        batches: Batches::new(arguments.compression, id),
        summary: Summary::new(&topic.name),
        sender: Sender { cluster, topic, acks: arguments.acks, is_idempotent: id.is_some() },
    };
    match embedded::is_stdin_terminal() {
        true => progress::stop(),
        false => progress::set("reading standard input"),
    }
    let rules = LineRules {
        max_bytes: arguments.max_line_bytes,
        drop_cr: !arguments.raw && !producer.format.has_byte(b'\r'),
        check_bom: !arguments.raw,
    };
    let read = producer.read_all(Lines::new(embedded::stdin(), rules));
    // Also after a bad line: else it would depend on the pipe which earlier lines are written.
    if matches!(read, Ok(()) | Err(Failure::BadLine { .. })) {
        producer.finish()?;
    }
    read?;
    print(arguments.client.output, &producer.summary)
}

struct Producer<'a> {
    arguments: &'a ProduceArguments,
    format: InputFormat,
    encoders: Vec<Encoder>,
    partitioner: Partitioner,
    batches: Batches,
    summary: Summary,
    sender: Sender<Failure>,
}

impl Producer<'_> {
    fn read_all(&mut self, mut lines: Lines<impl Read>) -> Result<(), Failure> {
        let mut signs = Vec::from(SIGNS_OF_MISREADING);
        signs.retain(|(byte, _)| !self.arguments.raw && !self.format.has_byte(*byte));
        while let Some((number, line)) = lines.next()? {
            if let Some((_, why)) = signs.iter().find(|(byte, _)| line.contains(byte)) {
                print_warning(format_args!("line {number} {why}; --raw omits this warning"));
                signs.clear();
            }
            if !self.skips(line) {
                let record =
                    self.read(line).map_err(|why| Failure::BadLine { line: number, why })?;
                self.add(&record)?;
            }
            if !lines.is_at_hand() {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// A blank line is also skipped if it cannot be encoded.
    fn skips(&mut self, line: &[u8]) -> bool {
        let is_blank = !self.encoders.is_empty() && line.trim_ascii().is_empty();
        self.format.skips(line) || (is_blank && self.read(line).is_err())
    }

    fn read<'a>(&mut self, line: &'a [u8]) -> Result<InputRecord<'a>, String> {
        let mut record = self.format.read(line)?;
        let ProduceArguments { key, tombstone, .. } = self.arguments;
        if !self.encoders.is_empty() {
            record.key = record.key.or_else(|| Some(key.clone()?.into_bytes().into()));
            record.value.take_if(|value| *tombstone && value.is_empty());
        }
        self.encoders.iter_mut().try_for_each(|encoder| encoder.encode(&mut record))?;
        record.check_encoded()?;
        // A part that stays JSON must not claim a schema.
        let InputRecord { headers, decoded, .. } = &mut record;
        headers.retain(|(name, _)| decoded.iter().all(|(part, _)| name != part.header()));
        if self.arguments.partition.is_some() {
            record.partition = None;
        }
        match record.partition.map(|index| self.sender.topic.partition(index)) {
            Some(Err(failure)) => Err(format!(
                "cannot be written: {failure}; give the topic as many partitions as the source \
                 with `corelog topic grow`, or choose one with --partition"
            )),
            _ => Ok(record),
        }
    }

    fn add(&mut self, input: &InputRecord<'_>) -> Result<(), Failure> {
        let ProduceArguments { key, headers, timestamp, delivery, tombstone, .. } = self.arguments;
        // An encoded value may be empty without being a tombstone.
        let tombstone = *tombstone && self.encoders.is_empty();
        let own = input.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
        let common = headers.iter().map(|(name, value)| (name.as_str(), Some(value.as_bytes())));
        let mut headers = Vec::from_iter(own.chain(common));
        delivery.stamp(&mut headers);
        let timestamp = input.timestamp.filter(|_| delivery.keeps_timestamps()).or(*timestamp);
        let record = NewRecord {
            timestamp: timestamp.map_or_else(now, Timestamp),
            key: input.key.as_deref().or(key.as_deref().map(str::as_bytes)),
            value: input.value.as_deref().filter(|value| !(tombstone && value.is_empty())),
            headers: &headers,
        };
        let choose = |by: &Partitioner| input.partition.unwrap_or_else(|| by.partition(record.key));
        let mut partition = choose(&self.partitioner);
        if !self.batches.has_room(partition, record_len(&record)) {
            self.flush()?;
            partition = choose(&self.partitioner);
        }
        self.batches.add(partition, record);
        Ok(())
    }

    fn finish(&mut self) -> Result<(), Failure> {
        self.flush()?;
        self.sender.finish()
    }

    fn flush(&mut self) -> Result<(), Failure> {
        let batches = self.batches.take()?;
        if !batches.is_empty() {
            self.summary.add(&self.sender.send(batches).map_err(with_doubt)?);
            self.partitioner.next_batch();
            progress::set(format_args!("{} sent", counted(self.summary.records(), "record")));
        }
        Ok(())
    }
}

/// A broker that has not answered, or whose followers have not, may have the records all the same.
fn with_doubt(failure: Failure) -> Failure {
    use ErrorCode::{NotEnoughReplicasAfterAppend, RequestTimedOut};
    match failure.cause() {
        Cause::Client(_) | Cause::Code(RequestTimedOut | NotEnoughReplicasAfterAppend) => {
            Failure::Declined(format!(
                "{failure}; the last records may have been written, so check the topic before you \
                 send them again"
            ))
        }
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_says_if_the_records_may_have_been_written() {
        for (code, is_in_doubt) in [
            (ErrorCode::RequestTimedOut, true),
            (ErrorCode::NotEnoughReplicasAfterAppend, true),
            (ErrorCode::MessageTooLarge, false),
        ] {
            let failure = with_doubt(Failure::Refused { what: String::new(), code, message: None });
            assert_eq!(failure.to_string().contains("may have been written"), is_in_doubt);
        }
    }

    #[test]
    fn codecs_have_kafkas_names() {
        assert_eq!(codec("zstd"), Ok(Codec::Zstd));
        assert!(codec("brotli").is_err());
    }
}
