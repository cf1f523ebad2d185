// Virtual time, for tests whose servers are a mock of fetch.

let epoch = Date.now(); // each test starts later than the one before it has ended

/** Replaces the clock, and returns a function that advances it by a number of ms. */
export function useVirtualTime(t) {
  epoch += 3_600_000;
  t.mock.timers.enable({ apis: ["setTimeout", "Date"], now: epoch });
  t.mock.method(performance, "now", () => Date.now());
  // Let background retries reach their next virtual timer before the real clock returns. They would
  // otherwise continue on real timers, and keep the process running.
  t.after(() => new Promise(setImmediate));
  return async (ms) => {
    for (let passed = 0; passed < ms; passed += 50) {
      await new Promise(setImmediate);
      t.mock.timers.tick(50);
    }
  };
}

/** Returns a response that arrives after `ms`, or never. It rejects when the request is aborted. */
export function respond({ signal }, ms, response) {
  return new Promise((resolve, reject) => {
    const timer = ms === undefined ? undefined : setTimeout(() => resolve(response()), ms);
    signal.addEventListener("abort", () => {
      clearTimeout(timer);
      reject(signal.reason);
    });
  });
}
