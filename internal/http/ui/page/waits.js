// Draws which owners wait for which: each owner is a row below the one that it waits for,
// connected like the stops of a railway line. The main line leads to the longest wait.

import { ofKey, to } from "./address.js";
import { coalesced, list } from "./ask.js";
import { MOST, forest } from "./chains.js";
import { $, h, say, svg } from "./dom.js";
import { count, duration, number } from "./format.js";
import { showWaited } from "./lives.js";
import { ownerFilter, place, shortened, visible } from "./names.js";

const KEYS = 100; // keys with waiters that are fetched
const ROWS = 28; // owners that are drawn at most
const FEW = 4; // children of an owner that are drawn; the rest is only counted
const STEP = { x: 20, y: 44, rest: 26, line: 16 }; // rest: the height of a row without an owner; line: that of each further line
const LONG = 96; // characters of a key that are shown
const GAP = 12; // between two trees, which have nothing to do with each other
const DEEPEST = 8; // largest indentation, in steps; deeper owners get the same
const EDGE = 9;
const INDENT = 16; // from a dot to its text

let trees = [];
let known = false;
let more = false;
let shown = 0;
let total; // number of waiting requests, if the server counts them

/** Fetches the waiters again. */
export const refresh = coalesced(load, 1000);

/** Says whether an event may change the picture. While no request waits, only a new waiter does. */
export function concerns({ type }) {
  return type === "waiting" || type === "gap" || (trees.length > 0 && type !== "extended");
}

/** Receives the number of waiting requests. It can show a change whose event was missed. */
export function counted({ waiters } = {}) {
  total = waiters;
  drawTotal();
  if (waiters > 0 !== trees.length > 0) refresh();
}

/** Fetches the waiters again if there may be any: the time that they have waited grows without an event. */
export function look() {
  if (!known || trees.length > 0 || total !== 0) refresh();
}

export function start() {
  new ResizeObserver(() => draw()).observe($("waits"));
}

async function load() {
  try {
    const page = await list({ waited: true, limit: KEYS, waiters: MOST });
    trees = forest(page.locks);
    known = true;
    more = page.next !== undefined;
    draw();
  } catch {
    // The list of locks shows the error.
  }
}

function draw() {
  const width = $("waits").clientWidth - 40;
  if (!known || width <= 0) return; // the page of a key hides this part
  if (trees.length === 0) {
    drawTotal();
    $("waits").replaceChildren(h("p", {}, "No waiting requests."));
    return;
  }
  const rows = choose(width);
  // A group, not an image: screen readers do not announce links in an image.
  const picture = svg("svg", { role: "group", width, height: rows.at(-1).y + rows.at(-1).height - 12, "aria-label": inWords() });
  const edges = svg("g");
  const dots = svg("g");
  const at = new Map(rows.filter(({ owner }) => owner).map((row) => [row.owner, row]));
  for (const row of rows) drawRow(row, { at, edges, dots });
  picture.append(edges, dots);
  $("waits").replaceChildren(picture);
  drawTotal();
}

function drawTotal() {
  if (trees.length === 0) return say($("waits-facts"), "");
  const seen = trees.reduce((sum, tree) => sum + tree.behind, 0);
  say($("waits-facts"), `${total ? number(total) : (more ? "at least " : "") + number(seen)} waiting`);
}

/** Returns the rows to draw: { y, height, owner, name, key, step, longest }, or { y, height, rest, step } for owners that are only counted. */
function choose(width) {
  const rows = [];
  let y = 12;
  const add = (row) => {
    if (row.step === 0 && rows.length > 0) y += GAP;
    const lines = row.owner ? written(row.owner, width - x(row.step) - INDENT) : {};
    const more = row.owner ? lines.name.length + lines.key.length - 2 + Math.sign(row.owner.others?.length ?? 0) : 0;
    const height = (row.owner ? STEP.y : STEP.rest) + more * STEP.line;
    rows.push({ ...row, ...lines, y, height });
    y += height;
  };
  shown = 0;
  const visit = (owner, step, longest) => {
    add({ owner, step, longest });
    let drawn = 0;
    while (drawn < Math.min(FEW, owner.below.length) && rows.length < ROWS) {
      visit(owner.below[drawn], step + 1, longest && drawn === 0);
      drawn++;
    }
    const rest = owner.below.length - drawn + owner.unseen;
    if (rest > 0) add({ rest, step: step + 1, above: owner });
  };
  for (const tree of trees) {
    if (rows.length >= ROWS) break;
    visit(tree, 0, tree === trees[0]);
    shown++;
  }
  if (shown < trees.length) add({ chains: trees.length - shown, step: 0 });
  return rows;
}

