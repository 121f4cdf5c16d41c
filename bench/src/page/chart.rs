//! `chart`: Corelog's ratios to Kafka, or latency curves, as a small SVG for light and dark pages.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::axis;
use super::lines::{Line, Lines, Series, label, rule};
use super::markup::Element;
use crate::claims::Bound;
use crate::comparison::{Contest, OWN, Spread};
use crate::failure::Failure;
use crate::scale::brief;
use crate::table::Sources;

const KAFKA: &str = "kafka";
/// The cluster's scenarios, with their titles and metrics.
const CLUSTER_ROWS: [(&str, &str, &str); 3] = [
    ("java-batches", "16 KiB batches of 100-byte records", "records/s"),
    ("bulk", "100 KiB batches", "MB/s"),
    ("small", "Requests of 170 bytes, 16 in flight", "requests/s"),
];

const WIDTH: f64 = 760.0;
const MARGIN: f64 = 16.0;
const LEFT: f64 = 400.0;
const RIGHT: f64 = 680.0;
const TOP: f64 = 60.0;
const ROW: f64 = 24.0;
const THICKNESS: f64 = 14.0;
/// The chart has its own background, since a page's theme may differ from the reader's preference.
const STYLE: &str = "text{font-family:system-ui,sans-serif;font-size:13px;fill:#1f2328}\
    .card{fill:#ffffff;stroke:#d1d9e0}.faint{fill:#59636e}.head{font-weight:bold}\
    .middle{text-anchor:middle}.end{text-anchor:end}.grid{stroke:#e4e8ec}.ink{stroke:#1f2328}\
    .ahead{fill:#2a78d6}.behind{fill:#e2622a}\
    @media (prefers-color-scheme:dark){text{fill:#f0f6fc}.card{fill:#0d1117;stroke:#3d444d}\
    .faint{fill:#9198a1}.grid{stroke:#262c36}.ink{stroke:#f0f6fc}\
    .ahead{fill:#4a95ee}.behind{fill:#ee7d49}}";
const CURVES_STYLE: &str = "path{fill:none}.rule{stroke:#8884}.base{stroke:#888}\
    .c0{stroke:#2a78d6}.c1{stroke:#e2622a}.dot.c0{fill:#2a78d6}.dot.c1{fill:#e2622a}\
    .thin{opacity:.45}.thick{stroke-width:2.5}.lead{opacity:.5;stroke-dasharray:2 3}\
    text{font-size:11px}";

/// Flags of `chart`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ChartArgs {
    #[command(flatten)]
    sources: Option<Sources>,
    /// Draw these ratios instead: a JSON list of `[heading, [[title, [ratio, ...]], ...]]`
    #[arg(long, conflicts_with_all = ["results", "scenarios", "rivals", "cluster", "names"])]
    ratios: Option<PathBuf>,
    /// Draw two systems' p99 instead: a JSON list of `[name, median, [round, ...]]`, in which each
    /// curve is a list of `[offered records/s, microseconds]`
    #[arg(long, conflicts_with_all = ["results", "scenarios", "rivals", "cluster", "names"])]
    #[arg(conflicts_with = "ratios")]
    curves: Option<PathBuf>,
    /// The results of `scripts/compare --cluster`: cluster.jsonl
    #[arg(long)]
    cluster: Option<PathBuf>,
    /// The file to write
    #[arg(long)]
    out: PathBuf,
    /// The single-node scenarios, in this order; by default all that have a goal against Kafka
    names: Vec<String>,
}

/// A bar: above 1, Corelog is ahead.
#[derive(Debug, PartialEq)]
struct Ratio {
    title: String,
    spread: Spread,
}

/// A line of `cluster.jsonl`.
#[derive(Deserialize)]
struct ClusterResult {
    scenario: String,
    system: String,
    round: u32,
    readings: BTreeMap<String, Vec<f64>>,
}

