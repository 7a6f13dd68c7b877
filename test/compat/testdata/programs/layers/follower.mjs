// Prints layered settings for each cache. The arguments are a timeout in ms, and the caches.
const { Client } = await import(process.env.CLIENT);

const [timeoutMs, ...caches] = process.argv.slice(2);
const kv = Client.fromEnv({ timeoutMs: Number(timeoutMs) });
for (const cache of caches) {
  const config = await kv.config(["cfg/defaults/", "cfg/web/"], { cache });
  console.log(`${config.current.db.host} ${config.current.db.id}`);
  await config.close();
}
