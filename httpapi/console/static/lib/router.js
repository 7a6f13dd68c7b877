// Addresses look like #/locks?resource=app/report.

/**
 * Returns the address of a page: href("keys", { key }). Empty parameters are left out, and an array
 * repeats its parameter.
 */
export function href(page, params = {}) {
  const query = new URLSearchParams(Object.entries(params).flatMap(([name, values]) =>
    [values].flat().filter(Boolean).map((value) => [name, value])));
  return `#/${page}${query.size ? "?" : ""}${String(query).replaceAll("%2F", "/")}`;
}

/**
 * Returns the path of the API for a key or a folder. Slashes stay, because Apache refuses escaped
 * ones, unless the browser would then resolve "a/../b".
 */
export function apiPath(route, name) {
  const escaped = encodeURIComponent(name);
  const hasDots = name.split("/").some((part) => part === "." || part === "..");
  return `/v1/${route}/${hasDots ? escaped : escaped.replaceAll("%2F", "/")}`;
}

export function navigate(page, params) {
  location.hash = href(page, params);
}

/** Records a page's state in the address, without mounting the page again. */
export function replaceParams(params) {
  history.replaceState(history.state, "", href(currentRoute().name, params));
}

/** Records a place in a list with the entry of the browser's history, so that Back finds it. */
export function remember(name, value) {
  history.replaceState({ ...history.state, [name]: value }, "");
}

export function remembered(name) {
  return history.state?.[name];
}

export function currentRoute() {
  const [, name, query] = location.hash.match(/^#?\/?([^?]*)(.*)$/);
  return { name: name || "overview", params: new URLSearchParams(query) };
}
