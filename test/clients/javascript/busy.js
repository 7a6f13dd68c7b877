// If these fail, a busy program loses its lease or blames a node for its own pause, or the client
// bypasses a proxy. Most stories are processes, see programs.js.

import assert from "node:assert/strict";
import { isNode, run, runtime, setUp, shared, startCluster, until } from "./driver.js";

/** @param {string} name @param {object} [options] for a cluster of its own */
const program = (name, options) => async (t) => {
  const cluster = JSON.stringify(options ? await startCluster(options) : shared);
  const command = [...runtime, "programs.js", name, cluster];
  await run("sh", ["-c", 'ulimit -n 128 && exec "$@"', "sh", ...command], { signal: t.signal });
};

export default {
  "synchronous steps": program("steps", { access: true, tls: true }),
  "a pause costs no connection": program("reuse", { access: true, tls: true }),
  "few files and a frozen leader": program("files", { nodes: 3 }),
  "waits rest until a file is free": program("idle"),
  "a handshake that nobody waits for lets the program exit": program("exit"),
  "fetch is used only if the program has configured it": program(isNode ? "fetch" : "proxy"),

  async "frameworks, slow reloads and error texts do no harm"({ signal }) {
    await run(runtime[0], ["hosts.js"], { signal });
  },

  async "a response may end later than its last byte"() {
    const unexported = "./node_modules/fencekv/lib/incoming.js";
    const { IncomingResponse } = await import(unexported);
    const { Readable } = await import("node:stream");
    const headers = { "content-length": "2" };
    const message = Object.assign(new Readable({ read() {} }), { headers });
    message.push("ok");
    const reader = new IncomingResponse(message).body.getReader();
    assert.equal(String((await reader.read()).value), "ok");
    const last = reader.read();
    message.push(null);
    await until(() => message.readableEnded);
    assert.equal((await last).done, true);
  },

  async "registrations take turns"({ signal }) {
    const { kv, gate, key } = await setUp();
    const match = "POST /v1/acquire/";
    await gate.faults({ match, do: "lose-request", times: -1 });
    const servers = await Promise.all(Array.from({ length: 30 }, (_, i) =>
      kv.register(`${key}/`, String(i), { ttlMs: 3_600_000, signal })));
    await gate.arrived(match, 20);
    const { size } = new Set((await gate.requests(match)).slice(0, 20).map(({ line }) => line));
    assert.ok(size < 10, `${size} registrations try at once`);
    await gate.faults();
    await until(() => servers.every(({ listed }) => listed));
    await Promise.all(servers.map((server) => server.close()));
  },
};
