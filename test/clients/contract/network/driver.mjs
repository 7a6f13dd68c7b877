// Runs many JavaScript clients for the table of network faults. See doc.go.

import { createInterface } from "node:readline";
import { Client } from "../../../../clients/javascript/fencekv.js";

// One client with all that it has begun. Each method is a call of the test.
class Program {
  ping() {}

  open(endpoints, cacert) {
    this.kv = new Client(endpoints.split(","), { cacert });
    this.closing = new AbortController();
  }

  get(key) {
    return this.kv.get(key);
  }

  put(key) {
    return this.kv.put(key, "");
  }

  async lock(key) {
    this.lease = await this.kv.lock(key);
  }

  held() {
    this.lease.signal.throwIfAborted();
  }

  async register(key) {
    this.registration = await this.kv.register(key, "");
  }

  async follow(layer) {
    this.config = await this.kv.config(layer);
  }

  changed() {
    if (!this.config.current.changed) throw new Error("the configuration is the old one");
  }

  async watch(prefix, after) {
    const { signal } = this.closing;
    for await (const event of this.kv.watch({ prefix, after: Number(after), signal })) {
      if (event.changes?.length > 0) return;
    }
    throw new Error("the watch has ended");
  }

  close() {
    this.closing.abort();
    return Promise.all([this.lease?.release(), this.registration?.close(), this.config?.close()]);
  }
}

const programs = {};

async function run(line) {
  const [id, client, call, ...args] = line.split(" ");
  programs[client] ??= new Program();
  try {
    await programs[client][call](...args);
    console.log(id);
  } catch (error) {
    console.log(id, JSON.stringify(String(error)));
  }
}

createInterface({ input: process.stdin }).on("line", run).on("close", () => process.exit());
