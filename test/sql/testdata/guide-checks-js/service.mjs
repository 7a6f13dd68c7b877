// A web service with node-postgres. The guide's example is in guide.mjs.

import http from "node:http";
import { createRequire } from "node:module";
import { env } from "node:process";
import { pathToFileURL } from "node:url";

const { Client } = await import(pathToFileURL(env.CLIENT).href);
const { start } = await import(pathToFileURL(env.GUIDE).href);
const { Pool } = createRequire(env.LIBRARIES)("pg");

const pool = new Pool({ idleTimeoutMillis: 0 }); // so that a pause changes no count
pool.on("error", () => {}); // of an idle connection, when the database stops
http.createServer(async (request, response) => {
  const n = new URL(request.url, "http://service").searchParams.get("n") ?? "1";
  try {
    const { rows } = await pool.query("SELECT $1::text AS n", [n]);
    response.end(rows[0].n);
  } catch (error) {
    response.writeHead(503).end(String(error));
  }
}).listen(Number(env.PORT), "127.0.0.1");

const kv = Client.fromEnv();
await start({ config: (_, options) => kv.config("app/", env.CHECKED ? options : {}) });