/// Writes the chart.
///
/// # Errors
/// A file cannot be read or written, or lacks the results of both systems.
pub(crate) fn run(args: &ChartArgs) -> Result<(), Failure> {
    let chart = match (&args.ratios, &args.curves, &args.sources) {
        (Some(path), _, _) => of_ratios(path)?,
        (_, Some(path), _) => curves(read_json(path)?)?,
        (_, _, Some(sources)) => of_results(args, sources)?,
        _ => unreachable!("--results is required without --ratios or --curves"),
    };
    fs::write(&args.out, format!("{chart}\n"))
        .map_err(|source| Failure::File { path: args.out.clone(), source })
}

fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, Failure> {
    let text = fs::read_to_string(path)
        .map_err(|source| Failure::File { path: path.to_owned(), source })?;
    serde_json::from_str(&text).map_err(|source| Failure::Line {
        path: path.to_owned(),
        line: source.line(),
        source,
    })
}

fn curves(given: Vec<(String, Line, Vec<Line>)>) -> Result<Element, Failure> {
    let mut points = Line::new();
    let mut series = Vec::new();
    for (nth, (name, thick, thin)) in given.into_iter().enumerate() {
        points.extend(thick.iter().chain(thin.iter().flatten()).copied());
        series.push(Series { name, colour: format!("c{}", nth % 2), thick, thin });
    }
    let times = Spread::of(points.iter().map(|point| point.1));
    let times = times.ok_or_else(|| Failure::NoRatio("any rate".to_owned()))?;
    let highest = points.iter().map(|point| point.0).fold(0.0, f64::max);
    let lines = Lines {
        title: "Latency against the offered rate".to_owned(),
        x: axis::Axis::linear("offered records a second", highest),
        y: axis::Axis::times("p99 from producer to consumer", times.min, times.max),
        series,
    };
    let card = Element::new("rect").class("card").with("width", "100%").with("height", "100%");
    Ok(Element::new("svg")
        .with("xmlns", "http://www.w3.org/2000/svg")
        .with("viewBox", format!("0 0 {WIDTH} 420"))
        .at("width", WIDTH)
        .and([Element::new("style").text(STYLE).text(CURVES_STYLE), card, lines.svg()]))
}

fn of_ratios(path: &Path) -> Result<Element, Failure> {
    type Rounds = (String, Vec<f64>);
    let given: Vec<(String, Vec<Rounds>)> = read_json(path)?;
    let ratio = |(title, rounds): &Rounds| {
        let spread = Spread::of(rounds.iter().copied()).filter(|spread| spread.min > 0.0);
        let ratio = spread.map(|spread| Ratio { title: title.clone(), spread });
        ratio.ok_or_else(|| Failure::NoRatio(format!("{title:?}")))
    };
    let mut groups = Vec::new();
    for (heading, rows) in &given {
        groups.push((heading.as_str(), rows.iter().map(ratio).collect::<Result<Vec<_>, _>>()?));
    }
    if groups.is_empty() {
        return Err(Failure::NoRatio("any workload".to_owned()));
    }
    Ok(svg(&groups))
}

fn of_results(args: &ChartArgs, sources: &Sources) -> Result<Element, Failure> {
    let contests = sources.read()?.contests;
    let named = |name: &String| {
        let contest = contests.iter().find(|contest| contest.claim.name == *name);
        contest.and_then(single_node).ok_or_else(|| Failure::NoRatio(format!("scenario {name}")))
    };
    let single = match args.names.as_slice() {
        [] => contests.iter().filter_map(single_node).collect(),
        names => names.iter().map(named).collect::<Result<Vec<_>, _>>()?,
    };
    let mut groups = vec![("One node", single)];
    if let Some(path) = &args.cluster {
        groups.push(("Three nodes, three replicas, acks=all", cluster(&read_cluster(path)?)));
    }
    if let Some((name, _)) = groups.iter().find(|(_, ratios)| ratios.is_empty()) {
        return Err(Failure::NoRatio(format!("\"{name}\"")));
    }
    Ok(svg(&groups))
}

