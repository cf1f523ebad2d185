// The rows of the History view, one line per entry. The page of a key shows its entries in full.

import { to } from "./address.js";
import { h, mark } from "./dom.js";
import { duration, weightOf } from "./format.js";
import { fittedKey, fittedOwner, jobOf, owner, ownerFilter, spelled, visible } from "./names.js";
import { resultOf } from "./outcome.js";

/**
 * The content of a row. tone selects the color of the result, and hint is its tooltip.
 * @typedef {{ key: string, uid: string, from: string, until?: string, result: string, tone?: string, hint?: string, details: (string | false | undefined)[] }} Line
 */

/** @type {Record<string, string>} */
const ends = { unlocked: "released", forced: "released by force", undelivered: "revoked", unknown: "end not seen" };

/**
 * Describes an entry of GET /history, by the kinds that entries in answer.js returns.
 * @type {Record<string, (entry: object) => Line>}
 */
const describe = {
  held(hold) {
    const { key, end, mode, version, waited, reason, by, two_clocks: twoClocks } = hold;
    const { outcome, failure, note } = resultOf(hold);
    const ending = ends[end] ?? end ?? "held";
    const hasOutcome = outcome && outcome !== "unknown";
    const isMarkerExpiry = end === "expired" && jobOf(key) !== ""; // the normal end of a done marker
    return {
      ...hold,
      result: hasOutcome ? outcome + (failure ? ` with ${failure}` : "") : ending,
      tone: hasOutcome ? outcome : isMarkerExpiry ? undefined : end,
      hint: `fencing token ${version}`,
      details: [
        outcome === "lost" && ending, by && `Released by: ${by}`, reason && `Reason: ${reason}`, note && `Note: ${note}`,
        mode === "shared" && "shared", weightOf(hold), waited > 0 && `waited ${duration(waited, true)}`, twoClocks && "times may be inexact",
      ],
    };
  },
  granted: (hold) => wait({ ...hold, from: new Date(Date.parse(hold.from) - hold.waited).toISOString(), until: hold.from }, "waited, then acquired"),
  waits: (request) => wait({ ...request, until: undefined }, "still waiting"),
  left: (request) => wait(request, "waited, then gave up", "left"),
  deadlock: ({ time, cycle }) => ({
    ...cycle[0], from: time, result: "rejected: deadlock", tone: "deadlock", details: cycle.map(({ uid, key }) => `${uid} waited for ${key}`),
  }),
};

/** @type {(request: object, result: string, tone?: string) => Line} */
const wait = (request, result, tone) => ({ ...request, result, tone, details: [request.note && `Note: ${request.note}`, weightOf(request)] });

/**
 * Creates the row of an entry.
 * @param {{ kind: string, of: object }} entry
 * @param {string} at the selected time, which the link to the key keeps
 * @param {(from: string, until?: string) => HTMLElement} period creates the links to the entry's times
 * @returns {HTMLTableRowElement}
 */
export function entryRow({ kind, of }, at, period) {
  const { key, uid, from, until, result, tone, hint, details } = describe[kind](of);
  const facts = details.filter(Boolean);
  const cell = (className, title, ...children) => h("td", { role: "cell", className, title }, ...children);
  const text = (value) => h("bdi", { translate: false }, ...spelled(value));
  const end = cell("end", [visible(result), hint].filter(Boolean).join("\n"), text(result));
  mark(end, "end", tone);
  return h("tr", { role: "row", className: "entry" },
    cell("period", "", period(from, until)),
    cell("subject", visible(key), h("a", { href: to({ key, at }) }, h("bdi", { className: "key", translate: false }, ...fittedKey(key)))),
    cell("owner", visible(uid), h("a", { className: "uid", href: to({ uid: ownerFilter(uid) }) }, owner(uid, fittedOwner))),
    cell("took", "", ...until ? [duration(Date.parse(until) - Date.parse(from), true)] : []),
    end,
    cell("remarks", facts.map(visible).join("\n"), ...facts.flatMap((fact, i) => (i > 0 ? [" · ", text(fact)] : [text(fact)]))),
  );
}
