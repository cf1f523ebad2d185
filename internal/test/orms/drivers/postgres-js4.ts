import { drizzle } from "drizzle-orm/postgres-js";
import type { Sql } from "postgres";
import postgres from "postgres-4";
import { accounts } from "./accounts.js";

export { accounts };

// The pool is so small that the queries of a slow transfer reopen a closed connection.
const client: unknown = postgres({ max: 2 });

// Drizzle takes its types from the package that is installed as "postgres", which is version 3.
export const db = drizzle({ client: client as Sql });

export const load = (): Promise<unknown> => db.select().from(accounts);
