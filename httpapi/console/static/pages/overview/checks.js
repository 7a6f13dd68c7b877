// The questions that the first page asks.
//
// The `read` of a check throws, or returns {progress, text, findings, at}. The text states the
// result. A finding is {id, tone, label, title, link, details, actions, section}. With a section,
// it is no problem. Findings outlast many redraws, so `details` and `actions` are functions that
// build their elements.

import { whyLate } from "../../lib/decisions.js";
import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { isHidden } from "../../lib/internal.js";
import { href } from "../../lib/router.js";
import { when } from "../../lib/ui.js";
import { expiryText, lastUse, readExpiries } from "../cluster/expiries.js";
import { verdictOf } from "../cluster/health.js";
import { limitsOf, NEARLY_FULL } from "../keys/quotas.js";
import { DecisionPages, Holders } from "../refusals/record.js";
import { senderName } from "../refusals/wording.js";
import { STORY_REASON } from "../timeline/story.js";
import { treeFindings } from "./trees.js";

export const MAX_SCOPES = 16; // each costs a request
const MAX_LATE_WRITES = 100;
const WARN_BEFORE_MS = 14 * 86_400_000; // as the node does

export function checksFor(context, refresh) {
  const holders = new Holders(context);
  const record = new DecisionPages(context.client);
  const ifConfirmed = (read) => () => context.rights.unconfirmed
    ? { progress: "failed", text: "This node can't check your rights without a leader." }
    : read({ ...context, holders, record, refresh });
  return [
    { name: "Cluster", everyMs: 3000, read: () => checkCluster(context) },
    { name: "Changes", everyMs: 2000, read: ifConfirmed(checkChanges) },
    { name: "Late writes", everyMs: 5000, read: ifConfirmed(checkLateWrites) },
    { name: "Quotas", everyMs: 5000, read: ifConfirmed(checkQuotas) },
    { name: "Credentials", everyMs: 10_000, read: ifConfirmed(checkCredentials) },
  ];
}

async function checkCluster({ client, rights, signal }) {
  if (!rights.can("metrics")) return denied("metrics");
  const health = await client.read("/v1/cluster/health", { signal });
  const { tone, title, text, problems } = verdictOf(health);
  const finding = {
    id: "cluster",
    tone,
    label: "Cluster",
    title: tone === "danger" ? title : "The cluster needs attention",
    link: href("cluster"),
    details: () => problems.map((problem) => h("p", problem)),
  };
  return result(tone === "ok" ? [] : [finding], text);
}

async function checkChanges(context) {
  const { client, rights, signal } = context;
  if (rights.scopes().length === 0) return denied("read");
  const page = await client.read("/v1/rollouts", { signal });
  const { trees, moreTrees = 0 } = page;
  // The worst come first, so all that follow a healthy one are healthy.
  const { state, counts } = trees.at(-1) ?? {};
  const cut = moreTrees > 0 && (!["healthy", "unwatched"].includes(state) || counts.dropped > 0);
  const text = trees.length === 0
    ? "No program reports whether its configuration works."
    : "Consumers are programs that report whether their configuration works. " +
      `This covers ${plural(trees.length + moreTrees, "folder")}.`;
  return result(treeFindings(context, page), text,
    cut && `Only the worst ${count(trees.length)} are shown.`, only(rights.scopes()));
}

async function checkLateWrites({ rights, signal, holders, record }) {
  const scopes = rights.scopes().slice(0, MAX_SCOPES);
  if (scopes.length === 0) return denied("read");
  const filter = { late: true, since: "1h" };
  const page = await record.read(scopes, { ...filter, limit: MAX_LATE_WRITES, signal });
  const keyOf = (decision) => decision.key ?? decision.resource;
  const visible = page.decisions.filter((d) => !isHidden(keyOf(d)));
  const late = visible.filter((d) => d.reason !== STORY_REASON);
  const newest = late.filter((d) => d === late.find((other) => keyOf(other) === keyOf(d)));
  const names = await holders.find(newest);
  const findings = newest.map((d, i) => ({
    id: `late ${keyOf(d)}`,
    tone: "warn",
    label: "Late write",
    title: `${senderName({ ...d, holder: names[i] }) || "Somebody"} tried to write ${keyOf(d)} ` +
      "without holding its lock",
    link: href("timeline", { resource: keyOf(d), until: Date.parse(d.at) }),
    details: () =>
      h("p", "The store refused the write ", when(d.at), `, because ${whyLate(d)}.`),
  }));
  const writes = late.length === 0 ? "no write" : plural(late.length, "write");
  const besides = late.length < visible.length ? ", apart from the late-worker story" : "";
  const text = `The last hour's record has ${writes} from a former lock holder${besides}.`;
  return result(findings, text,
    page.next && `Only the newest ${MAX_LATE_WRITES} were checked.`, only(scopes));
}

