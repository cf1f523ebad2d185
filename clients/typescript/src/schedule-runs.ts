import { elapsed, now, type Instant } from "./clock.js";

/** The response to GET /schedule. Its durations are in ms. */
export interface RunResponse {
  time: string;
  key: string;
  running: string;
  superseded_by: string[];
  age: number;
  left: number;
  next: number;
  done: number;
  note: string;
}

/** The run for one scheduled time. */
export interface Run extends RunResponse {
  /** The scheduled time, in ms since 1970. */
  at: number;
  requested: Instant;
  received: Instant;
}

/** The calls that a {@link RunTracker} makes. */
export interface RunClient {
  /** Requests the job's latest run, and tries each server at most once. */
  resolve(signal: AbortSignal | undefined): Promise<RunResponse>;
  check(keys: string | string[], signal: AbortSignal | undefined): Promise<boolean>;
}

/** Servers whose clocks differ report different runs as the latest, and a done marker allows for an hour of those. */
const rememberedRuns = 64;

/** Decides which runs of a scheduled job this process attempts. */
export class RunTracker {
  readonly #client: RunClient;
  readonly #catchUp: number;
  readonly #began = now();
  #first: number | undefined; // the scheduled time in the first response
  readonly #pending = new Map<string, boolean>(); // whether this process has yet to attempt a run, oldest first

  constructor(client: RunClient, catchUp: number) {
    this.#client = client;
    this.#catchUp = catchUp;
  }

  /** Whether a server has accepted the schedule. */
  get hasStarted(): boolean {
    return this.#first !== undefined;
  }

  /** Returns whether this process should attempt `run`. */
  isDue(run: Run): boolean {
    return run.left > 0 && this.#pending.get(run.key) === true;
  }

  /** Records that this process will not attempt `run` again. */
  settle(run: Run): void {
    this.#pending.set(run.key, false);
  }

  /**
   * Returns the job's latest run. A run from before this process's start becomes due only if it is
   * in progress or within the catch-up period, because a first deployment would otherwise repeat work.
   */
  async latest(signal: AbortSignal | undefined): Promise<Run> {
    const run = await this.#resolve(signal);
    if (this.#pending.has(run.key)) return run;
    this.#first ??= run.at;
    const ageAtStart = run.age - elapsed(this.#began);
    const isNew = run.at > this.#first || ageAtStart <= 0;
    const catchesUp = run.at === this.#first && ageAtStart <= this.#catchUp;
    this.#pending.set(run.key, isNew || catchesUp || (await this.#client.check(run.key, signal)));
    for (const key of [...this.#pending.keys()].slice(0, -rememberedRuns)) this.#pending.delete(key);
    return run;
  }

  /** Returns the run to attempt, if any, after the wait for the job's lock, which may have been long. */
  async confirm(awaited: Run, signal: AbortSignal): Promise<Run | undefined> {
    // A standby usually finds the run done, and then needs no other request.
    if (await this.#client.check(`${awaited.key}/done`, signal)) {
      this.settle(awaited);
      return undefined;
    }
    const latest = await this.latest(signal);
    if (latest.at > awaited.at) this.settle(awaited);
    const run = latest.at < awaited.at ? awaited : latest; // an earlier run comes from a server whose clock is behind
    if (this.isDue(run) && !(await this.#client.check(run.superseded_by, signal))) return run;
    this.settle(run);
    return undefined;
  }

  /**
   * Returns the note for the done marker of `run`, which has just succeeded. If later times have
   * passed meanwhile, the next success is due only after the following time.
   */
  async doneNote(run: Run): Promise<string> {
    if (elapsed(run.requested) < run.next) return run.note;
    const latest = await this.#resolve(undefined).catch(() => run); // recording the success matters more than its due time
    return latest.at > run.at ? latest.note : run.note;
  }

  async #resolve(signal: AbortSignal | undefined): Promise<Run> {
    const requested = now();
    const response = await this.#client.resolve(signal);
    return { ...response, at: Date.parse(response.time), requested, received: now() };
  }
}
