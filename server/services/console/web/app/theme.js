// Chooses light or dark. A classic script, so that it runs before the first paint.

{
  const KEY = "corelog.theme";
  const system = matchMedia("(prefers-color-scheme: dark)");
  const root = document.documentElement;
  const systemTheme = () => (system.matches ? "dark" : "light");

  const apply = () => {
    let chosen = null;
    try {
      chosen = localStorage.getItem(KEY);
    } catch {
      // The browser blocks storage.
    }
    root.dataset.theme = chosen === "dark" || chosen === "light" ? chosen : systemTheme();
  };

  // A switch back to the system's theme follows the system again.
  addEventListener("switchtheme", () => {
    const chosen = root.dataset.theme === "dark" ? "light" : "dark";
    root.dataset.theme = chosen;
    try {
      if (chosen === systemTheme()) localStorage.removeItem(KEY);
      else localStorage.setItem(KEY, chosen);
    } catch {
      // The choice lasts until the next load.
    }
  });
  system.addEventListener("change", apply);
  addEventListener("storage", apply);
  apply();
}
