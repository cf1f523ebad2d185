import { settled } from "./abort.js";
import { addressesOf, isName } from "./addresses.js";
import { sleep } from "./clock.js";
import { acceptsAgent } from "./exchange.js";
import { AnswerTimeout, type Failure } from "./failure.js";
import type { Server } from "./server.js";

/** How many ms each server has to answer a ping before the one that comes after it, and may have failed later. */
const grace = 25;

/**
 * The servers of a client, and which one to ask. A name with several addresses stands for several servers. They are pinged side by side,
 * so that a dead one takes no time from the patience of a call.
 */
export class Servers {
  /** The one to ask: that which answered last. */
  current: Server;
  /** Names are to be looked up before the next call. */
  outdated: boolean;
  readonly #given: readonly Server[]; // one for each URL
  readonly #named: boolean; // the client has names to look up
  readonly #direct: () => boolean;
  #metServer = false; // a failure has shown that the requests probably reach no mock
  #list: readonly Server[];
  #finding: Promise<void> | undefined;

  /** With `looksUp`, the client itself looks up names, as far as no proxy does. */
  constructor(given: readonly Server[], looksUp: boolean, direct: () => boolean) {
    this.#direct = direct;
    this.current = given[0]!;
    this.#given = given;
    this.#list = given;
    this.#named = looksUp && given.some(({ url }) => isName(url));
    this.outdated = this.#named;
  }

  get count(): number {
    return this.#list.length;
  }

  /** Closes the connections that carry no call. */
  close(): void {
    for (const server of this.#list) server.close();
  }

  /** Goes to the next server, since this one has failed. */
  leave(server: Server, { error }: Failure): void {
    this.#metServer ||= server.identified || error.cause instanceof AnswerTimeout;
    if (this.current !== server) return; // another call has done so
    this.current = this.#list[(this.#list.indexOf(server) + 1) % this.#list.length]!;
    this.outdated = this.#named;
  }

  /** Looks up the names, before the first call and after failures. A server that works stays, whatever has become of its name. */
  async find(signal: AbortSignal | undefined): Promise<void> {
    // A mock expects no pings, so a replaced fetch gets the plain name until that fails.
    if (!this.#direct() && !(this.#metServer && acceptsAgent())) return;
    this.#finding ??= this.#find().finally(() => {
      this.#finding = undefined;
      this.outdated = false;
    });
    await settled(this.#finding, signal);
  }

  async #find(): Promise<void> {
    const list = (await Promise.all(this.#given.map((given) => this.#at(given)))).flat();
    const begin = Math.max(0, list.indexOf(this.current));
    this.#list = [...list.slice(begin), ...list.slice(0, begin)];
    if (list.some((server) => !this.#given.includes(server))) this.current = await this.#ping();
    else this.current = this.#list[0]!;
  }

  /** Returns the servers behind a URL. An address keeps its server. */
  async #at(given: Server): Promise<readonly Server[]> {
    if (!isName(given.url)) return [given];
    const known = this.#list.filter(({ url }) => url === given.url);
    const addresses = await addressesOf(given.url);
    if (!addresses) return known;
    if (addresses.length < 2) return [given];
    return addresses.map((found) => known.find((server) => server.found?.address === found.address) ?? given.at(found));
  }

  /** Returns the first server that answers, or else the first one. */
  async #ping(): Promise<Server> {
    const answers = this.#list.map(async (server, i) => {
      if (!(await server.answers())) throw new Error("no answer");
      if (i > 0) await sleep(i * grace);
      return server;
    });
    return Promise.any(answers).catch(() => this.#list[0]!);
  }
}
