//! The page that is printed.

use std::fmt::{self, Formatter};

use corelog_wire::messages::clients::ClientReport;
use serde::Serialize;

use super::Order;
use super::client::{Client, Topic, merge};
use crate::cluster::each_broker::Answers;
use crate::escape::Escaped;
use crate::names::shown;
use crate::output::{Table, counted, duration, size};

/// Topics that a cell names.
const NAMED: usize = 2;

/// A broker's report has only the error's code.
const DENIAL_HINT: &str = "; the lines `audit: denied` in the brokers' logs name what was denied";

const HEAD: [&str; 14] = [
    "client id",
    "principal",
    "address",
    "library",
    "open",
    "in/s",
    "out/s",
    "records in/s",
    "requests/s",
    "errors",
    "throttled",
    "idle",
    "writes",
    "reads",
];

/// What only the sum over all brokers can decide.
pub(super) struct Selection<'a> {
    pub(super) has_topic: bool,
    pub(super) group: Option<&'a str>,
    pub(super) needs_habit: bool,
    pub(super) order: Order,
    pub(super) rows: usize,
}

#[derive(Debug, Serialize)]
pub(super) struct Page {
    time_ms: i64,
    clients: Vec<Client>,
    /// Clients that match, and are beyond `--rows`.
    more_clients: usize,
    brokers: Vec<Broker>,
    /// What else is left out, in words.
    gaps: Vec<String>,
}

/// With an error, the counts are 0.
#[derive(Debug, Default, Serialize)]
struct Broker {
    id: i32,
    error: Option<String>,
    unlisted_clients: i64,
    forgotten_clients: i64,
    incomplete_clients: i64,
}

impl Selection<'_> {
    fn wants(&self, client: &Client) -> bool {
        (!self.has_topic || !client.topics.is_empty())
            && self.group.is_none_or(|group| client.groups.contains(group))
            && (!self.needs_habit || !client.habits.is_empty())
    }

    fn rank(&self, client: &Client) -> f64 {
        match self.order {
            Order::Load => client.habits.len().min(1) as f64,
            Order::Bytes => client.flow.bytes(),
            Order::Requests => client.requests_per_second,
            Order::Connections => client.connections_per_second,
            Order::Errors => client.errors as f64,
            Order::Throttled => client.throttled_ms as f64,
        }
    }
}

impl Page {
    pub(super) fn new(answers: Answers<ClientReport>, wanted: &Selection<'_>, now_ms: i64) -> Page {
        let reports = answers.iter().filter_map(|(id, report)| Some((*id, report.as_ref().ok()?)));
        let rows = reports.flat_map(|(id, report)| report.clients.iter().map(move |row| (id, row)));
        let mut clients = merge(rows, now_ms);
        clients.retain(|client| wanted.wants(client));
        if wanted.has_topic {
            clients.iter_mut().for_each(|client| client.flow = client.topics[0].flow);
        }
        clients.sort_by(|one, other| {
            let ties = || (other.weight, other.last_seen_ms).cmp(&(one.weight, one.last_seen_ms));
            let rank = wanted.rank(other).total_cmp(&wanted.rank(one));
            rank.then(other.load.total_cmp(&one.load)).then_with(ties)
        });
        let more_clients = clients.len().saturating_sub(wanted.rows);
        clients.truncate(wanted.rows);
        let brokers = Vec::from_iter(answers.into_iter().map(Broker::new));
        let gaps = brokers.iter().flat_map(Broker::gaps).collect();
        Page { time_ms: now_ms, clients, more_clients, brokers, gaps }
    }

    /// Whether every broker has answered, and no client matches.
    pub(super) fn is_surely_empty(&self) -> bool {
        self.clients.is_empty() && self.brokers.iter().all(|broker| broker.error.is_none())
    }

