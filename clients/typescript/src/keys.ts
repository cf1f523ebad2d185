import { HoldfastError } from "./error.js";

/** Rejects keys of a wrong type, which JavaScript passes on, before anything is locked. */
export function checkKeys(keys: unknown): void {
  if (typeof keys === "string") return;
  if (!Array.isArray(keys)) {
    throw new HoldfastError("invalid", `keys: must be a string or an array, not ${typeName(keys)}${hint(keys)}`);
  }
  for (const [i, ask] of (keys as unknown[]).entries()) {
    if (typeof ask === "string" || (typeof ask === "object" && ask !== null)) continue;
    throw new HoldfastError("invalid", `keys[${i}]: must be a string or an object, not ${typeName(ask)}`);
  }
}

/** Rejects a key that would turn into a text such as "undefined" or "[object Set]" in a URL. */
export function checkKey(key: unknown): void {
  const hasNoText = key === undefined || key === null || key.toString === Object.prototype.toString;
  if (hasNoText) throw new HoldfastError("invalid", `key: must be a string, not ${typeName(key)}`);
}

function typeName(value: unknown): string {
  if (value === undefined || value === null) return String(value);
  if (typeof value !== "object") return `a ${typeof value}`;
  const name = value.constructor?.name;
  return !name || name === "Object" ? "an object" : `an instance of ${name}`;
}

/** Suggests how to convert a collection or an id object. */
function hint(keys: unknown): string {
  if (typeof keys !== "object" || keys === null) return "";
  if (Symbol.iterator in keys) return "; pass [...keys]";
  return keys.toString === Object.prototype.toString ? "" : "; pass String(key)";
}
