// The Transactions area: the list, or the transactional id that the URL names.

import { html } from "../../lib/html.js";
import { useRoute } from "../../lib/router.js";
import { TransactionList } from "./list.js";
import { TransactionPage } from "./transaction.js";

export default function Transactions() {
  const id = useRoute().params.get("id");
  return id ? html`<${TransactionPage} key=${id} id=${id} />` : html`<${TransactionList} />`;
}
