// The dialogs: the reason for a release by force, and the token.

import { Refusal, ask, coalesced, list, onUnauthenticated, queueLength, words } from "./ask.js";
import { $, h, say, sayParts } from "./dom.js";
import { count, duration, moment } from "./format.js";
import { LATE } from "./lives.js";
import { jobOf, spelled, visible } from "./names.js";

const NOTES = 6; // holders whose notes are shown

let toast = 0;

/** Shows a message for a few seconds. */
export function tell(...parts) {
  sayParts($("toast"), ...parts);
  $("toast").dataset.shown = "";
  clearTimeout(toast);
  toast = setTimeout(() => delete $("toast").dataset.shown, 6000);
}

let chosen = {}; // { key, newest: the newest version shown } of the lock to release; a new object each time that the dialog opens

/** Opens the dialog that releases a lock by force. */
export function force(lock) {
  chosen = { key: lock.key };
  $("force-key").replaceChildren(...spelled(lock.key));
  say($("force-wrong"), "");
  $("force-reason").value = "";
  $("force-do").disabled = false;
  drawFacts(lock);
  $("force").showModal();
  $("force-reason").focus();
}

/**
 * Fetches the lock again. It can get another owner while the user types the reason. The dialog does not rely on the list of
 * locks, which may not show this one any more.
 */
export const look = coalesced(async () => {
  if (!$("force").open) return;
  const asked = chosen;
  const { key } = asked;
  try {
    const { locks } = await list({ prefix: key, limit: 1, waiters: 1 }); // the key itself sorts first among those with this prefix
    if (asked === chosen) drawFacts(locks.find((lock) => lock.key === key) ?? { holders: [], waiters: [] });
  } catch {
    // The list of locks shows the error.
  }
}, 400);

/** Says whether an event may change who would be released. */
export function concerns({ type, key }) {
  return $("force").open && (key === chosen.key || type === "gap");
}

function drawFacts(lock) {
  const { holders } = lock;
  const queued = queueLength(lock);
  const job = jobOf(chosen.key);
  say($("force-warning"), job ? `This lock marks the job ${visible(job)} as done. If you release it, the job runs again the next time a machine starts it.`
    : "Releasing a lock does not stop its owner. If the owner is still running, two processes may act at the same time, which is safe only if the resource checks fencing tokens.");
  // Only holds up to this version are released, so one that was not shown stays. No hold has version 1.
  chosen.newest = Math.max(1, ...holders.map(({ version }) => version));
  const [first] = holders;
  const who = holders.length > 1 ? [`Held by ${count(holders.length, "owner")}`] : first ? ["Held by ", name(first.uid)] : ["No longer held"];
  sayParts($("force-facts"), ...who, `; ${queued > 0 ? `${count(queued, "request")} waiting.` : "no waiting requests."}`);
  // Without the name of a single holder, which the sentence has. The note can be the reason not to go on, so all of it is shown.
  sayParts($("force-notes"), ...holders.slice(0, NOTES).map((holder) => {
    const { uid, note, held, age = held } = holder;
    const texts = note ? [": ", h("bdi", { className: "note", translate: false }, note)] : [];
    return h("li", {}, ...holders.length > 1 ? [name(uid), " for "] : ["Held for "], duration(age), ...texts, h("p", {}, job ? "" : signOfLife(holder)));
  }));
}

/** Explains what the time of the last renewal suggests about an owner. */
function signOfLife({ uid, held, heard, due }) {
  if (heard === undefined) return "";
  // Only the clients that generate a uid of the form HOST/PID/RANDOM have a known renewal schedule.
  const [, host, process] = /([^/]+)\/(\d+)\/[\w-]{16,}$/.exec(uid) ?? [];
  const last = heard < held ? `Last renewed ${duration(heard)} ago` : `No renewal for ${duration(heard)}`;
  if (due === undefined || !host) return `${last}.`;
  const where = ` Check process ${process} on ${visible(host)}.`;
  if (due > -LATE) return `${last}. A healthy owner will renew by ${moment(Date.now() + Math.max(due, LATE))}, so consider waiting until then.`;
  return `${last}; ${duration(-due)} overdue. ${heard < held ? "The owner has probably crashed or lost its connection" : "The owner has crashed or does not renew its locks"}.${where}`;
}

// U+2068 and U+2069 isolate a name in a right-to-left script, so that it does not reorder the sentence.
export const name = (text) => h("span", { translate: false }, `\u2068${visible(text)}\u2069`);

async function release() {
  const reason = $("force-reason").value.trim();
  if (reason === "") return say($("force-wrong"), "Enter a reason.");
  const asked = chosen;
  const { key, newest } = asked;
  const here = () => asked === chosen && $("force").open; // the user can close the dialog before the answer
  $("force-do").disabled = true;
  try {
    // The key goes into the query: in a path browsers take "." and ".." for directories.
    const { released } = await ask("DELETE", "locks", { key, reason, max_version: newest });
    if (here()) $("force").close();
    const owners = released.slice(0, 3).flatMap(({ uid }) => [", ", name(uid)]).slice(1);
    if (released.length > 0) tell("Released ", name(key), ", held by ", ...owners, ".");
    else tell("Nothing to release: ", name(key), " is already free or has a new owner.");
  } catch (error) {
    // If the outcome is unknown, say so: a second release would hit the next owner.
    const unknown = !(error instanceof Refusal) || error.unknown;
    const what = `${unknown ? "The lock may have been released" : "Not released"}: ${words(error)}.`;
    here() ? say($("force-wrong"), what) : tell(name(key), `: ${what}`);
  } finally {
    if (asked === chosen) $("force-do").disabled = false;
  }
}

function askForToken(again) {
  say($("token-wrong"), again ? "The server rejected this token." : "");
  $("token-text").value = "";
  $("token").showModal();
  // Without a token the page shows nothing, so the dialog stays open. Browsers close it at Escape.
  $("token").onclose = () => $("token").showModal();
  return new Promise((resolve) => {
    $("token-form").onsubmit = (event) => {
      event.preventDefault();
      const given = $("token-text").value.trim();
      $("token-text").value = "";
      // A token that no header can carry would be stored, and no request with it would reach the server.
      if (!/^[!-~]+$/.test(given)) return say($("token-wrong"), "The token contains invalid characters. Paste only the token itself.");
      $("token").onclose = null;
      $("token").close();
      resolve(given);
    };
  });
}

/**
 * Prepares a dialog that releases locks. Only its button does: someone who believes to type elsewhere can open the dialog with a space,
 * and go on in the field for the reason.
 */
export function prepare(id, release) {
  $(`${id}-do`).addEventListener("click", release);
  $(`${id}-form`).addEventListener("submit", (event) => { // at Enter
    event.preventDefault();
    say($(`${id}-wrong`), "To confirm, use the Release button.");
  });
  $(`${id}-cancel`).addEventListener("click", () => $(id).close());
  $(id).addEventListener("close", () => {
    if (document.activeElement === document.body) $("locks").focus({ preventScroll: true }); // the button that opened it has gone
  });
}

/** Closes the dialogs that release locks. */
export function close() {
  for (const id of ["force", "process"]) $(id).close();
}

export function start() {
  onUnauthenticated(askForToken);
  prepare("force", release);
}
