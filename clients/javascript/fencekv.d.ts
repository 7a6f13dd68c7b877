// The reference of the fencekv client. docs/develop/javascript.md is the guide, and openapi.yaml explains
// the fields of the responses.

/** The release of fencekv that this client belongs to. The nodes may run another one. */
export const VERSION: string;

/** Talks to one cluster. Share it in your program. It does not need to be closed. */
export class Client {
  /** List all nodes, so that the client still works when one is down. It does not connect yet. */
  constructor(endpoints: string | readonly string[], options?: ClientOptions);
  /** Reads FENCEKV_ADDR and the other variables of the command line. `options` override them. */
  static fromEnv(options?: ClientOptions, env?: Record<string, string | undefined>): Client;

  /**
   * The ID of the store that the client last read from or wrote to. Revisions of different stores
   * can't be compared.
   */
  readonly storeId: string | undefined;

  /** Reads a key, or an earlier `revision` or `version`. A missing key throws "key_not_found". */
  get(key: string, options?: ReadOptions & { revision?: number; version?: number }): Promise<Value>;
  /**
   * Follows the typed document that some prefixes give together, as one consumer of rollouts. A
   * later layer overrides an earlier one. You need the right read on each, and rollout on the last.
   *
   * It resolves once there is a value. If neither the store nor the cache has one that `check`
   * accepts, it throws the store's error or that of `check`. After that, the last good value stays
   * whatever happens.
   */
  config<T = any>(
    layers: string | readonly string[],
    options?: ConfigOptions<T>,
  ): Promise<Config<Checked<T>>>;
  /**
   * Returns the keys under a prefix, which ends in a slash, as one typed document. In `value`, a
   * whole number beyond Number.MAX_SAFE_INTEGER is a bigint. `text` has all digits of fractions.
   */
  document(prefix: string, options?: ReadOptions): Promise<{ value: any; text: string }>;
  /**
   * Yields the document, and the newest one again whenever it differs. It outlasts outages like
   * `follow`. An empty tree throws "key_not_found" at the start, and later only calls `onRetry`.
   */
  followDocument(
    prefix: string,
    options?: Pick<WatchOptions, "signal" | "onRetry">,
  ): AsyncGenerator<{ value: any; text: string }, void, undefined>;
  /** Describes a key and its earlier versions. */
  meta(key: string, options?: ReadOptions): Promise<Entry>;
  /** Returns one page of keys. */
  list(options?: ListOptions): Promise<List>;
  /** Returns all keys as they were at one revision. Watch from there to get their changes. */
  listAll(
    options?: Omit<ListOptions, "after" | "revision" | "consistency">,
  ): Promise<{ keys: ListedKey[]; storeRevision: number; storeId?: string }>;

  /** Returns one page of the changes under a prefix, the newest first. */
  changes(options?: ChangesOptions): Promise<Changes>;
  /** Returns all keys that differ between two revisions. Throws "compacted" if values are gone. */
  diff(
    options: Omit<PageOptions, "after"> & Pick<ChangesOptions, "leased"> &
      { from: number; to?: number; values?: boolean },
  ): Promise<Diff>;
  /** Drops all earlier values of a key. The current one stays, and backups keep the others. */
  erase(key: string, options?: WriteOptions): Promise<Changed>;
  /** Lists the retentions and quotas on, above and under a prefix that you may see. */
  policies(options?: ReadOptions & { prefix?: string }): Promise<Policy[]>;
  /** Changes the retention or quota of a prefix. An absent setting stays, and 0 turns it off. */
  setPolicy(prefix: string, change: PolicyChange, options?: WriteOptions): Promise<Changed>;

