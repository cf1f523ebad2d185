// Checks that the guide's checkTokens fails closed when a reader ports it to another library.
import assert from "node:assert/strict";
import { after, before, beforeEach, suite, test } from "node:test";
import createKnex from "knex";
import { Sequelize } from "sequelize";
import { startPostgres } from "../../../clients/typescript/test/postgres.js";
import { checkTokens } from "./dist/out/dist/check-tokens.js";
import { codeUnder } from "./guide.js";

const current = [{ key: "account/1", version: Number.MAX_SAFE_INTEGER }];
const stale = [{ key: "account/1", version: Number.MAX_SAFE_INTEGER - 1 }];

let postgres;
let knex;
let sequelize;

const knexResult = (text, ...values) => knex.raw(text.join("?"), values);
const knexRows = async (...args) => (await knexResult(...args)).rows;
const sequelizeResult = (text, ...values) => sequelize.query(text.join("?"), { replacements: values });
const sequelizeRows = async (...args) => (await sequelizeResult(...args))[0];

/** Returns an adapter that changes the statement. */
function rewriting(pattern, replacement) {
  return (text, ...values) => knexRows(text.map((part) => part.replace(pattern, replacement)), ...values);
}

const wrongAdapters = {
  "returns Knex's whole result": knexResult,
  "returns Sequelize's whole result": sequelizeResult,
  "wraps the result in an array": async (...args) => [await knexResult(...args)],
  "returns the row count": async (...args) => (await knexResult(...args)).rowCount,
  "returns only the key": rewriting("RETURNING key, version", "RETURNING key"),
  "sends another key": (text, ...values) => knexRows(text, ...values.map((value) => (typeof value === "string" ? "other" : value))),
};

suite("checkTokens", () => {
  before(async () => {
    postgres = await startPostgres();
    const { host, user, database } = postgres.settings;
    knex = createKnex({ client: "pg", connection: postgres.settings });
    sequelize = new Sequelize({ dialect: "postgres", host, username: user, database, logging: false });
    await knex.raw(codeUnder("Create the token table"));
  });
  beforeEach(async () => {
    await knex.raw("DELETE FROM holdfast_fence");
  });
  after(async () => {
    await knex?.destroy();
    await sequelize?.close();
    await postgres?.stop();
  });

  for (const [mistake, adapter] of Object.entries(wrongAdapters)) {
    test(`fails at the first use of an adapter that ${mistake}`, () =>
      assert.rejects(checkTokens(current, adapter), /query must return/));
  }

  for (const [library, adapter] of Object.entries({ Knex: knexRows, Sequelize: sequelizeRows })) {
    test(`accepts only current tokens through a correct ${library} adapter`, async () => {
      await checkTokens(current, adapter);
      await checkTokens(current, adapter);
      await assert.rejects(checkTokens(stale, adapter), { code: "stale" });
    });
  }

  test("rejects a stale token if the upsert always returns its row, as MariaDB's does", async () => {
    const adapter = rewriting(/SET version.*RETURNING/s, "SET version = GREATEST(holdfast_fence.version, excluded.version) RETURNING");
    await checkTokens(current, adapter);
    await assert.rejects(checkTokens(stale, adapter), /query must return/);
  });
});
