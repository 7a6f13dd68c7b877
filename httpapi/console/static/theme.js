// Applies the chosen theme. This is not a module, so that it runs before the first paint.
{
  const THEME = "fencekv.theme";
  const root = document.documentElement;
  root.dataset.theme = localStorage.getItem(THEME) ?? "";

  addEventListener("click", (event) => {
    if (!event.target.closest?.("#theme")) return;
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    const next = (root.dataset.theme || system) === "dark" ? "light" : "dark";
    root.dataset.theme = next === system ? "" : next; // switching back follows the system again
    localStorage.setItem(THEME, root.dataset.theme);
  });
}