  put(key: string, value: string | Uint8Array, options?: PutOptions & Fence): Promise<Written>;
  /**
   * Writes a key that is deleted after `ttlMs`. Call it again to replace the value and restart the
   * time. For a key that lives as long as your program, use `register`.
   */
  putWithTtl(
    key: string,
    value: string | Uint8Array,
    options: PutOptions & { ttlMs: number },
  ): Promise<Granted>;
  /**
   * Lists a key until you close the result, for example the address of a server. If `name` ends in
   * a slash, the value or its hash completes it. This does not wait for the store, and never gives
   * up. A lost key is back within two seconds of the store's return.
   */
  register(
    name: string,
    value: string | Uint8Array,
    options?: RegisterOptions,
  ): Promise<Registration>;
  delete(key: string, options?: KeyOptions & Fence): Promise<Written>;
  /** Applies all operations or none. `resource` is the scope of the request ID. */
  txn(
    transaction: {
      resource: string;
      tokens?: readonly number[];
      ops: readonly Op[];
      /** It writes back the values from before the keys' last change, and may exceed a quota. */
      rollback?: boolean;
    },
    options?: ChangeOptions,
  ): Promise<Committed>;
  /** Returns why the store would refuse a transaction now, and changes nothing. */
  checkTxn(
    transaction: { resource: string; tokens?: readonly number[]; ops: readonly Op[] },
    options?: Abortable,
  ): Promise<Problem[]>;
  /**
   * Returns a tree to an earlier revision, in one transaction if that fits. It takes no lock. If it
   * stops between two parts, the outcome is "unknown", and the same call does the rest.
   */
  rollback(prefix: string, target?: RollbackTarget, options?: ChangeOptions): Promise<Committed>;
  /** Returns what `rollback` would change and why it would be refused, and changes nothing. */
  checkRollback(
    prefix: string,
    target?: RollbackTarget,
    options?: Abortable,
  ): Promise<RollbackPlan>;
  /** Returns those of 1 to 4,000 keys that are writeOnly or look like passwords. Don't show them. */
  writeOnly(keys: readonly string[], options?: Abortable): Promise<string[]>;
  /** Makes earlier tokens stale without writing a value. For locks with `fence: "write"`. */
  touch(resource: string, options: RequestOptions & { token: number }): Promise<Changed>;

  /**
   * Yields every change under a prefix, once and in order, until `signal` aborts or you leave the
   * loop. It reconnects by itself, and throws only if that can't help, as for "compacted".
   */
  watch(options?: WatchOptions): AsyncGenerator<WatchEvent, void, undefined>;
  /**
   * Yields all keys under a prefix, and the newest ones again after each change. It continues
   * through outages, restores and a new cluster, and throws only refusals.
   */
  follow(options?: FollowOptions): AsyncGenerator<Tree, void, undefined>;

  /**
   * Runs `work` under a lock, releases the lock, and returns the result. If the lock was lost
   * meanwhile, it throws a LockLostError, even if `work` did not notice.
   */
  withLock<T>(resource: string, work: (lock: Lock) => T): Promise<Awaited<T>>;
  withLock<T>(resource: string, options: LockOptions, work: (lock: Lock) => T): Promise<Awaited<T>>;
  /**
   * Takes the lock of a key, or of a prefix that ends in a slash, and renews it until you release
   * it. It throws a LockHeldError if somebody else still has the lock after `waitMs`.
   */
  lock(resource: string, options?: LockOptions): Promise<Lock>;

  /** Takes a lock without renewing it, for example to pass the lease to another process. */
  acquire(resource: string, options: AcquireOptions): Promise<Granted>;
  renew(lease: Lease, options?: Abortable & { ttlMs?: number }): Promise<Renewed>;
  release(lease: Lease, options?: RequestOptions): Promise<Changed>;
  /** Frees somebody's lock. With `token`, only if nobody has taken the lock since. */
  revoke(resource: string, options?: WriteOptions & { token?: number }): Promise<Changed>;
  /** Reports whether a write to the key needs a token. */
  fenced(key: string, options?: ReadOptions): Promise<boolean>;
  getLock(resource: string, options?: ReadOptions): Promise<LockState & Json>;
  /** Returns one page of the locks that are held. `all` adds the other fenced resources. */
  listLocks(options?: PageOptions & { all?: boolean }): Promise<Locks>;

