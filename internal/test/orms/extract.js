// Writes the guide's Python and TypeScript examples to the directory dist.
import { mkdirSync, writeFileSync } from "node:fs";
import { codeUnder } from "./guide.js";

const dist = new URL("dist/", import.meta.url);
mkdirSync(dist, { recursive: true });

for (const orm of ["SQLAlchemy", "AsyncSession", "Django"]) {
  writeFileSync(new URL(`${orm.toLowerCase()}_example.py`, dist), codeUnder(orm));
}

// The guide shows only the line in which Prisma 8 checks the tokens.
const prisma8 = `
async function transfer(source: number, target: number, amount: number) {
  await holdfast.withLock([\`account/\${source}\`, \`account/\${target}\`], (_, tokens) =>
    db.transaction(async (tx) => {
      ${codeUnder("Prisma 8")}
      for (const [id, change] of [[source, -amount], [target, amount]] as const) {
        const { balance } = await tx.orm.public.Account.firstOrThrow({ id });
        await tx.orm.public.Account.where({ id }).updateFirst({ balance: balance + change });
      }
    }));
}`;

/** Replaces text that the code must contain. */
function edit(code, pattern, replacement) {
  const edited = code.replace(pattern, replacement);
  if (edited === code) throw new Error(`expected ${pattern} in this example:\n${code}`);
  return edited;
}

const checkTokens = codeUnder("TypeScript ORMs");
writeFileSync(new URL("check-tokens.ts", dist), `${checkTokens}\nexport { checkTokens };\n`);

// The guide describes the examples for postgres.js as changes to the Drizzle example.
const postgresJS4 = edit(edit(codeUnder("Drizzle"), ".rows", ""), /^db\.\$client\.on.*/m, "");
const postgresJS3 = codeUnder("postgres.js 3") + edit(postgresJS4, "db.transaction", "transaction");

// Each example expects the application to define the names in `imports`.
const examples = [
  { driver: "prisma7", imports: "prisma", code: codeUnder("Prisma 7") },
  { driver: "prisma8", imports: "db", code: prisma8 },
  { driver: "typeorm", imports: "Account, dataSource", code: codeUnder("TypeORM") },
  { driver: "drizzle", imports: "accounts, db", code: codeUnder("Drizzle") },
  { driver: "postgres-js3", imports: "accounts, databaseUrl, db, drizzle, postgres", code: postgresJS3, check: edit(checkTokens, "'10s'", "'0'") },
  { driver: "postgres-js4", imports: "accounts, db", code: postgresJS4 },
];

for (const { driver, imports, code, check = checkTokens } of examples) {
  const program = [
    'import { betweenWrites, serve } from "../drivers/commands.js";',
    `import { load, ${imports} } from "../drivers/${driver}.js";`,
    check,
    edit(code, "as const) {", "$& if (id === target) await betweenWrites();"),
    "await serve(load, transfer);",
  ];
  writeFileSync(new URL(`${driver}.ts`, dist), program.join("\n"));
}
