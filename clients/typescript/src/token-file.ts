import { builtin } from "./builtin.js";
import { unquote } from "./env.js";

/** The maximum size of a token file in bytes. */
const maxSize = 64 * 1024;

/** Matches an access token, PEM text, or a private key in base64. */
const secret = /hf_[\w-]{43}|-----BEGIN |^[A-Z][A-Za-z0-9+/]{59}/;

/** Returns the access token in the file at `path`. An error never quotes the file's contents. */
export function readTokenFile(path: string): string {
  const invalid = (reason: string): TypeError => new TypeError(`HOLDFAST_TOKEN_FILE: ${path}: ${reason}`);
  const content = readStart(path, maxSize + 1);
  if (content instanceof Error) {
    if (!containsSecret(path)) throw invalid(content.message);
    throw new TypeError("HOLDFAST_TOKEN_FILE: the value looks like a secret: save it to a file, and set the name of that file");
  }
  if (content.length > maxSize) throw invalid(`the file is larger than ${maxSize / 1024} KiB; it must contain only the access token`);
  const token = unquote(new TextDecoder(encodingOf(content)).decode(content));
  if (!token) throw invalid("the file is empty");
  if (/[^!-~]/.test(token) || token.startsWith("HOLDFAST_TOKEN=")) {
    throw invalid("the file must contain only the access token, without a name, comment or second line");
  }
  return token;
}

/** Reports whether `path` contains a token or key, plain or in base64. */
function containsSecret(path: string): boolean {
  if (secret.test(path)) return true;
  // Unlike a long path or a hash, base64 has many letters of both cases.
  return (path.match(/[A-Za-z0-9+/]{60,}/g) ?? []).some((run) => {
    const count = (letters: RegExp): number => run.match(letters)?.length ?? 0;
    return count(/[A-Z]/g) > run.length / 4 && count(/[a-z]/g) > run.length / 10;
  });
}

/** Returns the first `limit` bytes of a file, which may be a pipe or a device, or the reason why it cannot be read. */
function readStart(path: string, limit: number): Uint8Array | Error {
  const fs = builtin("fs");
  if (!fs) return new Error("reading the file needs Node.js 20.16 or later, Bun or Deno; set HOLDFAST_TOKEN instead");
  let file: number | undefined;
  try {
    file = fs.openSync(path, "r");
    const content = new Uint8Array(limit);
    let length = 0;
    while (length < limit) {
      const count = fs.readSync(file, content, length, limit - length, null);
      if (count === 0) break;
      length += count;
    }
    return content.subarray(0, length);
  } catch (error) {
    return new Error((error as Error).message); // in Jest, the errors of Node.js are not instances of Error
  } finally {
    if (file !== undefined) fs.closeSync(file);
  }
}

/** Recognizes UTF-16, which Windows PowerShell writes, by its byte-order mark or by the zero byte of an ASCII character. */
function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xfe || first === 0) return "utf-16be";
  if (first === 0xff || second === 0) return "utf-16le";
  return "utf-8";
}
