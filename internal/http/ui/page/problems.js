// The banner that lists the server's current problems.

import { ask } from "./ask.js";
import { $, h, reconcile, say } from "./dom.js";
import { count } from "./format.js";

const EVERY = 5_000; // ms

/** @typedef {{ code: string, message: string }} Problem */

/**
 * Polls the server's problems, and shows them above every view.
 * @param {(health: { level: string, text: string } | undefined) => void} onHealth Receives the status for the header, if there is a problem.
 * @returns {Promise<never>}
 */
export async function start(onHealth) {
  for (;;) {
    const problems = document.hidden ? undefined : await read();
    if (problems) {
      draw(problems);
      onHealth(problems.length > 0 ? { level: "degraded", text: count(problems.length, "problem") } : undefined);
    }
    await new Promise((resolve) => setTimeout(resolve, EVERY));
  }
}

/**
 * Returns the server's problems, or undefined if the request has failed. The previous list then stays, like all other data.
 * @returns {Promise<Problem[] | undefined>}
 */
async function read() {
  try {
    return (await ask("GET", "problems")).problems;
  } catch (error) {
    return error.status === 404 ? [] : undefined; // servers up to 1.5 lack the route
  }
}

/** @param {Problem[]} problems */
function draw(problems) {
  $("problems").hidden = problems.length === 0;
  const numbered = problems.map((problem, i) => ({ ...problem, i })); // several problems can have one code
  reconcile($("problem-list"), numbered, ({ i }) => i, makeItem, (item, { code, message }) => {
    say(item.firstElementChild, code);
    say(item.lastElementChild, message);
  });
}

/** @returns {HTMLElement} */
function makeItem() {
  return h("li", {}, h("code", { translate: false }), " ", h("bdi", { translate: false }));
}