// It measures digits with their own widths, as the style of these texts has them.
const pen = document.createElement("canvas").getContext("2d");
const letters = new Intl.Segmenter("en");

/** Breaks a text into lines of a width in px. The first line has less room by used, and stays empty if the text fits on the second. */
function broken(text, font, width, used = 0) {
  pen.font = font;
  const fits = (line, room) => pen.measureText(line).width <= room;
  if (used > 0 && !fits(text, width - used) && fits(text, width)) return ["", text];
  const lines = [""];
  for (const { segment } of letters.segment(text)) {
    const line = lines.pop();
    if (fits(line + segment, lines.length === 0 ? width - used : width)) lines.push(line + segment);
    else {
      const end = line.lastIndexOf("/") + 1 || line.length; // a number stays whole, such as that of the process
      lines.push(line.slice(0, end), line.slice(end) + segment);
    }
  }
  return lines;
}

/** Returns the lines of an owner's name, and of the key for which it waits. */
function written({ uid, why }, width) {
  const { fontFamily } = getComputedStyle(document.body);
  const mono = getComputedStyle(document.documentElement).getPropertyValue("--mono");
  const name = broken(place(uid), `13.5px ${fontFamily}`, width);
  if (!why) return { name, key: [""] };
  pen.font = `12px ${fontFamily}`;
  const used = pen.measureText("waiting 59 min 59 s for ").width;
  return { name, key: broken(shortened(why.key, LONG), `11.5px ${mono}`, width, used) };
}

/** Creates the lines of a text after the first one. */
const further = (lines, x) => lines.slice(1).map((line) => svg("tspan", { x, dy: STEP.line }, line));

const x = (step) => EDGE + Math.min(step, DEEPEST) * STEP.x;

function drawRow({ y, owner, name, key, step, longest, rest, chains, above }, { at, edges, dots }) {
  const left = x(step);
  const text = left + INDENT;
  if (!owner) {
    const words = chains ? `and ${count(chains, "more owner")} with waiters` : `and ${number(rest)} more`;
    if (above) edges.append(edge(at.get(above), left, y, ""));
    dots.append(svg("text", { x: text, y: y + 4, class: "why" }, words));
    return;
  }
  if (owner.above && at.has(owner.above)) edges[longest ? "append" : "prepend"](edge(at.get(owner.above), left, y, longest ? "longest" : ""));
  for (const other of owner.others) {
    if (!at.has(other)) continue;
    const to = at.get(other);
    edges.append(svg("path", { class: "edge other", d: `M${left} ${y}C-6 ${y} -6 ${to.y} ${x(to.step)} ${to.y}` }));
  }
  const tone = longest ? " longest" : "";
  dots.append(
    svg("circle", { cx: left, cy: y, r: 4.5, class: (owner.why ? "knot" : "holds") + tone }),
    svg("text", { x: text, y: y + 4.5, translate: "no" }, link(to({ uid: ownerFilter(owner.uid) }), name[0], ...further(name, text)), svg("title", {}, visible(owner.uid))),
    why(owner, key, text, y + 21 + (name.length - 1) * STEP.line),
  );
}

/** Creates a link for the mouse. The keyboard reaches the same owners and keys in the list of locks. */
const link = (href, ...children) => svg("a", { href, tabindex: -1 }, ...children);

function why({ uid, why, others, behind }, lines, x, y) {
  if (!why) return svg("text", { x, y, class: "why" }, `${number(behind)} waiting`);
  const waited = svg("tspan", { class: "waited" });
  showWaited(waited, { ...why, uid }, duration);
  const tail = others.length > 0 ? further(["", `and ${count(others.length, "other owner")}`], x) : [];
  const key = svg("tspan", { class: "key", translate: "no" }, lines[0], ...further(lines, x));
  return svg("text", { x, y, class: "why" }, "waiting ", waited, " for ", link(ofKey(why.key), key), ...tail, svg("title", { translate: "no" }, visible(why.key)));
}

/** Returns the path from the dot of the parent down, and around the corner to the right. */
function edge(above, left, bottom, tone) {
  const from = x(above.step);
  const top = above.y + 5;
  const d = from === left ? `M${from} ${top}V${bottom - 5}` : `M${from} ${top}V${bottom - 8}Q${from} ${bottom} ${from + 8} ${bottom}H${left - 5}`;
  return svg("path", { class: `edge ${tone}`, d });
}

/** Describes the picture for screen readers: the longest wait, and what it waits for. */
function inWords() {
  const chain = [];
  for (let owner = trees[0]; owner && chain.length < 12; owner = owner.below[0]) chain.push(owner);
  const links = chain.slice(1).reverse().map(({ uid, why, above }) => `${uid} is waiting for ${above.uid} to release ${why.key}`);
  return `Longest wait: ${links.join("; ")}.`;
}
