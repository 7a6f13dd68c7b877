// Revokes a lock, and says whether that was applied, was not applied, or is unknown.

import { confirmDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";

/** A token can still write after its lease has run out, so that can be revoked, too. */
export function isRevocable(lock) {
  return lock.held || lock.tokens.some(({ token, retired }) => !retired && token >= lock.maxToken);
}

/**
 * Asks the user, and passes a notice with the outcome to `show`. The lock may change hands while
 * the user thinks, so the request names the token that the dialog shows.
 */
export async function revoke(client, lock, show) {
  let sent;
  await confirmDialog({
    title: `Revoke ${lock.resource}?`,
    body: effects(lock),
    confirm: "Revoke token",
    danger: true,
    reason: "optional",
    action: (reason) => (sent = send(reason)),
  });
  if (sent) show(await sent);

  async function send(reason) {
    try {
      return applied(lock, await client.revoke(lock.resource, { token: lock.issued, reason }));
    } catch (error) {
      if (error.outcome !== "not_applied") return unknown(error, error.message);
      if (error.code !== "lock_changed") return notApplied(error.message);
      return notApplied(`The lock has changed hands: the newest token is ${error.problem.issued}, `,
        `not ${lock.issued}. Look at it again before you decide.`);
    }
  }

  function unknown(request, why) {
    const onclick = async ({ currentTarget }) => {
      currentTarget.disabled = true;
      show(await seal(request));
    };
    return notice("warn", "Outcome unknown",
      h("p", `Token ${lock.issued} may have been revoked, or still may be. `, why),
      h("p", "The request ID is ", h("code", request.requestId), ". ",
        "Finding out cancels the request if it has not been applied yet."),
      h("button", { onclick }, "Find out"));
  }

  // A mere lookup proves nothing, because the request could arrive after it.
  async function seal(request) {
    const { requestId, requestBase } = request;
    try {
      const record = await client.seal(lock.resource, requestId, { requestBase });
      if (record.state === "applied") return applied(lock, record);
      if (record.state === "sealed") return notApplied("The request is cancelled for good.");
      if (record.state === "refused") return notApplied(`The store responded with ${record.code}.`);
      return unknown(request, "The store no longer remembers. Look at the timeline.");
    } catch (error) {
      return unknown(request, error.message);
    }
  }
}

function effects({ held, holder, issued, key, waiters, slotQueue, points }) {
  const name = (text) => h("strong", h("bdi", text));
  return [
    held
      ? h("p", name(holder), ` holds this lock with token ${issued}. `,
        "It will lose the lock, and its writes will be refused.")
      : h("p", `Nobody holds this lock. All its tokens up to ${issued} will be refused.`),
    key && h("p", "The key ", name(key), " will be deleted."),
    waiters.length > 0 && !slotQueue && h("p", "Next in line is ", name(waiters[0].holder), "."),
    slotQueue && h("p", "Others wait for ", name(slotQueue.resource), ", and may get this lock."),
    points.length > 0 && h("p", { class: "notice warn" },
      `Other stores (${points.map(({ point }) => point).join(", ")}) `,
      "accept this token until they see a newer one."),
    h("p", { class: "muted" }, "If the lock changes hands first, nothing is revoked."),
  ];
}

function applied({ issued }, { revision }) {
  return notice("ok", `Applied at revision ${revision}`,
    h("p", `Token ${issued} is revoked. fencekv refuses its writes from now on.`));
}

function notApplied(...why) {
  return notice("danger", "Not applied: nothing was revoked", h("p", why));
}

function notice(tone, title, ...content) {
  return h("div", { class: `notice ${tone}`, role: "alert" }, h("strong", title), content);
}
