import { drizzle } from "drizzle-orm/postgres-js";
import postgres from "postgres";
import { accounts } from "./accounts.js";

export { accounts, drizzle, postgres };

// The empty URL leaves all settings to the PG* variables.
export const databaseUrl = "";

// The pool is so small that the queries of a slow transfer reopen a closed connection.
export const db = drizzle(postgres({ max: 2 }));

export const load = (): Promise<unknown> => db.select().from(accounts);