  /**
   * Says what became of a request, if the store remembers it. `scope` is its key, or the resource
   * of its lock or transaction. After "request_not_found" the request may still be on its way.
   */
  request(scope: string, id: string, options?: ReadOptions): Promise<Fate>;
  /** Says what became of a request, or prevents it for good. `requestBase` is in its error. */
  seal(
    scope: string, id: string, options?: Abortable & { requestBase?: number | null },
  ): Promise<Fate>;

  /** Returns one page of decisions, newest first. */
  decisions(query?: Query): Promise<Json>;
  /** Returns one page of the locks, writes and refusals of a resource, oldest first. */
  timeline(resource: string, query?: Query): Promise<Json>;
  /** Returns your principal and its grants. */
  whoami(options?: ReadOptions): Promise<Json>;
  /** Returns what one node knows without asking the others. */
  status(options?: Abortable): Promise<Json>;
  /** Reads any route that answers with JSON, such as "/v1/cluster". */
  read<T = Json>(path: string, query?: Query): Promise<T>;
}

/** A lock that you hold. Its writes carry its token. It keeps Node.js running until it ends. */
export interface Lock {
  readonly resource: string;
  /** The fencing token. Pass it to other stores that compare tokens. */
  readonly token: number;
  /** The number of the slot, from 0, if the lock was taken with `slots`. */
  readonly slot?: number;
  /**
   * Aborts with a LockLostError when the lock is lost or about to end. It also aborts when you
   * release the lock, and with the signal in the lock's options. Then the renewals stop.
   */
  readonly signal: AbortSignal;
  /** For at least this long nobody else gets the lock, unless an operator revokes it. */
  readonly remainingMs: number;

  put(key: string, value: string | Uint8Array, options?: PutOptions): Promise<Written>;
  delete(key: string, options?: KeyOptions): Promise<Written>;
  txn(ops: readonly Op[], options?: ChangeOptions): Promise<Committed>;
  /** Gives the lock back, and may be repeated. Throws a LockLostError if the lease had ended. */
  release(options?: Abortable): Promise<void>;
}

/** A key that stays listed. It is no lock and has no token. It keeps Node.js running. */
export interface Registration {
  readonly key: string;
  /** Whether the store has confirmed the key within its TTL. */
  readonly listed: boolean;
  /** Removes the key, and waits up to 3 seconds for that. If it fails, the TTL ends the key. */
  close(): Promise<void>;
}

/** A configuration that stays up to date. It keeps Node.js running until you close it. */
export interface Config<T = any> {
  /** The last value that the program has accepted. Read it once for each piece of work. */
  readonly current: T;
  /**
   * Ends the health checks, so that a drain is not taken for sickness. Updates continue until
   * `close`. In Node.js, a SIGTERM that your program handles has the same effect.
   */
  stopping(): void;
  /**
   * Stops following, and waits up to 3 seconds to tell rollouts. With `failed`, they see a crash.
   * By default, process.exitCode decides that.
   */
  close(options?: { failed?: boolean }): Promise<void>;
}

/** A request has failed. */
export class FencekvError extends Error {
  constructor(problem: Problem, options?: { cause?: unknown; requestBase?: number | null });
  /** A code of the API, or "unreachable", "bad_endpoint", "no_token", "aborted" or "lock_lost". */
  readonly code: string;
  /** The HTTP status, or 0 if no node answered. */
  readonly status: number;
  /** "applied" means that a resend was refused after an earlier copy had taken effect. */
  readonly outcome: "not_applied" | "unknown" | "applied";
  /** Whether the same request may succeed later. */
  readonly temporary: boolean;
  readonly requestId?: string;
  /** Null if the outcome is unknown and the request had no base. Pass it to a resend anyway. */
  readonly requestBase?: number | null;
  /** The node's answer, with the evidence. */
  readonly problem: Problem;
}

/** Somebody else has the lock. `problem.holder` says who. */
export class LockHeldError extends FencekvError {
  readonly name: "LockHeldError";
}

