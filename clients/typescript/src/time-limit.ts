// Time limits. At its limit, a hold aborts its signal and stops its renewals. That is not a loss: the
// keys stay locked for the rest of the TTL, which gives the work a grace period in which to stop.
import { elapsed, now } from "./clock.js";
import { HoldfastError } from "./error.js";
import type { Token } from "./types.js";
import { warn } from "./warn.js";

/** Rejects a limit that is not a positive number. There is no maximum. */
export function checkTimeLimit(ms: unknown): void {
  if (ms === undefined || (typeof ms === "number" && ms > 0)) return;
  const given = typeof ms === "number" || ms === null ? String(ms) : `a value of type ${typeof ms}`;
  throw new HoldfastError("invalid", `timeLimit: must be a positive number of ms, not ${given}; omit the option for no limit`);
}

/** Rejects a limit among the options of an election, whose leader is meant to keep its lock. */
export function rejectTimeLimit(options: object): void {
  if ((options as { timeLimit?: unknown } | null)?.timeLimit === undefined) return;
  throw new HoldfastError("invalid", "timeLimit: cannot be used in an election");
}

/** Returns whether `error` reports a time limit. */
export function isTimeLimit(error: unknown): error is HoldfastError {
  return error instanceof HoldfastError && error.code === "time_limit";
}

/**
 * The limit of one run of some work. It starts when it is created, and has no timer: the holds that
 * it applies to poll it whenever they read the clock.
 */
export class TimeLimit {
  readonly #ms: number;
  readonly #began = now();
  #stopped = false;
  #error: HoldfastError | undefined; // set once the limit is reached
  #warned = false;

  constructor(ms: number) {
    this.#ms = ms;
  }

  /** Returns the number of ms until the limit, or Infinity if it was stopped or has been reached. */
  left(): number {
    return this.#stopped || this.#error ? Infinity : Math.max(0, this.#ms - elapsed(this.#began));
  }

  /** Reads the clock, and returns the error of the limit if it has been reached. */
  reached(): HoldfastError | undefined {
    if (this.left() === 0) this.#error = new HoldfastError("time_limit", `the work exceeded its time limit of ${this.#ms} ms`);
    return this.#error;
  }

  /** Disarms the limit because the work has ended, and returns the error of the limit if that was too late. */
  stop(): HoldfastError | undefined {
    const error = this.reached();
    this.#stopped = true;
    return error;
  }

  /** Returns the reason for the end of a hold whose grace period is over. It warns once if the work is still running. */
  expire(tokens: readonly Token[]): HoldfastError {
    if (!this.#stopped && !this.#warned) {
      this.#warned = true;
      warn(`the lock on key "${tokens[0]?.key}" expires, because its work is still running after its time limit of ${this.#ms} ms`);
    }
    return new HoldfastError("time_limit", `the work exceeded its time limit of ${this.#ms} ms, and the lock has expired`);
  }
}
