// If these fail, a fleet of programs answers slow nodes with new connections, and keeps them down.

import { execPath } from "node:process";
import { run, runtime, startCluster, until } from "./driver.js";

/** Runs a case of counted.js. @param {string[]} args */
function runCounted(...args) {
  return run(runtime[0], [...runtime.slice(1), "counted.js", ...args]);
}

export default {
  async "each rule holds in a simulated network"() {
    await run(execPath, ["network.js"]);
  },

  async "a follower of slow nodes has two connections"() {
    const { endpoints: [endpoint], ...cluster } = await startCluster(); // one node has no elections
    await cluster.do("leader");
    await until(async () => (await (await fetch(`${endpoint}/v1/status`)).json()).level >= 4);
    await runCounted("follower", endpoint);
  },

  async "a call that gives up leaves its handshake to the next one"() {
    const { endpoints: [endpoint], tlsDir, ...cluster } = await startCluster({ tls: true });
    await cluster.do("leader");
    await runCounted("handshake", endpoint, `${tlsDir}/ca.pem`);
  },
};
