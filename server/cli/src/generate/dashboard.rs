//! The panels in Grafana's JSON model.

use serde_json::{Value, json};

use super::panels::{Panel, ROWS};

/// In units of Grafana's grid, which is 24 wide.
const WIDTH: usize = 6;
const HEIGHT: usize = 8;

pub(super) fn dashboard() -> Value {
    let mut panels = Vec::new();
    for (row, (title, of_row)) in ROWS.iter().enumerate() {
        let y = row * (HEIGHT + 1);
        let place = json!({"x": 0, "y": y, "w": WIDTH * of_row.len(), "h": 1});
        panels.push(json!({"type": "row", "title": title, "gridPos": place}));
        panels.extend(of_row.iter().enumerate().map(|(at, one)| panel(one, at * WIDTH, y + 1)));
    }
    for (id, panel) in (1..).zip(&mut panels) {
        panel["id"] = json!(id);
    }
    json!({
        "uid": "corelog",
        "title": "Corelog",
        "schemaVersion": 39,
        "refresh": "30s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": [
            {"name": "datasource", "type": "datasource", "query": "prometheus"},
            {
                "name": "instance",
                "type": "query",
                "datasource": datasource(),
                "query": "label_values(corelog_info, instance)",
                "refresh": 2,
            },
        ]},
        "panels": panels,
    })
}

fn panel(panel: &Panel, x: usize, y: usize) -> Value {
    let query = panel.query.replace('@', "instance=\"$instance\"");
    let query = query.replace("[]", "[$__rate_interval]");
    json!({
        "type": "timeseries",
        "title": panel.title,
        "gridPos": {"x": x, "y": y, "w": WIDTH, "h": HEIGHT},
        "datasource": datasource(),
        "fieldConfig": {"defaults": {"unit": panel.unit, "min": 0}, "overrides": []},
        "targets": [{"refId": "A", "expr": query, "legendFormat": panel.legend}],
    })
}

fn datasource() -> Value {
    json!({"type": "prometheus", "uid": "${datasource}"})
}
