// The package as `npm pack` makes it in a fresh clone, in programs outside of it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, relative } from "node:path";
import { after, before, suite, test } from "node:test";
import { fileURLToPath } from "node:url";

const client = fileURLToPath(new URL("..", import.meta.url));
const npm = process.env.npm_execpath; // of the npm that runs the tests

suite("package", { timeout: 600_000 }, () => {
  let directory;
  let program; // a directory in which the package is installed
  let files; // of the package
  const node = (cwd, ...args) => execFileSync(process.execPath, args, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", 2] });

  before(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-"));
    const clone = join(directory, "clone/clients/typescript");
    const built = ["LICENSE", "dist", "node_modules"];
    cpSync(client, clone, { recursive: true, filter: (file) => !built.includes(relative(client, file)) });
    cpSync(join(client, "../../LICENSE"), join(directory, "clone/LICENSE"));
    symlinkSync(join(client, "node_modules"), join(clone, "node_modules"), "junction"); // saves another npm ci
    // npm 11 prints an array of packages, and npm 12 an object with their names as keys.
    const [packed] = Object.values(JSON.parse(node(clone, npm, "pack", "--json", "--pack-destination", directory)));
    files = packed.files.map(({ path }) => path);
    program = join(directory, "program");
    mkdirSync(program);
    writeFileSync(join(program, "package.json"), "{}");
    node(program, npm, "install", "--offline", "--silent", join(directory, packed.filename));
  });

  after(() => rmSync(directory, { recursive: true, force: true }));

  test("it has the licence, and each source in both formats", () => {
    const sources = readdirSync(join(client, "src")).map((name) => basename(name, ".ts"));
    const compiled = ["dist", "dist/commonjs"].flatMap((to) => sources.flatMap((name) => [`${to}/${name}.js`, `${to}/${name}.d.ts`]));
    const others = ["LICENSE", "README.md", "package.json", "dist/node.js", "dist/commonjs/package.json"];
    assert.deepEqual(files.sort(), [...others, ...compiled].sort());
  });

  test("import and require give the same classes", () => {
    writeFileSync(
      join(program, "program.mjs"),
      `import { createRequire } from "node:module";
       import { fencingHeader, Holdfast, HoldfastError } from "holdfast-client";
       const required = createRequire(import.meta.url)("holdfast-client");
       new Holdfast();
       console.log(Holdfast === required.Holdfast, HoldfastError === required.HoldfastError, fencingHeader({ key: "a/b", version: 7 }));`,
    );
    assert.equal(node(program, "program.mjs"), "true true { 'Holdfast-Token': 'a%2Fb=7' }\n");
  });

  const types = {
    node10: [["program.ts"], "--module commonjs --moduleResolution node10 --ignoreDeprecations 6.0"],
    node16: [["program.cts", "program.mts"], "--module node16"],
    nodenext: [["program.cts", "program.mts"], "--module nodenext"],
    bundler: [["program.ts"], "--module esnext --moduleResolution bundler"],
  };
  for (const [name, [files, flags]] of Object.entries(types)) {
    test(`it has types for moduleResolution ${name}`, () => {
      for (const file of files) {
        writeFileSync(
          join(program, file),
          `import { Holdfast, HoldfastError, type Hold, type Token } from "holdfast-client";
           export async function use(): Promise<Token | undefined> {
             const hold: Hold = await new Holdfast("http://localhost").hold("x");
             if (hold.over instanceof HoldfastError) throw hold.over;
             return hold.token("x");
           }`,
        );
      }
      const compiler = join(client, "node_modules/typescript/bin/tsc");
      node(program, compiler, "--noEmit", "--skipDefaultLibCheck", "--strict", "--target", "es2022", "--lib", "es2022,dom", ...flags.split(" "), ...files);
    });
  }
});
