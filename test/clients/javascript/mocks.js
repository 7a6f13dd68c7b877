// The program of ../mocks_test.go. Its arguments are a library that intercepts node:https, and the
// folder in which that is installed.

import assert from "node:assert/strict";
import https from "node:https";
import { createRequire } from "node:module";
import { argv, env, exit } from "node:process";
import { Client } from "fencekv";

const [library, folder] = argv.slice(2);
const started = await fetch(`${env.FENCEKV_TEST_DRIVER}/clusters`, {
  method: "POST", body: JSON.stringify({ tls: true }),
});
const { endpoints, tlsDir } = await started.json();

const libraries = {
  nock: () => createRequire(folder)("nock"),
  msw: () => createRequire(folder)("msw/node").setupServer().listen(),

  // Like them, it replaces the agent, and expects a socket from the original one.
  wrapper() {
    const { request } = https;
    https.request = (options, onResponse) => {
      const agent = new https.Agent();
      agent.createConnection = (...args) => options.agent.createConnection(...args).setNoDelay();
      return request({ ...options, agent }, onResponse);
    };
  },
};
libraries[library]();

const kv = new Client(endpoints, { cacert: `${tlsDir}/ca.pem`, timeoutMs: 30_000 });
await kv.withLock("app/n", {}, (lock) => lock.put("app/n", "1"));
assert.equal((await kv.get("app/n")).text, "1");
for await (const { keys } of kv.follow({ prefix: "app/" })) {
  if (keys.length === 2) break;
  await kv.put("app/m", "2");
}
exit(0);
