// Passes unusual text through every call of the TypeScript client: see run.py.
import assert from "node:assert/strict";

/** Uses `text` as a key and as a uid, and `note` as a note and as a reason. It rejects if one of them comes back changed. */
export async function roundTrip(holdfast, text, note) {
  const ours = [text, text, note];
  const holderOf = ({ key, holders: [holder] }) => [key, holder.uid, holder.note];
  const options = { uid: text, note, exp: 60_000 };

  const leaders = holdfast.election(text).observe();
  assert.equal((await leaders.next()).value, undefined);
  const grant = await holdfast.lock(text, options);
  assert.equal(grant.tokens[0].key, text);
  const { value: leader } = await leaders.next();
  assert.deepEqual([text, leader.uid, leader.note], ours);
  await leaders.return();
  const { blockers, message } = await holdfast.lock(text, { within: [text] }).catch((error) => error);
  assert.deepEqual([blockers[0].key, blockers[0].uid, blockers[0].note], ours);
  assert.doesNotMatch(message, /[\p{Control}\u2028-\u202e]/u);
  assert.equal(await holdfast.check(text), true);
  assert.deepEqual(holderOf(await holdfast.get(text)), ours);
  assert.deepEqual((await holdfast.list({ prefix: text, uid: text, search: text })).locks.map(holderOf), [ours]);
  assert.deepEqual((await holdfast.extend(grant)).tokens, grant.tokens);
  assert.deepEqual(await holdfast.unlock(grant), [text]);

  await holdfast.lock(text, options);
  const [released] = await holdfast.force(text, { uid: text, reason: note });
  assert.deepEqual([released.key, released.uid], [text, text]);
  const [past] = (await holdfast.history({ key: text, uid: text })).holds;
  assert.deepEqual([past.key, past.uid, past.note, past.reason], [...ours, note]);

  const inspect = async () => holderOf(await holdfast.get(text));
  assert.deepEqual(await holdfast.withLock(text, options, inspect), ours);
  assert.deepEqual(await holdfast.once(text, { ...options, done: 60_000 }, inspect), ours);
  assert.equal((await holdfast.force(`${text}/done`)).length, 1);
  const { hold } = await holdfast.slot(text, 1, options);
  await hold.unlock();
  assert.equal(hold.tokens[0].key, `${text}/0`);
}