/** Somebody else may have your lock now. Stop the work. After a write, also check `outcome`. */
export class LockLostError extends FencekvError {
  readonly name: "LockLostError";
}

/** A write may have taken effect, or still may. Resend it with its ID and base, or seal it. */
export class OutcomeUnknownError extends FencekvError {
  readonly name: "OutcomeUnknownError";
  /** Only `renew` and `seal` have none. They can simply be repeated. */
  readonly requestId: string;
}

/** Returns the value of a key from a list or a watch, if it has one. */
export function bytesOf(key: EncodedValue): Uint8Array | undefined;

/** Reports whether requests to an address are encrypted or stay on this machine. */
export function isConfidential(endpoint: string): boolean;

// Options

export interface ClientOptions {
  /** A function is called before the first request, and again when a node refuses the secret. */
  secret?: string | (() => string | Promise<string>);
  /** Replaces `secret`: a file with a token to log in with. It is read again for each login. */
  loginTokenFile?: string;
  /** Replaces both: returns a token of up to 64 KiB within `timeoutMs`, for each login. */
  loginToken?: () => string | Promise<string>;
  /** Sends the secret over http:// to other machines. Only if something else encrypts it. */
  allowPlaintext?: boolean;
  /**
   * Limits a call with all its attempts, apart from the wait for a lock and from pauses of your own
   * process. Default: 10,000.
   */
  timeoutMs?: number;
  /** With false, a read fails after one attempt. For pages that poll. Default: true. */
  retryReads?: boolean;
  /** A file with the CAs to trust instead of the system's. Like the next two, it may change. */
  cacert?: string;
  /** The files with your client certificate and its private key. */
  cert?: string;
  key?: string;
  /** Sends all requests. Certificates and addresses are then its job. It must not retry. */
  fetch?: (url: string, init: any) => Promise<unknown>;
}

export interface Abortable {
  /** Ends the call with the signal's reason. A write in doubt throws an OutcomeUnknownError. */
  signal?: AbortSignal;
}

export interface ReadOptions extends Abortable {
  /** Lets a node answer with what it has, even without a leader. */
  consistency?: "stale";
}

/** The query parameters of a route. */
export type Query = ReadOptions & Json;

export interface PageOptions extends ReadOptions {
  prefix?: string;
  /** The size of a page, up to 1,000. */
  limit?: number;
  /** `next` from the previous page. */
  after?: string;
}

export interface ListOptions extends PageOptions {
  values?: boolean;
  contains?: string;
  /** Lists only the first key of each folder. */
  shallow?: boolean;
  revision?: number;
}

export interface RequestOptions extends Abortable {
  /** Calls with the same ID take effect once. Default: a new one. */
  requestId?: string;
  /** From the error of the call that you resend. Without it, `outcome` covers only this call. */
  requestBase?: number | null;
}

export interface WriteOptions extends RequestOptions {
  /** Is shown in the history. */
  reason?: string;
}

export interface ChangeOptions extends WriteOptions {
  /**
   * Gives this write to all consumers, past canaries and stages. It needs the right rollout. The
   * call doesn't wait until they have it.
   */
  now?: boolean;
}

export interface KeyOptions extends ChangeOptions {
  /** Writes only if the key is at this revision. 0 means that it must not exist. */
  ifRevision?: number;
}

export interface PutOptions extends KeyOptions {
  contentType?: string;
}

export interface Fence {
  /** The token of a lock that covers the key. */
  token?: number;
}

export type Op = { key: string; ifRevision?: number; ifExists?: boolean } & (
  | {
    op: "put";
    value: string | Uint8Array;
    contentType?: string;
    /** What the value is in its tree's document, such as "number". */
    kind?: string;
  }
  | { op: "delete" | "check" }
);

export interface RollbackTarget {
  /** The revision to return to. By default, the one before the tree's last change. */
  to?: number;
  /** Instead of `to`: undoes just the changes of these revisions, and keeps all others. */
  only?: readonly number[];
  /** Refuses the rollback if the tree has changed after this revision. */
  ifUnchangedSince?: number;
  tokens?: readonly number[];
}

