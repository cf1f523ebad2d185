// The command `schedule` of driver.mjs; schedule_scenario.py describes it.

/** Starts a schedule, and returns the object through which later commands control it. */
export function startSchedule(holdfast, name, job, cron, { exp, late, catchup }) {
  const work = { stop: new AbortController() };
  const run = (signal, [token], time) =>
    new Promise((resolve, reject) => {
      const interrupt = () => {
        console.log(name, "interrupted");
        reject(signal.reason);
      };
      const end = (settle) => {
        signal.removeEventListener("abort", interrupt);
        settle();
      };
      work.finish = () => end(resolve);
      work.fail = () => end(() => reject(new Error("the job has failed")));
      work.finishLate = () => {
        end(resolve);
        work.stop.abort(); // before the client sees the result
      };
      signal.addEventListener("abort", interrupt);
      console.log(name, `works:${token.key}@${time.toISOString().slice(0, 16)}`);
    });
  const options = {
    cron: cron.replaceAll("+", " "),
    exp: exp && Number(exp),
    lateAfter: late && Number(late),
    catchUp: catchup && Number(catchup),
    signal: work.stop.signal,
  };
  holdfast.schedule(job, options, run).then(
    () => console.log(name, "stopped"),
    (error) => {
      console.error(error.message);
      console.log(name, error.code);
    },
  );
  return work;
}
