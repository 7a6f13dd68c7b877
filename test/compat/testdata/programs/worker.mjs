// Uses the JavaScript client. The argument is a prefix. The other workers do the same.
const { Client } = await import(process.env.CLIENT);

const p = process.argv[2];
const kv = new Client(process.env.FENCEKV_ADDR.split(","), { secret: process.env.FENCEKV_AUTH_TOKEN });
const showCode = (error) => console.log(error.code);

const first = await kv.lock(p + "job", { holder: "first" });
const start = await first.put(p + "job", "first");
await kv.lock(p + "job").catch((error) => console.log("held by", error.problem.holder));
await first.release();

await kv.withLock(p + "job", { waitMs: 60_000 }, async (second) => {
  await second.put(p + "job", "second");
  await kv.put(p + "job", "late", { token: first.token }).catch(showCode);
});

await kv.txn({ resource: p, ops: ["a", "b"].map((name) => ({ op: "put", key: p + "tree/" + name, value: "1" })) });
await kv.put(p + "tree/a", "3", { ifRevision: 0 }).catch(showCode);
await kv.get(p + "missing").catch(showCode);
console.log((await kv.get(p + "job")).text);
for await (const event of kv.watch({ prefix: p + "tree/", after: start.revision, signal: AbortSignal.timeout(60_000) })) {
  if (event.changes) {
    console.log(...event.changes.map((change) => change.key.split("/").at(-1)));
    break;
  }
}