    fn row(&self, client: &Client) -> Vec<String> {
        let software = [&client.library, &client.version].into_iter().flatten();
        let software = Vec::from_iter(software.map(String::as_str)).join(" ");
        vec![
            shown(&client.client_id),
            shown(&client.principal),
            client.address.clone(),
            if software.is_empty() { "?".to_owned() } else { software },
            client.open_connections.to_string(),
            size(client.flow.bytes_in_per_second as i64),
            size(client.flow.bytes_out_per_second as i64),
            format!("{:.1}", client.flow.records_in_per_second),
            format!("{:.1}", client.requests_per_second),
            client.errors.to_string(),
            match client.throttled_ms {
                0 => "-".to_owned(),
                ms @ ..1_000 => format!("{ms} ms"),
                ms => duration(ms),
            },
            duration(self.time_ms - client.last_seen_ms),
            topics_cell(client, |topic| topic.last_write_ms.is_some()),
            topics_cell(client, |topic| topic.last_read_ms.is_some()),
        ]
    }

    /// Its habits, and its last error if that is recent.
    fn write_remarks(&self, f: &mut Formatter<'_>, client: &Client) -> fmt::Result {
        let error = client.last_error.as_ref().filter(|_| client.errors > 0);
        if client.habits.is_empty() && error.is_none() {
            return Ok(());
        }
        let [id, principal] = [&client.client_id, &client.principal].map(|name| shown(name));
        write!(
            f,
            "\n\n{} of {} at {}:",
            Escaped(&id),
            Escaped(&principal),
            Escaped(&client.address)
        )?;
        for habit in &client.habits {
            write!(f, "\n- {}\n  remedy: {}", habit.problem, habit.remedy)?;
        }
        error.into_iter().try_for_each(|error| {
            let ago = duration(self.time_ms - error.time_ms);
            let is_denial = error.name.ends_with("_AUTHORIZATION_FAILED");
            let hint = if is_denial { DENIAL_HINT } else { "" };
            write!(f, "\n- its last error was {}, {ago} ago{hint}", error.name)
        })
    }
}

/// `one,other+3`, or `-`.
fn topics_cell(client: &Client, is_wanted: fn(&Topic) -> bool) -> String {
    let wanted = client.topics.iter().filter(|topic| is_wanted(topic));
    let names = Vec::from_iter(wanted.map(|topic| topic.name.as_str()));
    let cut = if client.has_more_topics { " or more" } else { "" };
    match names.len() {
        0 => "-".to_owned(),
        1..=NAMED => names.join(","),
        all => format!("{} and {}{cut}", names[..NAMED].join(","), all - NAMED),
    }
}

impl Broker {
    fn new((id, report): (i32, Result<ClientReport, String>)) -> Broker {
        match report {
            Ok(report) => Broker {
                id,
                error: None,
                unlisted_clients: report.unlisted,
                forgotten_clients: report.forgotten,
                incomplete_clients: report.incomplete,
            },
            Err(why) => Broker { id, error: Some(why), ..Broker::default() },
        }
    }

    fn gaps(&self) -> Vec<String> {
        let id = self.id;
        let cuts = [
            (self.unlisted_clients, "has not listed its", "of least load; filter, or raise --rows"),
            (self.forgotten_clients, "had no room for", "of little load that had disconnected"),
            (self.incomplete_clients, "had no room for some topics or groups of", ""),
        ];
        let cuts = cuts.into_iter().filter(|(count, ..)| *count > 0).map(|(count, what, which)| {
            let clients = counted(count as usize, "client");
            format!("broker {id} {what} {clients} {which}").trim_end().to_owned()
        });
        let silent = self.error.iter().map(|why| format!("broker {id} is left out: {why}"));
        silent.chain(cuts).collect()
    }
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let rows = self.clients.iter().map(|client| self.row(client));
        let head = HEAD.map(str::to_owned).to_vec();
        match self.clients.is_empty() {
            true => f.write_str("no clients")?,
            false => write!(f, "{}", Table([head].into_iter().chain(rows).collect()))?,
        }
        if self.more_clients > 0 {
            write!(f, "\nand {} more; --rows shows them", self.more_clients)?;
        }
        self.clients.iter().try_for_each(|client| self.write_remarks(f, client))?;
        if !self.gaps.is_empty() {
            f.write_str("\n")?;
        }
        self.gaps.iter().try_for_each(|gap| write!(f, "\n{}", Escaped(gap)))
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::error_code::ErrorCode;
    use corelog_wire::messages::clients::{ClientCounts, ClientRow, ClientTopic};

    use super::*;

