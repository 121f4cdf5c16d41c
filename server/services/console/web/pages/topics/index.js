// The Topics area: the list, or the topic that the URL names.

import { html } from "../../lib/html.js";
import { useRoute } from "../../lib/router.js";
import { TopicList } from "./list.js";
import { TopicPage } from "./topic.js";

export default function Topics() {
  const name = useRoute().params.get("name");
  return name ? html`<${TopicPage} key=${name} name=${name} />` : html`<${TopicList} />`;
}
