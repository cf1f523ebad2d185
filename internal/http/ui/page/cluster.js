// The nodes of a cluster and its leader. Other stores have none.

import { ask } from "./ask.js";
import { $, h, mark, reconcile, say } from "./dom.js";
import { count, number } from "./format.js";
import { withLocalTimes } from "./leader.js";
import { PATIENCE, poll } from "./polling.js";

const EVERY = 2_000; // ms
const LARGE_LAG = 1_000; // log entries; a healthy follower is often a few entries behind

/** Polls the state of the cluster. onHealth receives its problem as { level, text }, or undefined if there is none. */
export function start(onHealth) {
  let last;
  poll(EVERY, async () => {
    try {
      const cluster = await ask("GET", "cluster", { optional: true }, { patience: PATIENCE });
      if (!cluster.nodes) return last !== undefined; // a response can break off, but a node stays a node
      last = cluster;
      draw(cluster);
      onHealth(problemOf(cluster));
    } catch (error) {
      if (last) drawUnknown(last);
      onHealth(undefined);
      return error.status !== 403; // the token may not see the cluster
    }
  });
}

/** Turns the panel gray. Only the page's own node reports the state of the others. */
function drawUnknown({ id }) {
  mark($("cluster"), "stale", true);
  say($("cluster-facts"), `No response from ${id}, which serves this page\nThe state of the cluster is unknown`);
  for (const element of $("nodes").children) {
    const [, role, lag] = element.children;
    mark(element, "role", undefined);
    say(role, "unknown");
    say(lag, "");
  }
}

function problemOf({ leader, nodes }) {
  if (!leader) return { level: "down", text: "No leader" };
  const failed = nodes.find(({ problem }) => problem);
  if (failed) return { level: "degraded", text: `Disk failure on ${failed.id}` };
  const unreachable = nodes.filter(({ role }) => role === "away").length;
  return unreachable > 0 ? { level: "degraded", text: `${number(unreachable)} of ${count(nodes.length, "node")} unreachable` } : undefined;
}

function draw({ id, leader, term, applied, nodes, problem }) {
  $("cluster").hidden = false;
  mark($("cluster"), "stale", false);
  const led = leader ? `Leader: ${leader}` : problem ? `No leader: ${withLocalTimes(problem.replace(/^there is no leader: /, ""))}` : "No leader";
  say($("cluster-facts"), `${led} · Connected to ${id}\nTerm ${number(term)} · Applied index ${number(applied)}`);
  reconcile($("nodes"), nodes, (node) => node.id, makeNode, (element, node) => {
    const [name, role, lag, api] = element.children;
    mark(element, "role", node.role);
    say(name, node.id);
    say(role, node.role === "away" ? "unreachable" : node.role);
    mark(lag, "behind", node.lag > LARGE_LAG || Boolean(node.problem));
    say(lag, node.role === "away" ? "" : node.problem ? "disk failure" : node.lag > 0 ? `${count(node.lag, "entry", "entries")} behind` : "up to date");
    say(api, node.api ?? node.peer);
  });
}

function makeNode() {
  return h("li", { className: "node" },
    h("bdi", { className: "uid", translate: false }), h("span", { className: "role" }), h("span", { className: "lag" }), h("bdi", { className: "api", translate: false }));
}