async function checkQuotas({ client, rights, signal }) {
  const own = [...new Set([...rights.scopes(), ...rights.scopes("admin")])];
  const scopes = rights.can("metrics") ? [""] : own;
  if (scopes.length === 0) return denied("read");
  const quotas = (await client.policies({ signal })).filter((p) => limitsOf(p).length > 0);
  const findings = quotas.flatMap((policy) => {
    const { prefix } = policy;
    const tight = limitsOf(policy).filter(({ used, most }) => used >= NEARLY_FULL * most);
    const full = tight.some(({ used, most }) => used >= most);
    return tight.length === 0 ? [] : {
      id: `quota ${prefix}`,
      tone: full ? "danger" : "warn",
      label: "Quota",
      title: `The quota of ${prefix} is ${full ? "full" : "nearly full"}`,
      link: rights.can("read", prefix) && href("keys", { key: prefix }),
      details: () => tight.map(({ text }) => h("p", `It uses ${text}.`)),
    };
  });
  const text = quotas.length === 0
    ? "No folder has a quota."
    : `${clause(findings.length, "quota", "is", "are")} full or nearly full.`;
  return result(findings, text, only(scopes));
}

async function checkCredentials(context) {
  const { client, rights, signal } = context;
  if (!rights.enforced) return result([], "Access control is off, so none are needed.");
  const finding = (whose, expiry, details) => ({
    id: `credential ${whose} ${expiry.expires}`,
    tone: expiry.state === "expired" ? "danger" : "warn",
    label: "Credential",
    title: `${whose} ${expiryText(expiry).toLowerCase()}`,
    link: rights.can("access") && href("access", { filter: expiry.principal }),
    details: () => h("p", details),
  });
  if (rights.can("metrics") || rights.can("access")) {
    const { list, total } = await readExpiries(context);
    if (total === undefined) {
      return { progress: "failed", text: "This node does not report when credentials expire." };
    }
    const text = list.some(({ state }) => state === "expired")
      ? `${clause(total, "credential", "has", "have")} expired, or will within 14 days.`
      : `${clause(total, "credential", "expires", "expire")} within 14 days.`;
    return result(list.map((e) => finding(`A ${e.kind} of ${e.principal}`, e, lastUse(e))), text,
      total > list.length && `Only the first ${count(list.length)} are shown.`);
  }
  const own = await client.whoami({ signal });
  const due = !own.issuer && Date.parse(own.expires) - Date.now() < WARN_BEFORE_MS;
  const advice = "Ask an administrator for a new one.";
  return result(due ? [finding("Your credential", own, advice)] : [],
    `Your credential needs ${due ? "a" : "no"} replacement within 14 days.`,
    "To check the others, you need the right “metrics”.");
}

/**
 * Returns a subject with its verb, such as "No quota is" or "2 quotas are".
 * @type {(number: number, noun: string, verbForOne: string, verbForMany: string) => string}
 */
const clause = (number, noun, verbForOne, verbForMany) => {
  const subject = number === 0 ? `No ${noun}` : plural(number, noun);
  return `${subject} ${number > 1 ? verbForMany : verbForOne}`;
};

// Each gap says what the check has left out, or is false.
function result(findings, text, ...gaps) {
  const progress = gaps.some(Boolean) ? "partial" : "complete";
  return { progress, findings, text: [text, ...gaps.filter(Boolean)].join(" "), at: Date.now() };
}

function denied(right) {
  return { progress: "denied", findings: [], text: `This check needs the right “${right}”.` };
}

/** Names the scopes that were read, unless that is the whole store. */
export function only(scopes) {
  const more = scopes.length > 3 ? ` and ${count(scopes.length - 3)} more` : "";
  return !scopes.includes("") && `Checked only ${scopes.slice(0, 3).join(", ")}${more}.`;
}