export interface RollbackPlan extends Read {
  to: number;
  keys: { key: string; action: "add" | "update" | "delete" }[];
  refusals: Problem[];
  /** The number of transactions, if it is a rollback in parts. */
  parts?: number;
  /** It finishes a rollback that was interrupted. */
  resumes?: boolean;
}

export interface WatchOptions extends Abortable {
  prefix?: string;
  /** Begins after this revision. Default: when the loop begins. */
  after?: number;
  /** The store that `after` comes from. Another one throws "compacted". Default: the client's. */
  storeId?: string;
  /** Is called before each new connection. Throw to end the watch. */
  onRetry?: (error: FencekvError) => void;
}

export interface HealthOptions {
  /**
   * Says whether your program works, so that a rollout undoes a change that breaks it. It runs
   * every 5 seconds once you have accepted values, and never overlaps itself. It fails if it
   * throws, rejects, or returns false or a response that isn't ok. It also fails after 3 seconds,
   * and the signal aborts when its result no longer counts. It runs outside any request, so it
   * sees no store of an AsyncLocalStorage.
   *
   * New values are healthy only once it has passed. After that, three failures in a row are
   * reported as a refusal, until it passes twice in a row. The check only reports. With it, a
   * follower is a consumer even without `report`.
   */
  health?: (signal: AbortSignal) => unknown;
  /**
   * How long `health` may fail after a start or new values, before that is a refusal. The default,
   * also for 0, is 60,000.
   */
  healthyWithinMs?: number;
}

export interface FollowOptions extends Omit<WatchOptions, "after" | "storeId">, HealthOptions {
  /**
   * Keys that expire stay if an outage, a restore or a new cluster has removed them, with `missing`
   * set, until they are back or 10 seconds have passed. This reads one key every 1.5 seconds.
   */
  keepLeased?: boolean;
  /**
   * Makes this a consumer, which rollouts wait for and admit in stages. The function gets each tree
   * first, may be async, and throws to refuse it. Such a tree is not yielded. End with `signal`
   * or process.exit(0), because a rollout takes any other end of the loop for a crash.
   */
  report?: (tree: Tree) => unknown;
  /** What rollouts call this consumer. Default: the host and the process. */
  name?: string;
}

export interface ConfigOptions<T = any> extends HealthOptions {
  /**
   * Gets each document, and returns the value for `current`. With nothing or true, that is the
   * document. An exception or false refuses it, and undoes its rollout.
   */
  check?: (document: any) => T;
  /**
   * For a check that can fail for reasons that pass. A failed one is then repeated with a backoff,
   * and rollouts see the refusal only after this time. The retries continue until the document
   * changes. The start waits that long too, unless it can use the cache.
   */
  retryCheckForMs?: number;
  /** Those of the layers that may be empty. */
  optional?: string | readonly string[];
  /** What rollouts call this consumer. Default: the host and the process. */
  name?: string;
  /** A file for the last good document, which only your user can read. */
  cache?: string;
  /**
   * Refuses a cache that was written for none of the client's endpoints, such as a copy from
   * production. Default: true.
   */
  strictCache?: boolean;
  /**
   * Gets each value after the first. An exception or a rejection refuses it. The previous
   * document is then checked again, and `onChange` gets that value. If that fails too, the consumer
   * stays refused until a call succeeds.
   */
  onChange?: (value: Checked<T>) => unknown;
  /** Gets refusals, outages and trouble with the cache. Default: a warning on the console. */
  onError?: (error: any) => unknown;
  /** Ends the start with the signal's reason. Later it closes the configuration. */
  signal?: AbortSignal;
}

/** The value of a configuration whose `check` returns T. */
export type Checked<T> = [Awaited<T>] extends [boolean | void] ? any : Exclude<Awaited<T>, false>;

