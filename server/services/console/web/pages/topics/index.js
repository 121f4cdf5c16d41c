// The Topics area: the list, the history, or the topic that the URL names.

import { html } from "../../lib/html.js";
import { useRoute } from "../../lib/router.js";
import { HistoryPage } from "./history.js";
import { TopicList } from "./list.js";
import { TopicPage } from "./topic.js";

export default function Topics() {
  const { params } = useRoute();
  const [name, history] = [params.get("name"), params.get("history")];
  if (history !== null) return html`<${HistoryPage} key=${history} name=${history} />`;
  return name ? html`<${TopicPage} key=${name} name=${name} />` : html`<${TopicList} />`;
}
