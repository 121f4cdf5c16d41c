// The Groups area: the list, or the group that the URL names.

import { html } from "../../lib/html.js";
import { useRoute } from "../../lib/router.js";
import { GroupPage } from "./group.js";
import { GroupList } from "./list.js";

export default function Groups() {
  const name = useRoute().params.get("name");
  return name === null ? html`<${GroupList} />` : html`<${GroupPage} key=${name} name=${name} />`;
}
