// Totals and rates: the server counts holds and waiters; the rates are computed from the
// events since the page was opened.

import { ask, coalesced } from "./ask.js";
import { $, h, mark, say, svg } from "./dom.js";
import { number, rate } from "./format.js";

const SECONDS = 90; // length of a graph
const MEAN = 5; // seconds over which a rate is averaged
const ROOM = { width: 240, height: 40 };

const tiles = [
  { name: "Held", of: "holds" },
  { name: "Waiting", of: "waiters", tone: "amber" },
  { name: "Granted", type: "granted" },
  { name: "Released", type: "released" },
  { name: "Renewed", type: "extended" },
  { name: "Expired", type: "expired", tone: "amber" },
];

let count; // the last { holds, waiters } of the server; undefined if it does not count
let forbidden = false; // the token may not list all keys, and so not count them
let following = false;
let tally = {}; // events of this second, by type

/** Fetches the counts again, and passes them to all functions given to onCount, and whether the user may see them. */
export const look = coalesced(load, 900);
const told = [];
export const onCount = (tell) => told.push(tell);

async function load() {
  if (forbidden) return;
  try {
    count = await ask("GET", "count");
  } catch (error) {
    forbidden = error.status === 403;
    if (forbidden || error.status === 404) count = undefined; // this store does not count
  }
  for (const tile of tiles) if (tile.of) drawCount(tile);
  for (const tell of told) tell(count, forbidden);
}

/** Counts events. Missed events that arrive after a reconnection belong to no second: known(true) discards them. */
export function add(events) {
  for (const { type } of events) tally[type] = (tally[type] ?? 0) + 1;
}

/** Sets whether events are complete. While they are not, the rates are unknown, and the graphs have a gap. */
export function known(yes) {
  following = yes;
  tally = {};
}

export function start() {
  for (const tile of tiles) {
    tile.past = []; // a number for each second, undefined where it is unknown
    tile.value = h("dd", {}, "–");
    tile.stroke = svg("path", { class: "stroke" });
    tile.area = svg("path", { class: "area" });
    const spark = svg("svg", { class: "spark", viewBox: `0 0 ${ROOM.width} ${ROOM.height}`, preserveAspectRatio: "none", "aria-hidden": "true" }, tile.area, tile.stroke);
    tile.element = h("div", { className: "tile" }, h("dt", {}, tile.name), tile.value, spark);
    mark(tile.element, "tone", tile.tone);
    $("tiles").append(tile.element);
  }
  let last = performance.now();
  setInterval(() => {
    // Timers of a page in the background run less often than once a second.
    const passed = Math.max(1, Math.round((performance.now() - last) / 1000));
    last += passed * 1000;
    second(passed);
  }, 1000);
}

function second(passed) {
  const isShown = !document.hidden && $("key").hidden && $("jobs").hidden;
  for (const tile of tiles) {
    const now = tile.type ? (tally[tile.type] ?? 0) / passed : isShown ? count?.[tile.of] : undefined;
    for (let i = 0; i < passed; i++) tile.past.push(following ? now : undefined);
    tile.past.splice(0, tile.past.length - SECONDS);
    draw(tile);
  }
  tally = {};
  if (following && isShown) look();
}

function drawCount(tile) {
  tile.element.hidden = count === undefined;
  say(tile.value, count ? number(count[tile.of]) : "–");
}

function draw(tile) {
  if (tile.of) {
    drawCount(tile);
  } else {
    const recent = tile.past.slice(-MEAN).filter((n) => n !== undefined);
    const mean = recent.length > 0 ? recent.reduce((sum, n) => sum + n, 0) / recent.length : undefined;
    if (!tile.text) tile.value.replaceChildren((tile.text = document.createTextNode("")), h("small", {}, "/ s"));
    const text = mean === undefined ? "–" : rate(mean);
    if (tile.text.data !== text) tile.text.data = text;
  }
  const top = Math.max(1, ...tile.past.filter((n) => n !== undefined)) * 1.15;
  const { stroke, area } = paths(tile.past, top);
  tile.stroke.setAttribute("d", stroke);
  tile.area.setAttribute("d", area);
}

/** Draws the graph, the newest second at the right, with a gap where the number is unknown. */
function paths(past, top) {
  const step = ROOM.width / (SECONDS - 1);
  const base = ROOM.height;
  let stroke = "";
  let area = "";
  let from;
  past.forEach((n, i) => {
    if (n === undefined) return;
    const x = ((SECONDS - past.length + i) * step).toFixed(1);
    const y = (base - 1 - (n / top) * (base - 4)).toFixed(1);
    if (past[i - 1] === undefined) {
      from = x;
      stroke += `M${x} ${y}`;
      area += `M${x} ${base}L${x} ${y}`;
    } else {
      stroke += `L${x} ${y}`;
      area += `L${x} ${y}`;
    }
    if (past[i + 1] === undefined) area += `L${x} ${base}L${from} ${base}Z`;
  });
  return { stroke, area };
}