/// The ratio in the scenario's first goal against Kafka, inverted if less is better.
fn single_node(contest: &Contest) -> Option<Ratio> {
    let goal = contest.claim.goals.iter().find(|goal| goal.against.as_deref() == Some(KAFKA))?;
    let Spread { min, median, max } = contest.ratio(&goal.metric, KAFKA).filter(|r| r.min > 0.0)?;
    let title = contest.claim.title.clone();
    Some(match goal.bound {
        Bound::AtLeast(_) => Ratio { title, spread: Spread { min, median, max } },
        Bound::AtMost(_) => Ratio {
            title: format!("{title} (1/time)"),
            spread: Spread { min: max.recip(), median: median.recip(), max: min.recip() },
        },
    })
}

fn read_cluster(path: &Path) -> Result<Vec<ClusterResult>, Failure> {
    let text = fs::read_to_string(path)
        .map_err(|source| Failure::File { path: path.to_owned(), source })?;
    let parse = |(line, text)| {
        serde_json::from_str(text).map_err(|source| Failure::Line {
            path: path.to_owned(),
            line,
            source,
        })
    };
    (1..).zip(text.lines()).map(parse).collect()
}

fn cluster(results: &[ClusterResult]) -> Vec<Ratio> {
    let row = |(scenario, title, metric): (&str, &str, &str)| {
        let rounds = |system: &str| -> BTreeMap<u32, f64> {
            let own = results.iter().filter(|one| one.scenario == scenario && one.system == system);
            own.filter_map(|one| Some((one.round, *one.readings.get(metric)?.first()?))).collect()
        };
        let kafka = rounds(KAFKA);
        let ratios = rounds(OWN).into_iter().filter_map(|(n, own)| Some(own / kafka.get(&n)?));
        let spread = Spread::of(ratios.filter(|ratio| ratio.is_normal()))?;
        Some(Ratio { title: title.to_owned(), spread })
    };
    CLUSTER_ROWS.into_iter().filter_map(row).collect()
}

/// A logarithmic axis between two powers of two, which includes 0.5 and 2.
struct Axis {
    from: i32,
    to: i32,
}

impl Axis {
    fn around<'a>(ratios: impl Iterator<Item = &'a Ratio>) -> Axis {
        let (min, max) = ratios.fold((0.5_f64, 2.0_f64), |(min, max), ratio| {
            (min.min(ratio.spread.min), max.max(ratio.spread.max))
        });
        Axis { from: min.log2().floor() as i32, to: max.log2().ceil() as i32 }
    }

    fn x(&self, ratio: f64) -> f64 {
        let share = (ratio.log2() - f64::from(self.from)) / f64::from(self.to - self.from);
        LEFT + (RIGHT - LEFT) * share
    }
}

fn svg(groups: &[(&str, Vec<Ratio>)]) -> Element {
    let axis = Axis::around(groups.iter().flat_map(|(_, ratios)| ratios));
    let (mut rows, mut bottom) = (Vec::new(), TOP);
    for (heading, ratios) in groups {
        rows.push(label(MARGIN, bottom + ROW / 2.0 + 4.5, heading).class("head"));
        bottom += ROW;
        for ratio in ratios {
            rows.extend(bar(ratio, bottom + ROW / 2.0, &axis));
            bottom += ROW;
        }
    }
    let ticks = (axis.from..=axis.to).flat_map(|power| {
        let ratio = 2.0_f64.powi(power);
        let (x, is_kafka) = (axis.x(ratio), power == 0);
        let text = if is_kafka { "Kafka".to_owned() } else { format!("{}×", brief(ratio)) };
        let line = rule([x, TOP], [x, bottom + 4.0]).class(if is_kafka { "ink" } else { "grid" });
        [line, label(x, bottom + 20.0, &text).class("middle faint")]
    });
    let (title, height) = ("Corelog's speed as a multiple of Apache Kafka's", bottom + 34.0);
    let note = "Median and range of the rounds. By default Corelog acknowledges from disk, Kafka \
                from the page cache.";
    let card = Element::new("rect").class("card").at("x", 0.5).at("y", 0.5).with("rx", 6);
    Element::new("svg")
        .with("xmlns", "http://www.w3.org/2000/svg")
        .with("viewBox", format!("0 0 {WIDTH} {height}"))
        .at("width", WIDTH)
        .at("height", height)
        .with("role", "img")
        .and([Element::new("title").text(title), Element::new("style").text(STYLE)])
        .and(card.at("width", WIDTH - 1.0).at("height", height - 1.0))
        .and([label(MARGIN, 26.0, title).class("head"), label(MARGIN, 45.0, note).class("faint")])
        .and(ticks)
        .and(rows)
}

