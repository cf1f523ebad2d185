import { onAbort, settled } from "./abort.js";
import { sleep } from "./clock.js";
import type { Server } from "./server.js";
import { timesOut } from "./timeout.js";

/** How many ms a server has to accept a new client's connection before the next one is tried too. */
const connectHeadStart = 500;

/** For how many ms a new client looks for a server that accepts connections. */
const choiceTimeout = 3_000;

/** How many ms a possible replacement has to respond before the next one is pinged too. */
const pingHeadStart = 100;

/** Lets those who wait for a silent server leave it before their timeout. */
export interface Failover {
  /** Returns the servers that a race tries in turn: the others in the order of failover, and then this one. */
  candidates(): readonly Server[];
  /** Looks up the host names again in the background, which may change the candidates. */
  refresh(): void;
  /** Switches the client to the server that has won a race. */
  moveTo(winner: Server): void;
  /**
   * Switches the client to another server if that one responds while this one has ignored a ping
   * for `patience` ms, and returns whether it did. Abort `signal` at any sign of life. It never rejects.
   */
  leaveIfDown(patience: number, signal: AbortSignal): Promise<boolean>;
}

/** Checks a server after each pause of `every` ms. Returns true when it is down, or false when `signal` is aborted. */
export async function untilDown(failover: Failover, { every, patience }: { every: number; patience: number }, signal: AbortSignal): Promise<boolean> {
  while (await sleep(every, signal)) {
    if (await failover.leaveIfDown(patience, signal)) return true;
  }
  return false;
}

/**
 * Returns the first server that accepts a connection, without waiting long for a dead machine. It gives up when `until`
 * resolves.
 */
export async function firstReachable(servers: readonly Server[], until?: Promise<void>): Promise<Server | undefined> {
  const ending = new AbortController();
  const { signal } = ending;
  const racing = race(servers, (server) => server.accepts(signal), connectHeadStart, signal);
  const limits = until ? [timesOut(choiceTimeout, signal), until] : [timesOut(choiceTimeout, signal)];
  const givingUp = Promise.race(limits).then(() => undefined);
  return settled(Promise.race([racing, givingUp])).finally(() => ending.abort());
}

/** Returns one of `others` that responds while `suspect` has ignored a ping for at least `patience` ms. */
export async function findReplacement(suspect: Server, others: readonly Server[], patience: number, outer: AbortSignal): Promise<Server | undefined> {
  const ending = new AbortController();
  const { signal } = ending;
  const unregister = onAbort(outer, () => ending.abort());
  try {
    const pinging = settled(suspect.ignoresPing(signal)).then((ignored) => {
      if (!ignored) ending.abort();
    });
    await settled(pinging, undefined, patience);
    const replacement = await race(others, (server) => server.answers(signal), pingHeadStart, signal);
    return signal.aborted ? undefined : replacement;
  } finally {
    unregister();
    ending.abort();
  }
}

/** Returns the first server to pass `probe`. Each probe starts when the previous one has failed or has run for `headStart` ms. */
async function race(servers: readonly Server[], probe: (server: Server) => Promise<boolean>, headStart: number, signal: AbortSignal): Promise<Server | undefined> {
  const probes: Promise<Server>[] = [];
  for (const server of servers) {
    if (signal.aborted) break;
    const latest = probe(server).then((passed) => (passed ? server : Promise.reject(new Error("no response"))));
    probes.push(latest);
    const winner = await settled(Promise.race([latest, Promise.any(probes)]), undefined, headStart);
    if (winner) return winner;
  }
  return settled(Promise.any(probes));
}