export interface RegisterOptions {
  /** How long the key stays if your program dies, from a second to a day. Default: 5,000. */
  ttlMs?: number;
  contentType?: string;
  /**
   * Is called when the store begins to refuse the key, or can't be reached for some seconds. The
   * registration keeps trying. Default: console.warn.
   */
  onError?: (error: FencekvError) => void;
  /** Closes the registration. */
  signal?: AbortSignal;
}

export interface AcquireOptions extends Abortable {
  /** How long the lock stays held without a renewal, from a second to a day. */
  ttlMs: number;
  /** How long to wait for the lock, up to a day. Default: 0. */
  waitMs?: number;
  /** The name that others see. Default: host:pid. */
  holder?: string;
  /** What makes the previous holder's token stale: your lock (default), or your first write. */
  fence?: "issue" | "write";
  /** Takes the lock only if nobody else has had it since this token. */
  ifToken?: number;
  /** Other principals who may use the token and the lease. */
  delegates?: readonly string[];
  /** Takes the lowest free one of so many locks under the prefix, such as workers/3/. */
  slots?: number;
  /**
   * A key under the lock that is deleted when the lease ends. With `slots`, its name in the slot.
   * Default: the resource, if there is a value.
   */
  key?: string;
  /** What the grant writes to that key. */
  value?: string | Uint8Array;
  contentType?: string;
}

export interface LockOptions extends Partial<AcquireOptions> {
  /** How long the lock stays held if your program dies. Default: 15,000. */
  ttlMs?: number;
  /** The lock's signal aborts this long before the lease ends. Default: a tenth of `ttlMs`. */
  graceMs?: number;
  /** Ends the wait, and later the lock's signal and its renewals. */
  signal?: AbortSignal;
}

// Answers

export type Json = { [field: string]: unknown };

export interface Value {
  bytes: Uint8Array;
  /** null unless the value is UTF-8. */
  text: string | null;
  contentType: string;
  revision: number;
  version: number;
}

export interface Receipt {
  /** This is the answer to an earlier copy of the request. */
  replayed: boolean;
  requestId?: string;
  revision: number;
  at?: string;
  node: string;
}

export interface Written extends Receipt {
  key: string;
  version: number;
  created: boolean;
  deleted?: boolean;
  token?: number;
}

export interface Committed extends Receipt {
  /** One for each operation, and 0 for a check. */
  versions: number[];
}

export interface Lease {
  resource: string;
  leaseId: string;
}

export interface Renewed extends Receipt {
  token: number;
  ttlMs: number;
  remainingMs: number;
}

export interface Granted extends Renewed, Lease {
  holder: string;
}

export interface Changed extends Receipt {
  resource: string;
  holder?: string;
  token?: number;
  maxToken?: number;
}

export interface Read {
  storeRevision: number;
  /** How old the answer to a stale read may be. */
  ageMs?: number;
  node: string;
}

export interface Version {
  revision: number;
  version: number;
  deleted?: boolean;
  /** The key expires. */
  leased?: boolean;
  /** This delete is an expiry, and not a release. */
  expired?: boolean;
  contentType?: string;
  size: number;
  token?: number;
  holder?: string;
  requestId?: string;
  author?: string;
  /** Somebody who has signed in. The author is then their role. */
  person?: { id: string; name: string };
  reason?: string;
  at?: string;
}

export interface Entry extends Version, Read {
  key: string;
  createRevision: number;
  /** Newest first. */
  history: Version[];
  /** The lock with whose lease the key ends, and the time until then. */
  lock?: string;
  remainingMs?: number;
}

/** Ordinary text is in `value`, and everything else in `valueBase64`. `bytesOf` reads both. */
export interface EncodedValue {
  value?: string;
  valueBase64?: string;
}

export interface WatchedKey extends Version, EncodedValue {
  key: string;
}

export interface ListedKey extends WatchedKey {
  createRevision: number;
}

export interface Tree {
  keys: (WatchedKey & { missing?: boolean })[];
  storeRevision: number;
  storeId?: string;
}

export interface List extends Read {
  keys: ListedKey[];
  next?: string;
}

