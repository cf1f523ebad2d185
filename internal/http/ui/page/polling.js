// Repeats the requests that have their own interval, while the tab is visible.

/**
 * The timeout in ms of the requests that show whether the server responds. Together with their
 * interval and the grace period of main.js, it must stay below the 15 seconds in the manual.
 */
export const PATIENCE = 8_000;

/** @type {Set<() => void>} */
const sleepers = new Set();

/**
 * Runs work now and then after each pause, until it returns false.
 * @param {number} pause in ms
 * @param {() => Promise<boolean | void>} work
 * @returns {Promise<void>}
 */
export async function poll(pause, work) {
  while (document.hidden || await work() !== false) {
    await new Promise((resolve) => {
      const wake = () => {
        clearTimeout(timer);
        sleepers.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, pause);
      sleepers.add(wake);
    });
  }
}

/** Ends all pauses. */
export function pollNow() {
  for (const wake of [...sleepers]) wake();
}