    const ALL: Selection<'_> = Selection {
        has_topic: false,
        group: None,
        needs_habit: false,
        order: Order::Load,
        rows: 9,
    };

    /// A tenth of its bytes go to its topic.
    fn row(id: &str, seconds: i64, bytes_in: i64, brief_connections: i64) -> ClientRow {
        let recent = ClientCounts { bytes_in, brief_connections, ..ClientCounts::default() };
        let topic = ClientTopic { name: "t".into(), write_ms_ago: 0, ..ClientTopic::default() };
        ClientRow {
            client_id: id.into(),
            current_ms: seconds * 1_000,
            current: recent.clone(),
            recent,
            topics: vec![ClientTopic { bytes_in: bytes_in / 10, ..topic }],
            ..ClientRow::default()
        }
    }

    fn page(selection: &Selection<'_>) -> Page {
        let report = |clients| Ok(ClientReport { clients, ..ClientReport::default() });
        let service = ClientRow { kind: 1, ..row("service", 1, 0, 99) };
        let topics = vec![ClientTopic { name: "t".into(), ..ClientTopic::default() }];
        let commits = ClientRow { topics, groups: vec!["g".into()], ..row("commits", 1, 0, 0) };
        let answers = vec![
            (1, report(vec![row("big", 1, 100_000, 0), row("spread", 1, 100, 10), service])),
            (2, report(vec![row("spread", 5, 100, 10), commits])),
            (3, Err("down\n".to_owned())),
            (4, Ok(ClientReport { forgotten: 250, ..ClientReport::default() })),
        ];
        Page::new(answers, selection, 5_000)
    }

    #[test]
    fn clients_are_summed_over_the_brokers_and_then_selected() {
        for (selection, expected, more) in [
            (ALL, "spread:40 big:100000 commits:0 service:0", 0),
            (Selection { order: Order::Bytes, rows: 1, ..ALL }, "big:100000", 3),
            (Selection { needs_habit: true, ..ALL }, "spread:40", 0),
            (Selection { group: Some("g"), ..ALL }, "commits:0", 0),
            (Selection { has_topic: true, ..ALL }, "spread:4 big:10000 service:0", 0),
        ] {
            let page = page(&selection);
            let word = |one: &Client| format!("{}:{}", one.client_id, one.flow.bytes_in_per_second);
            assert_eq!(Vec::from_iter(page.clients.iter().map(word)).join(" "), expected);
            assert_eq!(page.more_clients, more);
        }
    }

    fn page_of(clients: Vec<ClientRow>) -> Page {
        Page::new(vec![(1, Ok(ClientReport { clients, ..ClientReport::default() }))], &ALL, 5_000)
    }

    #[test]
    fn present_load_ranks_above_earlier_load() {
        let counts =
            |requests, connections| ClientCounts { requests, connections, ..Default::default() };
        let client = |id: &str, seconds, current, recent| ClientRow {
            current,
            recent,
            ..row(id, seconds, 0, 0)
        };
        let page = page_of(vec![
            client("ended", 60, counts(0, 0), counts(90_000, 1)),
            client("commands", 60, counts(210, 60), counts(2_100, 600)),
            client("new", 10, counts(400, 1), counts(400, 1)),
        ]);
        let ids = Vec::from_iter(page.clients.iter().map(|one| one.client_id.as_str()));
        assert_eq!(ids, ["new", "commands", "ended"]);
    }

    #[test]
    fn a_denial_points_to_the_audit_log() {
        for (last_error, points) in
            [(ErrorCode::TopicAuthorizationFailed, true), (ErrorCode::MessageTooLarge, false)]
        {
            let recent = ClientCounts { errors: 1, ..ClientCounts::default() };
            let failed =
                ClientRow { recent, last_error, last_error_ms_ago: 0, ..row("c", 1, 0, 0) };
            let text = page_of(vec![failed]).to_string();
            assert_eq!(text.contains("`audit: denied`"), points, "{text}");
        }
    }

    #[test]
    fn the_text_says_what_is_left_out() {
        let text = page(&Selection { rows: 1, ..ALL }).to_string();
        for words in ["and 3 more", "20 connections", "3 is left out: down\\n", "for 250 clients"] {
            assert!(text.contains(words), "{text}");
        }
    }
}