/// A bar from Kafka's line to the median, and a line over the range of the rounds.
fn bar(ratio: &Ratio, middle: f64, axis: &Axis) -> [Element; 4] {
    let Spread { min, median, max } = ratio.spread;
    let (base, end) = (axis.x(1.0), axis.x(median));
    let rect = Element::new("rect")
        .class(if median < 1.0 { "behind" } else { "ahead" })
        .at("x", base.min(end))
        .at("y", middle - THICKNESS / 2.0)
        .at("width", (end - base).abs())
        .at("height", THICKNESS);
    let places = if median < 10.0 { 2 } else { 1 };
    [
        label(MARGIN + 8.0, middle + 4.5, &ratio.title),
        rect,
        rule([axis.x(min), middle], [axis.x(max), middle]).class("ink"),
        label(WIDTH - MARGIN, middle + 4.5, &format!("{median:.places$}×")).class("end head"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::tests::comparison;

    #[test]
    fn more_is_always_better() {
        let mut contest = comparison().contests.remove(0);
        for (title, min, max) in
            [("One partition", 1.4, 2.0), ("One partition (1/time)", 1.0 / 0.7, 1.0 / 0.6)]
        {
            let ratio = single_node(&contest).expect("a goal against Kafka");
            assert_eq!(
                (ratio.title.as_str(), ratio.spread.min, ratio.spread.max),
                (title, min, max)
            );
            contest.claim.goals.remove(0);
        }
        assert_eq!(single_node(&contest), None);
    }

    #[test]
    fn the_clusters_rounds_are_paired() {
        let results = [(OWN, 1, 90.0), (KAFKA, 2, 10.0), (KAFKA, 1, 30.0), (OWN, 3, 1.0)].map(
            |(system, round, value)| ClusterResult {
                scenario: "bulk".to_owned(),
                system: system.to_owned(),
                round,
                readings: BTreeMap::from([("MB/s".to_owned(), vec![value])]),
            },
        );
        let spread = Spread { min: 3.0, median: 3.0, max: 3.0 };
        assert_eq!(cluster(&results), [Ratio { title: "100 KiB batches".to_owned(), spread }]);
    }

    #[test]
    fn curves_have_linear_rates_and_logarithmic_times() {
        let median = vec![(0.0, 1e3), (50.0, 1e4), (100.0, 1e5)];
        let svg = curves(vec![("a".to_owned(), median, Vec::new())]).expect("points").to_string();
        for part in ["xmlns=", "M68 288L293 151L518 14", "thick c0"] {
            assert!(svg.contains(part), "{part} in {svg}");
        }
        assert!(curves(Vec::new()).is_err());
    }

    #[test]
    fn bars_start_at_kafka_on_a_logarithmic_axis() {
        let ratio = |median| Ratio {
            title: "<t>".to_owned(),
            spread: Spread { min: median, median, max: median },
        };
        // From 0.5 to 8, a doubling is 70 wide.
        let svg = svg(&[("g", vec![ratio(0.5), ratio(8.0)])]).to_string();
        for part in [
            r#"class="behind" x="400" y="89" width="70""#,
            r#"class="ahead" x="470" y="113" width="210""#,
            ">8.00×<",
            "&lt;t&gt;",
        ] {
            assert!(svg.contains(part), "{part} in {svg}");
        }
    }
}