export interface ChangesOptions extends Omit<PageOptions, "after"> {
  /** A duration such as "24h", or a time in the form of `toISOString`. */
  since?: string;
  /** Only changes above this revision. */
  after?: number;
  /** `next` from the previous page. */
  before?: number;
  /** Includes the keys that expire. */
  leased?: true;
}

export interface Changes extends Read {
  changes: TreeChange[];
  next?: number;
  /** No change is missing that `since` and `after` ask for. */
  complete: boolean;
  /** The tree is known at this revision and all later ones. */
  completeFrom: number;
  completeFromAt?: string;
  /** The revision of the newest restore in that range. It may have changed any key. */
  restored?: number;
  restoredAt?: string;
}

export interface TreeChange {
  revision: number;
  at?: string;
  author: string;
  /** Somebody who has signed in. The author is then their role. */
  person?: { id: string; name: string };
  reason?: string;
  /** It was written with `now`. */
  now?: boolean;
  /** It has returned a tree to an earlier revision. */
  rollback?: boolean;
  /** Keys may be missing, and an "update" may have been an "add". */
  partial?: boolean;
  /** For a change in parts. `revision` is that of the last one. */
  parts?: number;
  firstRevision?: number;
  /** By action, how many are left out of `keys` after the first 10,000. */
  moreKeys?: Record<string, number>;
  /** `action` is "add", "update" or "delete". */
  keys: { key: string; action: string; version: number }[];
}

export interface Diff extends Read {
  from: number;
  to: number;
  /** An "add" has no `old`, and a "delete" no `new`. */
  keys: {
    key: string;
    action: string;
    old?: Omit<WatchedKey, "key">;
    new?: Omit<WatchedKey, "key">;
  }[];
}

export interface PolicyChange {
  /** How long all changes are kept. */
  retentionMs?: number;
  maxBytes?: number;
  maxKeys?: number;
}

export interface Policy extends PolicyChange {
  prefix: string;
  bytes: number;
  keys: number;
  /** The part of `bytes` that is not for current values. */
  historyBytes: number;
  /** With a quota: what locks and their fences use, and their separate limit. */
  lockBytes?: number;
  maxLockBytes?: number;
  rolloutBytes?: number;
}

/** A bookmark says that nothing else has changed up to its revision. One comes every 10 seconds. */
export type WatchEvent =
  | { type: "change"; revision: number; changes: WatchedKey[] }
  | { type: "bookmark"; revision: number; changes?: undefined };

export interface LockState {
  resource: string;
  held: boolean;
  holder?: string;
  token?: number;
  ttlMs?: number;
  remainingMs?: number;
  grantedAt?: string;
  /** The newest token. */
  issued: number;
  /** Lower tokens are refused. */
  maxToken: number;
  waiting: number;
  /** The key that is deleted when the lease ends. */
  key?: string;
}

export interface Locks extends Read {
  locks: LockState[];
  next?: string;
}

export interface Fate extends Read {
  /** "sealed": it never takes effect. "unknown": the store has forgotten it. */
  state: "applied" | "refused" | "sealed" | "waiting" | "unknown";
  /** Of a refusal. */
  code?: string;
  revision?: number;
  version?: number;
  token?: number;
}

export interface Problem {
  code: string;
  title: string;
  detail: string;
  /** The part of the request that is wrong. */
  field?: string;
  resource?: string;
  key?: string;
  /** The keys whose earlier values are no longer kept. */
  keys?: string[];
  token?: number;
  maxToken?: number;
  /** Who or what made your token stale. */
  enforcedBy?: { resource: string; holder?: string; token: number; at?: string; cause: string };
  /** When an earlier copy of the request took effect. */
  applied?: { revision: number; version?: number };
  /** The index of the operation that made a transaction fail. */
  failedOp?: number;
  holder?: string;
  remainingMs?: number;
  currentRevision?: number;
  limit?: string;
  bound?: number;
  violations?: { at: string; rule: string; message: string }[];
}
