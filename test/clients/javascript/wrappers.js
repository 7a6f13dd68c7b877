// A program of ../mocks_test.go, for a client without certificates. Its arguments are a library
// that wraps fetch, and the folder in which that is installed.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { createRequire } from "node:module";
import net from "node:net";
import { argv, env, exit } from "node:process";
import { Client } from "fencekv";

const [library, folder] = argv.slice(2);
const load = createRequire(folder);

/** @param {object} options */
async function startNode(options) {
  const body = JSON.stringify(options);
  return (await fetch(`${env.FENCEKV_TEST_DRIVER}/clusters`, { method: "POST", body })).json();
}

const { endpoints: [endpoint] } = await startNode({});
const MOCKED = "/v1/kv/mocked";
const AS_NODE = { "Fencekv-Node": "n1" };

/** Counts under a lock. @param {object} [options] */
async function checkCalls(options) {
  const kv = new Client(endpoint, { timeoutMs: 30_000, ...options });
  await kv.withLock("app/n", (lock) => lock.put("app/n", "0"));
  for (let i = 0; i < 4; i++) {
    await kv.withLock("app/n", async (lock) =>
      lock.put("app/n", String(Number((await kv.get("app/n")).text) + 1)));
  }
  assert.equal((await kv.get("app/n")).text, "4");
  return kv;
}

/** The mock must answer for its key, and let all other calls pass. */
async function checkMock() {
  const kv = await checkCalls();
  assert.equal((await kv.get("mocked")).text, "from the mock");
}

async function startProxy() {
  const proxy = { url: "", requests: 0 };
  const { hostname, port } = new URL(endpoint);
  const server = http.createServer((request, response) => {
    proxy.requests++;
    const { method, headers } = request;
    const { pathname, search } = new URL(request.url);
    const options = { hostname, port, method, headers, path: pathname + search };
    request.pipe(http.request(options, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode, answer.headers))));
  });
  server.on("connect", (_, client) => {
    proxy.requests++;
    client.write("HTTP/1.1 200 OK\r\n\r\n");
    client.pipe(net.connect(port, hostname)).pipe(client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  proxy.url = `http://127.0.0.1:${server.address().port}`;
  return proxy;
}

const libraries = {
  async nock() {
    const nock = load("nock").default ?? load("nock"); // version 15 is an ES module
    nock(endpoint, { allowUnmocked: true }).get(MOCKED).reply(200, "from the mock", AS_NODE);
    await checkMock();
  },

  async msw() {
    const answer = () => new Response("from the mock", { headers: AS_NODE });
    const { http: handlers, passthrough } = load("msw");
    const rest = handlers.all(`${endpoint}/*`, () => passthrough());
    load("msw/node").setupServer(handlers.get(endpoint + MOCKED, answer), rest).listen();
    await checkMock();
  },

  async undici() {
    const secure = await startNode({ tls: true });
    const { Agent, interceptors, MockAgent, ProxyAgent, setGlobalDispatcher } = load("undici");
    await checkCalls({ fetch: load("undici").fetch });

    const mock = new MockAgent();
    mock.get(endpoint).intercept({ path: MOCKED })
      .reply(200, "from the mock", { headers: AS_NODE });
    setGlobalDispatcher(mock);
    await checkMock();

    setGlobalDispatcher(new Agent().compose(interceptors.cache({ cacheByDefault: 3_600_000 })));
    await checkCalls();

    const proxy = await startProxy();
    setGlobalDispatcher(new ProxyAgent(proxy.url));
    const cacert = `${secure.tlsDir}/ca.pem`;
    await new Client(secure.endpoints, { cacert, timeoutMs: 30_000 }).put("k", "v");
    assert.equal(proxy.requests, 0, "the guide says that cacert goes around a proxy");
    await checkCalls();
    assert.ok(proxy.requests > 0, "the client has gone around the proxy");
  },
};
await libraries[library]();
exit(0);
