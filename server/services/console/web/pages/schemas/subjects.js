// The list of subjects, with the registry's own settings.

import { useCommand } from "../../lib/api.js";
import { integer } from "../../lib/format.js";
import { html } from "../../lib/html.js";
import { paths, useParam } from "../../lib/router.js";
import { Badge, CheckboxField, Empty, Loaded, Name, Page, Stat, Stats } from "../../ui/index.js";
import { Table } from "../../ui/table.js";
import { formatName, REFRESH_MS } from "./model.js";
import { Register } from "./register.js";
import { SetLevel, SetMode, SettingStats, useSettings } from "./settings.js";

/**
 * @typedef {{subject: string, deleted: boolean,
 *   latest?: {version: number, id: number, schemaType: string}}} Row
 */

/** @type {import("../../ui/table.js").Column<Row>[]} */
const COLUMNS = [
  {
    key: "subject",
    label: "Subject",
    render: ({
      subject,
      deleted,
    }) => html`<${Name} text=${subject} href=${paths.subject(subject)} />
      ${deleted && html` <${Badge}>deleted<//>`}`,
  },
  {
    key: "format",
    label: "Format",
    value: ({ latest }) => latest && formatName(latest.schemaType),
  },
  { key: "version", label: "Latest version", numeric: true, value: (row) => row.latest?.version },
  {
    key: "id",
    label: "Schema id",
    numeric: true,
    value: (row) => row.latest?.id,
    render: (row) => row.latest?.id ?? "–",
  },
];

export function Subjects() {
  /** @type {import("../../lib/api.js").Query<Row[]>} */
  const query = useCommand(["schema", "list", "--details", "--deleted"], { refreshMs: REFRESH_MS });
  const settings = useSettings(null);
  const live = query.data?.filter((row) => !row.deleted);
  const actions = html`
    <${Register} />
    <${SetLevel} subject=${null} current=${settings.level.data} />
    <${SetMode} subject=${null} current=${settings.mode.data} />
  `;
  const empty = html`<${Empty} title="No schemas yet" icon="schemas">
    Register a schema here, or let a producer's serializer register one. Subjects that you may not
    describe are not listed.
  <//>`;
  return html`<${Page} title="Schemas" actions=${actions}>
    <${Stats}>
      <${Stat} label="Subjects" value=${integer(live?.length)} />
      <${SettingStats} ...${settings} isGlobal />
    <//>
    <${Loaded} query=${query} what="the subjects" empty=${empty}>
      ${(/** @type {Row[]} */ rows) => html`<${SubjectTable} rows=${rows} />`}
    <//>
  <//>`;
}

/** @param {{rows: Row[]}} props */
function SubjectTable({ rows }) {
  const [deleted, setDeleted] = useParam("deleted");
  const toolbar = html`<${CheckboxField}
    label="Show deleted"
    value=${Boolean(deleted)}
    onChange=${(/** @type {boolean} */ isOn) => setDeleted(isOn ? "true" : "")}
  />`;
  return html`<${Table}
    label="Subjects"
    rows=${deleted ? rows : rows.filter((row) => !row.deleted)}
    columns=${COLUMNS}
    rowKey=${(/** @type {Row} */ row) => row.subject}
    search="Search subjects"
    sort="subject"
    toolbar=${toolbar}
    empty="No subjects"
  />`;
}
