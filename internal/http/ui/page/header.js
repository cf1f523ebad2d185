// The header: navigation between the views, the server's version, and the link to the metrics.

import { ask, hasToken, send, words } from "./ask.js";
import { $, say } from "./dom.js";

/**
 * Marks the navigation link of the current view. The page of a key belongs to Locks.
 * @param {"list" | "key" | "jobs" | "past"} view
 */
export function show(view) {
  const current = { list: "nav-locks", key: "nav-locks", jobs: "nav-jobs", past: "nav-history" }[view];
  for (const link of $("views").children) link.ariaCurrent = link.id === current ? "page" : null;
}

/** Fetches the version. Call it after every reconnection, since the server may have been upgraded. */
export async function refresh() {
  const { version = "" } = await ask("GET", "version").catch(() => ({})); // the views show the error
  say($("version"), version);
}

/** Shows the host, and prepares the link to the metrics. */
export function start() {
  say($("host"), location.host);
  $("metrics").addEventListener("click", (event) => {
    if (!hasToken()) return;
    event.preventDefault();
    openMetrics();
  });
}

/** Shows the metrics in a new tab. Following the link would not send the access token. */
async function openMetrics() {
  const tab = window.open(); // browsers allow this only directly after the click
  if (!tab) return;
  tab.document.title = "Metrics · Holdfast";
  const text = tab.document.body.appendChild(tab.document.createElement("pre"));
  try {
    const response = await send("metrics", { patience: 15_000 });
    text.textContent = response.ok ? await response.text() : (await response.json()).message;
  } catch (error) {
    text.textContent = `Cannot load the metrics: ${words(error)}.`;
  }
}
