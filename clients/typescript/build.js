// Compiles the package: ES modules into dist, CommonJS into dist/commonjs. It runs before `npm pack`, too, and then
// installs the compiler first if that is missing.
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const cwd = fileURLToPath(new URL(".", import.meta.url));
const run = (...args) => execFileSync(process.execPath, args, { cwd, stdio: ["ignore", 2, 2] }); // npm pack prints JSON on stdout

const compiler = "node_modules/typescript/bin/tsc";
if (!existsSync(new URL(compiler, import.meta.url))) {
  run(process.env.npm_execpath, "ci", "--include=dev", "--ignore-scripts", "--prefer-offline", "--silent");
}
rmSync(new URL("dist", import.meta.url), { recursive: true, force: true });
run(compiler);
run(compiler, "--project", "tsconfig.commonjs.json");
writeFileSync(new URL("dist/commonjs/package.json", import.meta.url), '{ "type": "commonjs" }\n');
// Node has one copy of the classes, whether a program imports the package, requires it, or does both.
const { default: client } = await import("./dist/commonjs/index.js");
writeFileSync(
  new URL("dist/node.js", import.meta.url),
  `import client from "./commonjs/index.js";\nexport const { ${Object.keys(client).sort().join(", ")} } = client;\n`,
);
copyFileSync(new URL("../../LICENSE", import.meta.url), new URL("LICENSE", import.meta.url));
