// The banner that lists the current problems of the server, or of all nodes of its cluster.

import { ask } from "./ask.js";
import { $, h, mark, reconcile, say } from "./dom.js";
import { count } from "./format.js";
import { withLocalTimes, withoutReason } from "./leader.js";
import { PATIENCE, poll } from "./polling.js";

const EVERY = 5_000; // ms

/** @typedef {{ code: string, message: string, nodes?: string[] }} Problem */
/** @typedef {{ node?: string, problems: Problem[], unchecked?: { node?: string, reason: string }[] }} Cluster */
/** @typedef {{ problems: Problem[], cluster?: Cluster, shared_backend?: boolean }} Report */

/** @type {Report} */
let report = { problems: [] };
let omitsReason = false;

/**
 * Polls the problems, and shows them above every view. Every view and every access token sends this
 * request, so it also shows whether the server responds.
 * @param {(health?: { level: string, text: string }, error?: Error) => void} onHealth Receives the status for the header, if there is a
 *   problem, and the error if the server did not respond.
 */
export function start(onHealth) {
  poll(EVERY, async () => {
    const error = await read();
    const { problems } = report.cluster ?? report;
    mark($("problems"), "stale", error !== undefined);
    draw();
    drawUnchecked(report);
    onHealth(problems.length > 0 ? { level: "degraded", text: count(problems.length, "problem") } : undefined, error);
  });
}

/**
 * Updates the report, or returns the error if the server did not respond. The previous list then stays, like all other data.
 * @returns {Promise<Error | undefined>}
 */
async function read() {
  try {
    const received = await ask("GET", "problems", {}, { patience: PATIENCE });
    if (received.problems) report = received;
  } catch (error) {
    if (!error.status || error.status >= 500) return error;
  }
}

/**
 * Sets whether another part of the page says why there is no leader.
 * @param {boolean} yes
 */
export function omitReason(yes) {
  if (omitsReason === yes) return;
  omitsReason = yes;
  draw();
}

function draw() {
  const { problems } = report.cluster ?? report;
  $("problems").hidden = problems.length === 0;
  const numbered = problems.map((problem, i) => ({ ...problem, i })); // several problems can have one code
  reconcile($("problem-list"), numbered, ({ i }) => i, makeItem, (item, { code, message, nodes = [] }) => {
    const [codeElement, nodesElement, messageElement] = item.children;
    say(codeElement, code);
    say(nodesElement, report.cluster ? nodesPrefix(code, nodes) : "");
    say(messageElement, withLocalTimes(omitsReason ? withoutReason(message) : message));
  });
}

/**
 * Returns the text that says which nodes have a problem. Without it, the problem would seem to be that of the page's own node.
 * @param {string} code
 * @param {string[]} nodes Empty if the message names the node, or if the access token may not see node IDs.
 * @returns {string}
 */
function nodesPrefix(code, nodes) {
  if (nodes.length > 0) return `${nodes.length > 1 ? "nodes" : "node"} ${nodes.join(", ")}: `;
  return code === "node_unreachable" || code === "node_disk_failed" ? "" : "a node: ";
}

/** @returns {HTMLElement} */
function makeItem() {
  return h("li", {}, h("code", { translate: false }), " ", h("b", { translate: false }), h("bdi", { translate: false }));
}

/**
 * Says whose problems are missing from the banner. The note also appears while there is no banner.
 * @param {Report} report
 */
function drawUnchecked({ cluster, shared_backend }) {
  const sentences = (cluster?.unchecked ?? []).map(({ node }) => {
    const name = node ? `Node ${node}` : "A node";
    return `${name} did not respond to ${cluster.node ? `node ${cluster.node}` : "this server"}, so its problems are unknown.`;
  });
  if (shared_backend) sentences.push("This page shows the problems of one server. Other servers that share its Redis backend are not checked.");
  $("unchecked").hidden = sentences.length === 0;
  say($("unchecked"), [...new Set(sentences)].join(" "));
}
