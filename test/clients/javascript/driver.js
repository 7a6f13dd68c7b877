// Talks to the driver that ../doc.go describes.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { env, execPath, versions } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "fencekv";

export const run = promisify(execFile);

export const isNode = !versions.bun && !versions.deno;
/** The start of a command line that runs a file. */
export const runtime = versions.deno ? [execPath, "run", "--allow-all"] : [execPath];

async function post(url, body = {}) {
  const response = await fetch(url, { method: "POST", body: JSON.stringify(body) });
  if (!response.ok) assert.fail(await response.text());
  return response.json();
}

export async function startCluster(options = {}) {
  const cluster = await post(`${env.FENCEKV_TEST_DRIVER}/clusters`, options);
  return { ...cluster, do: (action, node) => post(`${cluster.url}/${action}`, { node }) };
}

// Stories count their attempts, so the leader should stay even if the machine is busy.
export const shared = await startCluster({ nodes: 3, flags: ["--raft-rtt=40ms"] });
await shared.do("leader");
/** A client of the shared cluster that suffers no faults. */
export const other = new Client(shared.endpoints);

let stories = 0;

/** Returns a client behind a gate, and a key that no other story uses. */
export async function setUp(options = {}, cluster = shared) {
  const { url, endpoints } = await cluster.do("gate");
  const gate = {
    faults: (...faults) => post(`${url}/faults`, faults),
    release: () => post(`${url}/release`),
    cut: () => post(`${url}/cut`),
    reroute: (to) => post(`${url}/reroute`, { endpoints: to.endpoints }),
    requests: async (match) =>
      (await post(`${url}/requests`)).filter(({ line }) => line.startsWith(match)),
    arrived: (match, count = 1) => until(async () => (await gate.requests(match)).length >= count),
    decided: (match) => until(async () => (await gate.requests(match))[0]?.status),
  };
  return { kv: new Client(endpoints, options), endpoints, gate, key: `story-${++stories}` };
}

/** Returns a fault that answers like a node. */
export function problem(status, code, outcome = "not_applied") {
  const detail = "It failed. Nothing was changed.";
  const body = JSON.stringify({ status, code, outcome, title: code, detail });
  return { do: "answer", status, header: { "Fencekv-Node": "n1" }, body };
}

export async function until(condition) {
  for (const end = performance.now() + 30_000; !(await condition()); await sleep(30)) {
    assert.ok(performance.now() < end, `timed out: ${condition}`);
  }
}

/** The failure of a write with an attempt that reached no node. Only Node.js can be sure. */
export function neverArrived(code) {
  return isNode ? `FencekvError ${code} not_applied` : `OutcomeUnknownError ${code} unknown`;
}

/** Checks the class, code and outcome of a failure, and returns the error. */
export async function fails(promise, want) {
  const error = await promise.then(() => assert.fail(`no error, want ${want}`), (error) => error);
  assert.equal(`${error.name} ${error.code} ${error.outcome}`, want);
  return error;
}
