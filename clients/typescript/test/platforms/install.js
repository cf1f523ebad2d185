// Installs the programs with which platforms.test.js runs the client, one after the other: install.js DIRECTORY. Each gets a
// directory there. An empty one says that it cannot be had.
import { spawnSync } from "node:child_process";
import { mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const node = `node-${process.platform}-${process.arch}`;

export const packages = {
  "TypeScript 4.9": "typescript@4.9.5",
  jest: "jest@30.5.2",
  vitest: "vitest@4.1.12 happy-dom@20.14.6",
  Bun: `@oven/bun-${process.platform}-${process.arch}@1.4.4`,
  Deno: `@deno/${process.platform}-${process.arch}-glibc@2.9.6`,
  "Node 20.0": `${node}@20.0.0`, // which has no WebSocket for the client
  "Node 22": `${node}@22.24.0 undici@8.14.1`, // whose fetch, like that of 24.16, rejects the agents of undici 8
  "Node 24": `${node}@24.16.0 undici@8.14.1`,
  "Node 26": `${node}@26.15.1 undici@6.29.2`, // whose fetch rejects the agents of undici 6
  "npm 10": "npm@10.9.11",
  "npm 12": "npm@12.2.3", // which runs in Node 26
};

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const to = process.argv[2];
  const flags = "--ignore-scripts --no-package-lock --prefer-offline --silent".split(" ");
  for (const [name, source] of Object.entries(packages)) {
    const directory = join(to, `${name} (incomplete)`);
    mkdirSync(directory, { recursive: true });
    const { status } = spawnSync(process.execPath, [process.env.npm_execpath, "install", ...flags, "--prefix", directory, ...source.split(" ")]);
    if (status !== 0) {
      rmSync(directory, { recursive: true });
      mkdirSync(directory);
    }
    renameSync(directory, join(to, name));
  }
}
