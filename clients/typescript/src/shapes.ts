// Recognizes the bodies that a lock server sends. Gateways and other services respond with JSON too.
import type { Call } from "./call.js";
import type { Ask, Keys, Token } from "./types.js";

type Fields = Record<string, unknown>;

export function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

function isString(value: unknown): value is string {
  return typeof value === "string";
}

function isToken(value: unknown): value is Token {
  return isObject(value) && isString(value.key) && Number.isInteger(value.version);
}

export function isArrayOf<T>(value: unknown, isElement: (element: unknown) => element is T): value is T[] {
  return Array.isArray(value) && value.every(isElement);
}

/** Returns whether `body`, which has arrived with status 200, is a lock server's response to `call`. */
export function isResponseTo(call: Call, body: Fields): boolean {
  const value = body[call.field];
  switch (call.field) {
    case "tokens": {
      if (!isArrayOf(value, isToken)) return false;
      const { keys, tokens } = call.body!() as { keys: Keys; tokens?: readonly Token[] };
      if (call.path === "lock") return grantsAll(keys, value) && value.every(({ version }) => version > 0);
      const lost = body.lost ?? [];
      return isArrayOf(lost, isToken) && (!tokens || accountsFor(tokens, value, lost));
    }
    case "unlocked":
      return isArrayOf(value, isString) && isArrayOf(body.returned ?? [], isToken);
    case "locked":
    case "withdrawn":
      return typeof value === "boolean";
    case "superseded_by":
      return isArrayOf(value, isString);
    default:
      return isArrayOf(value, isObject);
  }
}

/** Returns whether `granted` has exactly one token for each distinct key. */
function grantsAll(keys: Keys, granted: readonly Token[]): boolean {
  if (isString(keys)) return granted.length === 1 && granted[0]!.key === keys;
  const missing = new Set(asSent(keys).map((ask: string | Ask) => (isString(ask) ? ask : ask?.key)));
  return granted.length > 0 && granted.every(({ key }) => missing.delete(key)) && missing.size === 0;
}

/** Returns whether a renewal reports each of the `sent` tokens as renewed or lost, and renews no others. */
function accountsFor(sent: readonly Token[], renewed: readonly Token[], lost: readonly Token[]): boolean {
  const nameOf = (token: Token | null) => `${token?.version} ${token?.key}`;
  const names = new Set(Array.isArray(sent) ? asSent(sent).map(nameOf) : []);
  const reported = new Set([...renewed, ...lost].map(nameOf));
  return reported.size === names.size && [...reported].every((name) => names.has(name));
}

/** Returns `values` as the server has read them. JavaScript may pass objects that only `toJSON` turns into keys. */
function asSent<T>(values: readonly T[]): T[] {
  return JSON.parse(JSON.stringify(values)) as T[];
}

/** Returns whether an error response has the code and the message that a lock server sends with `status`. */
export function isServerError(status: number, { error, message }: Fields): boolean {
  if (!isString(error) || !isString(message)) return false;
  if (status >= 500) return error === "unavailable";
  if (status === 429) return error === "limit";
  if (error === "locked") return status === 409;
  return status >= 400 && /^[a-z_]+$/.test(error); // other services have codes such as "Not Found"
}
