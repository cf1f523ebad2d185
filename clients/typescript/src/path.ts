import { HoldfastError } from "./error.js";
import type { Ask } from "./types.js";

/** For how many characters a note names further paths. */
const maxNamed = 256;

/**
 * Files or directories in a tree, to be locked with `hold` or `withLock`. A lock on a directory excludes locks on everything in
 * it: the paths are locked as exclusive, and all directories above them as shared.
 */
export class Path {
  /** What is locked: the paths, then the directories above them. */
  readonly keys: readonly Ask[];

  readonly #paths: readonly string[];

  /**
   * The paths are relative to the root, whose key is that of the tree, such as `repo-7/`. A path with a `*` stands for the
   * directory before it, and `.` for the whole tree. To rename a file, lock both names.
   */
  constructor(root: string, ...paths: readonly string[]) {
    if (root === "") throw invalid("the key of the root must not be empty");
    if (paths.length === 0) throw invalid("at least one path is needed");
    const cleaned = new Set(paths.map(clean));
    this.#paths = [...cleaned].filter((path) => !directoriesAbove(path).some((directory) => cleaned.has(directory)));
    const tree = `${root.replace(/\/+$/, "")}/`;
    const shared = new Set(this.#paths.flatMap(directoriesAbove));
    this.keys = [
      ...this.#paths.map((path): Ask => ({ key: tree + path })),
      ...[...shared].map((directory): Ask => ({ key: tree + directory, mode: "shared" })),
    ];
  }

  /** Returns the note of the hold: the paths, then its purpose. */
  note(purpose?: string): string {
    let note = "";
    for (const [i, path] of this.#paths.entries()) {
      if (i > 0 && note.length + path.length > maxNamed) {
        note += ` and ${this.#paths.length - i} more`;
        break;
      }
      note += (i > 0 ? ", " : "") + (path || ".");
    }
    return purpose ? `${note}: ${purpose}` : note;
  }
}

/** Returns a path without empty parts, `.` and `..`, up to the first part with a `*`. The root is the empty path. */
function clean(path: string): string {
  if (path === "") throw invalid('must not be empty; "." is the whole tree');
  if (path.startsWith("/")) throw invalid(`${JSON.stringify(path)} must be relative to the root`);
  const parts: string[] = [];
  let wildcard = false;
  for (const part of path.split("/")) {
    if (part === "" || part === ".") continue;
    if (part === "..") {
      if (wildcard) throw invalid(`${JSON.stringify(path)} has ".." after a *`);
      if (parts.pop() === undefined) throw invalid(`${JSON.stringify(path)} leaves the root`);
      continue;
    }
    wildcard ||= part.includes("*");
    if (!wildcard) parts.push(part);
  }
  return parts.join("/");
}

/** Returns the directories that contain a path, the innermost first and the root last. */
function directoriesAbove(path: string): string[] {
  const above = [];
  while (path !== "") {
    path = path.slice(0, Math.max(0, path.lastIndexOf("/")));
    above.push(path);
  }
  return above;
}

function invalid(message: string): HoldfastError {
  return new HoldfastError("invalid", `path: ${message}`);
}
