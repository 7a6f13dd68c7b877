// If these fail, a busy program loses its lease or blames a node for its own pause, or the client
// bypasses a proxy. Each story is a process, see programs.js.

import { execPath } from "node:process";
import { run, shared, startCluster } from "./driver.js";

/** @param {string} name @param {object} [options] for a cluster of its own */
const program = (name, options) => async (t) => {
  const cluster = JSON.stringify(options ? await startCluster(options) : shared);
  const command = [execPath, "programs.js", name, cluster];
  await run("sh", ["-c", 'ulimit -n 128 && exec "$@"', "sh", ...command], { signal: t.signal });
};

export default {
  "synchronous steps": program("steps", { access: true, tls: true }),
  "few files and a frozen leader": program("files", { nodes: 3 }),
  "fetch is used only if the program has configured it": program("fetch"),
};
