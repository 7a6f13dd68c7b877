// The file from which a program starts while the store gives it no configuration.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { randomId } from "./encoding.js";
import { process } from "./runtime.js";

const CACHE_FORMAT = 1;
const MAX_CACHE_SIZE = 64 * 2 ** 20; // as for a response
const HOST_AND_PORT = /^https?:\/\/(.+?)\.?(?::80|:443|(:\d+))?\/?$/;

// Holds a response of the store as text, so that no number is rounded. It may contain secrets, and
// decides what the program runs. So nobody else may read or write it.
export class CacheFile {
  #fs;
  #path;
  #layers;
  #endpoints;

  /** @param {string} path @param {string[]} layers @param {string[]} endpoints */
  static async at(path, layers, endpoints) {
    const [fs, paths] = await Promise.all([import("node:fs"), import("node:path")]);
    return new CacheFile(fs.default, paths.default.resolve(path), layers, endpoints);
  }

  /** @param {any} fs @param {string} path @param {string[]} layers @param {string[]} endpoints */
  constructor(fs, path, layers, endpoints) {
    this.#fs = fs;
    this.#path = path;
    this.#layers = layers;
    this.#endpoints = endpoints;
  }

  /** Returns a flaw that the next write would hide until an outage. @param {boolean} strict */
  async findFlaw(strict) {
    const info = await this.#fs.promises.stat(this.#path).catch(() => undefined);
    try {
      if (info?.isFile() && info.size > 0) this.#check(await this.#read(), strict);
      return undefined;
    } catch (/** @type {any} */ cause) {
      const message = `The cache ${this.#path} is not fit for an outage, because the program ` +
        `can't start from it: ${cause.message}`;
      return new Error(message, { cause });
    }
  }

  /** Returns the response, or nothing if there is no file. @param {boolean} checksOrigin */
  async load(checksOrigin) {
    try {
      const text = await this.#read();
      this.#check(text, checksOrigin);
      return text;
    } catch (/** @type {any} */ cause) {
      if (cause.code === "ENOENT") return undefined;
      throw new Error(`The cache ${this.#path} is not used: ${cause.message}`, { cause });
    }
  }

  /** @param {string} response */
  async save(response) {
    const fields = { format: CACHE_FORMAT, layers: this.#layers, endpoints: this.#endpoints };
    const head = JSON.stringify(fields);
    try {
      await this.#write(`${response.trimEnd().slice(0, -1)},${head.slice(1)}`);
    } catch (/** @type {any} */ cause) {
      throw new Error(`The cache ${this.#path} can't be written: ${cause.message}`, { cause });
    }
  }

  async #read() {
    const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = this.#fs.constants; // a pipe would block
    const file = await this.#fs.promises.open(this.#path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    try {
      const info = await file.stat();
      if (!info.isFile() || info.size > MAX_CACHE_SIZE) {
        throw new Error("it is not a regular file of up to 64 MiB");
      }
      if (process.platform !== "win32" && (info.uid !== process.geteuid() || info.mode & 0o077)) {
        throw new Error("it must belong to this user, and have the mode 600. " +
          "If Kubernetes' fsGroup changes it, set fsGroupChangePolicy: OnRootMismatch");
      }
      return new TextDecoder("utf-8", { fatal: true }).decode(await file.readFile());
    } finally {
      await file.close();
    }
  }

  /** @param {string} text @param {boolean} checksOrigin */
  #check(text, checksOrigin) {
    let saved;
    try {
      saved = JSON.parse(text);
    } catch {
      // Its message would quote the file.
    }
    const { format, layers, endpoints, document } = saved ?? {};
    const isObject = Object(document) === document && !Array.isArray(document);
    if (format !== CACHE_FORMAT || !isObject) {
      throw new Error("it is damaged, or has another format");
    }
    if (JSON.stringify(layers) !== JSON.stringify(this.#layers)) {
      throw new Error("it has the values of other layers");
    }
    // 0.6.0 names no endpoints.
    if (checksOrigin && Array.isArray(endpoints)) this.#checkOrigin(endpoints.map(String));
  }

  /** @param {string[]} saved */
  #checkOrigin(saved) {
    const own = this.#endpoints.map(cachedAddress);
    if (saved.length > 0 && !saved.some((endpoint) => own.includes(cachedAddress(endpoint)))) {
      throw new Error(`it was written for ${saved}, but this program uses ${this.#endpoints}. ` +
        "If that is the same cluster, also list one of the old endpoints for a start");
    }
  }

  /** @param {string} text */
  async #write(text) {
    const fs = this.#fs.promises;
    const old = await fs.stat(this.#path).catch(() => undefined);
    if (old && !old.isFile()) throw new Error("it is not a regular file"); // such as /dev/null
    const temporary = `${this.#path}.${randomId()}`;
    const file = await fs.open(temporary, "wx", 0o600);
    try {
      await file.writeFile(text).then(() => file.sync()).finally(() => file.close());
      await fs.rename(temporary, this.#path);
    } catch (error) {
      await fs.rm(temporary, { force: true });
      throw error;
    }
  }
}

/**
 * Is the same for all spellings. It has no scheme, because a cluster may begin to use TLS.
 * @param {string} endpoint
 */
function cachedAddress(endpoint) {
  const [, host = endpoint, port = ""] = HOST_AND_PORT.exec(endpoint.toLowerCase()) ?? [];
  return (["127.0.0.1", "[::1]"].includes(host) ? "localhost" : host) + port;
}
