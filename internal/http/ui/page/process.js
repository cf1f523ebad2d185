// The dialog that releases all locks of a dead process. The command line does the same, in force_owners.go.

import { Refusal, ask, list, words } from "./ask.js";
import { name, prepare, tell } from "./dialogs.js";
import { $, h, say } from "./dom.js";
import { count } from "./format.js";
import { spelled } from "./names.js";

const MOST = 1_000; // locks that the server sends at most

let offered = ""; // the process whose locks the button releases
let chosen = {}; // { process, seen } of the dialog; a new object each time that it opens

/** Returns HOST/PID/, with which the names of all owners in a process begin, or "" if the name of this owner has no such part. */
const processOf = (uid) => /^.*\/\d+\/(?=[^/]+$)/.exec(uid)?.[0] ?? "";

/** Offers to release all locks of the owner's process, if the owner holds one of these locks, and the user may force it. */
export function offer(uid, locks) {
  offered = processOf(uid);
  const holds = ({ holders, may_force: mayForce }) => mayForce !== false && holders.some((holder) => holder.uid === uid);
  $("process-open").hidden = !offered || !locks.some(holds);
}

async function open() {
  const asked = { process: offered, seen: [] };
  chosen = asked;
  $("process-name").replaceChildren(...spelled(asked.process));
  $("process-holds").replaceChildren();
  say($("process-facts"), "Loading locks…");
  say($("process-wrong"), "");
  $("process-reason").value = "";
  $("process-do").disabled = true;
  $("process").showModal();
  $("process-reason").focus();
  try {
    const more = await look(asked);
    if (asked !== chosen) return;
    $("process-holds").replaceChildren(...asked.seen.map(({ item }) => item));
    const locks = count(asked.seen.length, "lock");
    say($("process-facts"), more ? `Showing the first ${locks}. Release them, then open this dialog again for the rest.` : `This process holds ${locks}.`);
    $("process-do").disabled = asked.seen.length === 0;
  } catch (error) {
    if (asked === chosen) say($("process-facts"), `Cannot load the locks: ${words(error)}.`);
  }
}

/** Fills asked.seen with the holds of the process. Returns whether there may be more. */
async function look({ process, seen }) {
  let after;
  do {
    const page = await list({ search: process, limit: MOST, waiters: 1, after });
    for (const { key, holders, as_of: asOf, may_force: mayForce } of page.locks) {
      for (const { uid, version } of holders.filter((holder) => holder.uid.startsWith(process))) {
        const outcome = h("span", { className: "facts" });
        const hold = { key, uid, version, asOf, outcome, item: h("li", {}, name(key), ", held by ", name(uid), " ", outcome) };
        if (mayForce === false) hold.stays = ["you do not have permission to release it"];
        // Without this time, a server releases the holds of all owners, whether they were extended or not.
        else if (asOf === undefined) hold.stays = ["the leader runs an older version that cannot detect renewals"];
        sayStays(hold, hold.stays ?? []);
        seen.push(hold);
      }
    }
    after = page.next;
  } while (after && seen.length < MOST);
  return after !== undefined;
}

const sayStays = ({ outcome }, why) => outcome.replaceChildren(...why.length > 0 ? ["not released: ", ...why] : []);

async function release() {
  const reason = $("process-reason").value.trim();
  if (reason === "") return say($("process-wrong"), "Enter a reason.");
  const asked = chosen;
  const here = () => asked === chosen && $("process").open; // closing the dialog ends this
  say($("process-wrong"), "");
  $("process-do").disabled = true;
  let released = 0;
  for (const hold of [...asked.seen]) {
    if (!here()) break;
    const why = await releaseOne(hold, reason);
    sayStays(hold, why);
    if (why.length > 0) continue;
    released++;
    hold.item.remove();
    asked.seen.splice(asked.seen.indexOf(hold), 1);
  }
  const done = [`Released ${count(released, "lock")} held by `, name(asked.process), "."];
  if (!here() || asked.seen.length === 0) {
    if (here()) $("process").close();
    return tell(...done);
  }
  say($("process-facts"), `Released ${count(released, "lock")}. ${count(asked.seen.length, "lock was", "locks were")} not released.`);
  $("process-do").disabled = false;
}

/** Releases a hold that the dialog shows, unless it was extended since. Returns why it stays, as the children of an element; none if it does not. */
async function releaseOne({ key, uid, version, asOf, stays }, reason) {
  if (stays) return stays;
  try {
    const { released } = await ask("DELETE", "locks", { key, uid, reason, max_version: version, as_of: asOf });
    if (released.length > 0) return [];
    const { locks } = await list({ prefix: key, limit: 1, waiters: 1 }); // the key itself sorts first among those with this prefix
    const held = locks.some((lock) => lock.key === key && lock.holders.some((holder) => holder.uid === uid));
    return held ? [name(uid), " renewed it, so the process is still running"] : ["the lock is no longer held"];
  } catch (error) {
    const unknown = !(error instanceof Refusal) || error.unknown;
    return [`${words(error)}${unknown ? "; it may have been released" : ""}`];
  }
}

export function start() {
  $("process-open").addEventListener("click", open);
  prepare("process", release);
}
