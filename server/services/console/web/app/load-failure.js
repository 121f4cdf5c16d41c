// Says why the page's modules could not be loaded. A classic script: a browser requests a module
// with an Origin, which the server refuses if a reverse proxy has changed the Host.

{
  const reason = async () => {
    try {
      // A POST has an Origin too. This path takes no POST, so nothing is changed.
      const response = await fetch("/", { method: "POST" });
      if (response.status === 403) return String((await response.json()).message);
    } catch {
      // The server is away, or a proxy has answered.
    }
    return "A file of the page could not be loaded. Reload the page.";
  };

  /**
   * @param {string} tag
   * @param {Partial<HTMLElement>} properties
   * @param {(Node | string)[]} children
   */
  const element = (tag, properties, ...children) => {
    const made = Object.assign(document.createElement(tag), properties);
    made.append(...children);
    return made;
  };

  /** @param {Event} event */
  const explain = async ({ target }) => {
    if (!(target instanceof HTMLScriptElement) || target.type !== "module") return;
    const title = element("strong", {}, "The console could not start");
    const why = element("div", {}, await reason());
    const text = element("div", { className: "notice-text" }, title, why);
    const notice = element("div", { className: "notice bad", role: "alert" }, text);
    document.getElementById("app")?.append(element("main", { className: "entrance" }, notice));
  };

  addEventListener("error", explain, { capture: true });
}
