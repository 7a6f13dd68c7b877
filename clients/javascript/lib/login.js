// Exchanges a token for a secret, again and again.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { jsonOf, post } from "./encoding.js";
import { errorOf, failureOf, invalid } from "./errors.js";
import { Exchange } from "./http.js";
import { sleep } from "./time.js";

const LOGIN_PAUSE_MS = 250; // between logins in the background, and after one without a token

export class Login {
  #tokenSource; // a file or a function, to log in with
  #session; // of the last login: its secret, a Stopwatch, and lastsMs and renewAfterMs on that
  #hasLoggedIn = false; // then the settings are right, and a failure to get a token may pass
  #loggingIn; // a promise, while a login is under way
  #timeoutMs;
  #attempt;

  /**
   * @param {string | Function} tokenSource @param {number} timeoutMs
   * @param {(endpoint: any, request: any, limitMs: number) => Promise<any>} attempt
   */
  constructor(tokenSource, timeoutMs, attempt) {
    this.#tokenSource = tokenSource;
    this.#timeoutMs = timeoutMs;
    this.#attempt = attempt;
  }

  get latestSecret() {
    return this.#session?.secret;
  }

  // Returns a valid secret, and logs in at the endpoint if there is none. Once half of a session is
  // over, it gets the next one in the background. So renewals don't wait for a login.
  async secret(endpoint, exchange) {
    const logIn = () => (this.#loggingIn ??=
      this.#logIn(endpoint, exchange.traffic).finally(() => (this.#loggingIn = undefined)));
    const session = this.#session;
    const ageMs = session?.age.elapsedMs;
    if (!(ageMs < session?.lastsMs)) {
      exchange.unsent = true;
      const secret = await logIn();
      exchange.throwIfEnded();
      exchange.unsent = false;
      return secret;
    }
    if (ageMs >= session.renewAfterMs) {
      session.renewAfterMs = ageMs + Math.max((session.lastsMs - ageMs) / 8, LOGIN_PAUSE_MS);
      logIn().catch(() => {}); // the old secret stays in use
    }
    return session.secret;
  }

  /** @param {string} secret one that a node has refused */
  forget(secret) {
    if (this.#session?.secret === secret) this.#session = undefined;
  }

  // A failure counts as that of a request that was never sent.
  async #logIn(endpoint, traffic) {
    const loginToken = await readToken(this.#tokenSource, this.#timeoutMs).catch(async (error) => {
      if (!this.#hasLoggedIn) throw error;
      await sleep(LOGIN_PAUSE_MS); // meanwhile all requests share this failure
      const { problem, cause } = error;
      throw errorOf({ ...problem, code: "no_token", title: "No login token" }, { cause });
    });
    try {
      const lane = traffic?.patient ? "call" : "renewal";
      const request = { ...post("/v1/access/login"), loginToken, lane, traffic };
      const answer = await this.#attempt(endpoint, request, Math.max(this.#timeoutMs / 3, 1000));
      const { secret, remainingMs: lastsMs } = jsonOf(answer);
      const renewAfterMs = Math.max(lastsMs / 2, LOGIN_PAUSE_MS);
      this.#session = { secret, age: answer.sent, lastsMs, renewAfterMs };
      this.#hasLoggedIn = true;
      return secret;
    } catch (error) {
      const { problem, cause } = failureOf(endpoint.url, error);
      const detail = `The login failed: ${problem.detail}`;
      throw errorOf({ ...problem, detail, outcome: "not_applied" }, { cause });
    }
  }
}

// All requests share one login, so a function that hangs must not hold it up for ever.
async function readToken(source, limitMs) {
  const isFunction = typeof source === "function";
  const read = async () =>
    isFunction ? source() : (await import("node:fs/promises")).readFile(source, "utf8");
  try {
    const text = await new Exchange().limit(limitMs, read());
    const token = typeof text === "string" ? text.trim() : "";
    if (token.length > 64 * 1024) throw new Error("it is larger than 64 KiB");
    if (/^[!-~]+$/.test(token)) return token;
    if (!isFunction && token.includes("\0")) throw new Error("it is not UTF-8. Save it as UTF-8");
    throw new Error("it is not one word of visible ASCII");
  } catch (cause) {
    const where = isFunction ? 'the option "loginToken"' : `the file ${source}`;
    throw invalid(`The login token can't be read: ${cause}\nCheck ${where}.`, { cause });
  }
}
