// The shared components, for the pages.

export { Action } from "./action.js";
export { AmountField } from "./amount.js";
export { Button, CopyButton } from "./button.js";
export { Chart, Sparkline } from "./chart.js";
export { Code, CommandLine, Highlight, Json } from "./code.js";
export { ConfigTable } from "./config-table.js";
export { Dialog } from "./dialog.js";
export { Badge, Card, Facts, Meter, Name, Stat, Stats, Time } from "./display.js";
export * from "./fields.js";
export { Icon } from "./icon.js";
export { Empty, Loaded, Notice, Skeleton, Spinner } from "./loaded.js";
export { Message } from "./message.js";
export { Page, Tabs, useTab } from "./page.js";
export { Table } from "./table.js";
export { toast } from "./toast.js";
