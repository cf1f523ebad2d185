import { builtin, type Address, type Lookup } from "./builtin.js";

/** Where `setGlobalDispatcher` of undici, the HTTP client of Node, puts the agent of `fetch`. */
const agentKey = Symbol.for("undici.globalDispatcher.1");

/** Where newer versions of undici put it. The agent at `agentKey` then only forwards requests. */
const newerAgentKey = Symbol.for("undici.globalDispatcher.2");

/** What is used of an agent of undici. Its settings are in properties with private symbols. */
interface Agent {
  dispatch?: unknown;
  [setting: symbol]: unknown;
}

const globals = globalThis as { [agentKey]?: Agent; [newerAgentKey]?: Agent; process?: { env?: Record<string, string | undefined> } };

/** Other platforms have modules of Node, too, but not all that these can. Some programs in Node have a proxy. */
const isNode = builtin("http") !== undefined && !/^(Bun|Deno|Cloudflare)/.test(globalThis.navigator?.userAgent);
const hasProxy = Boolean(globals.process?.env?.NODE_USE_ENV_PROXY);

/** The result of the last inspection of the global `fetch` and its agents, which is too slow for every call. */
let inspected: { fetch: unknown; agent: Agent | undefined; newer: Agent | undefined; isDefault: boolean } | undefined;

/**
 * Returns whether the client may open connections of its own, because they lead where those of
 * `fetch` do: there is no proxy, and the program has replaced neither `fetch` nor its agent, before
 * or after the import of the client. In doubt it returns false, which only costs speed.
 */
export function isDirect(): boolean {
  if (!isNode || hasProxy) return false;
  if (!inspected) void globalThis.Headers; // makes Node load undici, which creates the default agent
  const { fetch, [agentKey]: agent, [newerAgentKey]: newer } = globals as typeof globals & { fetch: unknown };
  if (!inspected || inspected.fetch !== fetch || inspected.agent !== agent || inspected.newer !== newer) {
    const sender = agent?.constructor?.name === "Dispatcher1Wrapper" ? newer : agent;
    const isBuiltIn = String(fetch).includes("internal/deps/undici"); // only Node's function can load that module
    inspected = { fetch, agent, newer, isDefault: isBuiltIn && isDefaultAgent(sender) };
  }
  return inspected.isDefault;
}

/** Returns whether an agent is like the one that Node creates: it has no options, factory or interceptor. */
function isDefaultAgent(agent: Agent | undefined): boolean {
  if (agent?.constructor?.name !== "Agent" || agent.dispatch !== (Object.getPrototypeOf(agent) as Agent).dispatch) return false;
  const setting = (name: string) => {
    const key = Object.getOwnPropertySymbols(agent).find(({ description }) => description === name);
    return key && agent[key];
  };
  const options = Object.values(setting("options") ?? {});
  const factory = setting("factory") as { name?: string } | undefined;
  return factory?.name === "defaultFactory" && options.every((value) => value === undefined || value === Infinity);
}

/** What is used of `fetch`. */
export type Fetch = (url: URL, init: RequestInit & { headers: Record<string, string>; body: string | null }) => Promise<Response>;

/** Returns a `fetch` for one address of the host of a URL. `broke` is called when the server ends a connection. */
export function fetchAt({ protocol }: URL, found: Address, broke: () => void): Fetch {
  const { Agent, request: begin } = builtin(protocol === "https:" ? "https" : "http")!;
  const agent = new Agent({ keepAlive: true, timeout: 4_000, lookup: always(found) });
  return (url, { method, headers, body, signal }) => {
    return new Promise((resolve, reject) => {
      const request = begin(url, { method, headers, signal, agent });
      request.on("socket", (socket) => request.reusedSocket || socket.on("end", broke));
      request.on("error", (cause) => reject(new TypeError("fetch failed", { cause })));
      request.on("response", (response) => {
        const body = builtin("stream")!.Readable.toWeb(response);
        const get = (name: string) => response.headers[name] ?? null;
        resolve({ status: response.statusCode, headers: { get }, body, text: () => new Response(body).text() } as Response);
      });
      request.end(body);
    });
  };
}

/** Makes connections to a name lead to one of its addresses. The requests, and the check of the certificate, keep the name. */
export function always(found: Address): Lookup {
  return (_, { all }, callback) => (all ? callback(null, [found]) : callback(null, found.address, found.family));
}
