// The list of owners in the dialog that releases a shared lock. No row moves or changes its height
// while the dialog is open, so that a click lands on the owner that the user aimed at.

import { name, renewalOf } from "./dialogs.js";
import { h, mark, say } from "./dom.js";
import { duration, weightOf } from "./format.js";
import { place, visible } from "./names.js";

/** @typedef {import("./row.js").Holder} Holder */

/**
 * Creates one row for each holder. Call updateChoice to fill it.
 * @param {Holder[]} holders
 * @param {(uid: string, isSelected: boolean) => void} onChange
 * @returns {HTMLLIElement[]}
 */
export function makeChoices(holders, onChange) {
  const names = holders.map(({ uid }) => place(uid)).sort();
  const ambiguous = new Set(names.filter((one, i) => one === names[i + 1])); // processes with several holds
  return holders.map((holder) => {
    const { uid, version, note = "" } = holder;
    const isAmbiguous = ambiguous.has(place(uid));
    const facts = [weightOf(holder), isAmbiguous && `fencing token ${version}`].filter(Boolean).join(" · ");
    const box = h("input", { type: "checkbox" });
    box.addEventListener("change", () => onChange(uid, box.checked));
    const title = h("span", {}, name(isAmbiguous ? uid : place(uid)), " ", h("span", { className: "fine" }, facts));
    const renewal = h("p", { className: "fine renewal" }, h("span"), h("span"));
    mark(renewal, "due", renewalOf(holder).next !== "");
    return h("li", {},
      h("label", { className: "choice", title: visible(uid) }, box, title),
      renewal,
      h("div", { className: "texts" }, h("bdi", { className: "note", translate: false }, note), h("p", { className: "fine age" })));
  });
}

/**
 * Shows the state of a hold in its row. The row of a hold that has ended stays, and is disabled.
 * @param {HTMLLIElement} row
 * @param {Holder | undefined} holder undefined if the hold has ended
 * @param {boolean} isSelected
 */
export function updateChoice(row, holder, isSelected) {
  Object.assign(row.querySelector("input"), { disabled: !holder, checked: Boolean(holder) && isSelected });
  const { last, next, explanation = "", isOverdue } = holder ? renewalOf(holder) : { last: "No longer held" };
  const hint = holder && "cut" in row.dataset && "Note scrolls";
  const [first, second] = row.querySelector(".renewal").children;
  say(first, next ? [hint, next].filter(Boolean).join(" · ") : last);
  say(second, next ? last : hint || "");
  row.querySelector(".renewal").title = explanation;
  mark(row, "overdue", isOverdue);
  say(row.querySelector(".age"), holder ? `Held for ${duration(holder.age ?? holder.held)}` : "");
}

/**
 * Shows the notes that renewals have replaced. If a new note needs more room, it scrolls, and its
 * row is marked, because phones show no scroll bar. Call updateChoice afterwards.
 * @param {HTMLLIElement[]} rows
 * @param {(Holder | undefined)[]} holders the holder of each row, or undefined if its hold has ended
 */
export function updateNotes(rows, holders) {
  const changed = rows
    .map((row, i) => ({ row, texts: row.querySelector(".texts"), note: row.querySelector(".note"), text: holders[i]?.note ?? "" }))
    .filter(({ note, text }, i) => holders[i] && note.textContent !== text);
  // All rows are measured together, because each measurement after a change lays out the whole list again.
  const heights = changed.map(({ texts }) => texts.getBoundingClientRect().height);
  changed.forEach(({ texts, note, text }, i) => {
    texts.style.height = `${heights[i]}px`;
    note.textContent = text;
  });
  const isCut = changed.map(({ texts, note }) => note.offsetHeight > texts.offsetHeight);
  changed.forEach(({ row }, i) => mark(row, "cut", isCut[i]));
}
