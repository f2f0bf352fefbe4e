import { randomChance, randomInteger, randomPick, seededPrng } from "@quorate/base";
import { RecipeBench } from "../../testing/recipe-bench";
import { collectWarnings } from "../../testing/warnings";
import { prefix } from "../values/key-range";
import type { Job } from "./job";

const SEEDS = Number(process.env["QUEUE_SEEDS"] ?? 6);
const JOBS = 60;
const TTL_SECONDS = 2;
const ATTEMPTS_MAX = 3;

// Goal: only a job's own failures count. Method: workers in virtual time meet deployments, cuts, outages and
// lost responses, while an operator cancels and reschedules jobs and pauses the queue. The handlers count
// their own failures, and nothing else may use an attempt or kill a job.
describe("a queue whose workers are deployed and cut off", () => {
  collectWarnings(); // of the outages

  it.each(Array.from({ length: SEEDS }, (_, at) => at + 1))(
    "finishes each job once, and counts only its failures (seed %i)",
    async (seed) => {
      const prng = seededPrng(seed);
      const bench = new RecipeBench();
      const wait = (ms: number): Promise<void> => new Promise((resolve) => bench.time.setTimer(ms, resolve));
      const options = { ttlSeconds: TTL_SECONDS, attemptsMax: ATTEMPTS_MAX, onDead: () => undefined };
      const client = bench.client("producer", { timeoutMs: 5000 });
      const queue = client.queue("q", options);
      const failures = Array<number>(JOBS).fill(0);
      /** A job's own failures come at its first calls. Some jobs have too many. */
      const dueFailures = failures.map(() => randomPick(prng, [0, 0, 1, 2, ATTEMPTS_MAX]));
      const cut = new Set<string>();
      /** The revisions of all takes, and those between which the queue was paused. */
      const tokens: number[] = [];
      const pauses: { readonly from: number; readonly to: number }[] = [];
      const revision = async (): Promise<number> => (await client.range("q")).revision;

      const handlerOf = (name: string, stop: AbortSignal) => async (job: Job) => {
        const number = Number(job.text);
        tokens.push(job.fencingToken);
        await wait(randomInteger(prng, 0, 600));
        if (stop.aborted && randomChance(prng, 0.5)) return job.giveBack();
        // A failure that its worker can't report may be overtaken by the next attempt, so the checks below
        // would be inexact.
        if (!job.isHeld || cut.has(name) || randomChance(prng, 0.1))
          return job.release({ delayMs: randomPick(prng, [0, 300]) });
        if (failures[number]! < dueFailures[number]!) {
          failures[number]! += 1;
          throw new Error("its own failure");
        }
        await job.finish((tx) => tx.put(`done/${number}`, ""));
      };
      let started = 0;
      const startWorker = () => {
        const name = `worker${(started += 1)}`;
        const [own, stop] = [bench.client(name), new AbortController()];
        const workOptions = {
          concurrency: 3,
          retryDelayMs: 50,
          signal: stop.signal,
          onError: () => undefined,
        };
        const working = own.queue("q", options).work(handlerOf(name, stop.signal), workOptions);
        const end = async (): Promise<void> => {
          stop.abort();
          await working;
          await own.close();
          bench.network.crash(name);
        };
        return { name, end };
      };

      const cancelled = new Set<number>();
      /** Changes jobs at random moments, so that it meets their takes and their ends. */
      const operate = async (added: number): Promise<void> => {
        for (let step = 0; step < 4; step += 1) {
          await wait(randomInteger(prng, 0, 300));
          const number = randomInteger(prng, Math.max(0, added - 12), added - 1);
          const id = `${number}`;
          const action = randomPick(prng, [
            "cancel",
            "cancel in a transaction",
            "reschedule",
            "reschedule",
            "pause",
          ]);
          if (action === "reschedule") await queue.reschedule(id, { delayMs: randomPick(prng, [0, 5, 400]) });
          else if (action === "pause") {
            await queue.pause();
            const from = await revision();
            await wait(randomInteger(prng, 0, 900));
            pauses.push({ from, to: await revision() });
            await queue.resume();
          } else if (
            await (action === "cancel" ? queue.cancel(id) : client.transact((tx) => queue.in(tx).cancel(id)))
          )
            cancelled.add(number);
        }
      };

      const workers = [startWorker(), startWorker(), startWorker()];
      for (let added = 0; added < JOBS;) {
        for (const end = added + 6; added < end; added += 1)
          await bench.settled(
            queue.add(`${added}`, { id: `${added}`, delayMs: randomPick(prng, [0, 0, 1500]) }),
          );
        const operating = operate(added);
        await bench.pass(randomInteger(prng, 0, 300));
        const fault = randomPick(prng, ["deployment", "cut", "outage"]);
        bench.cluster[randomPick(prng, ["unanswered", "late"] as const)] = randomInteger(prng, 0, 1);
        await bench.pass(randomInteger(prng, 0, 30));
        if (fault === "deployment") {
          workers.push(startWorker());
          await bench.settled(workers.shift()!.end());
        } else {
          for (const { name } of fault === "cut" ? [randomPick(prng, workers)] : workers) cut.add(name);
          for (const name of cut) bench.network.disconnect(name);
          await bench.pass(randomInteger(prng, 500, 2500 * TTL_SECONDS));
          for (const name of cut) bench.network.reconnect(name);
          cut.clear();
        }
        bench.cluster.deliverLate();
        bench.cluster.unanswered = bench.cluster.late = 0;
        await bench.settled(operating);
      }
      const hasJobs = (): boolean => bench.cluster.keys.some((key) => key.startsWith("q/jobs/"));
      await bench.pass(8000);
      for (let seconds = 0; seconds < 40 && hasJobs(); seconds += 1) await bench.pass(1000);

      const { keyValues } = await bench.settled(client.range(prefix("done/")));
      const finishes = new Map(keyValues.map(({ keyText, version }) => [Number(keyText.slice(5)), version]));
      const found = await bench.settled(Promise.all(failures.map((_, number) => queue.get(`${number}`))));
      const fates = found.map((job, number) =>
        job === undefined
          ? `${number}: finished ${finishes.get(number) ?? 0} times`
          : `${number}: ${job.state} after ${job.attempts} attempts and ${failures[number]} failures`,
      );
      const expected = dueFailures.map((due, number) =>
        cancelled.has(number) || due < ATTEMPTS_MAX
          ? `${number}: finished ${cancelled.has(number) ? 0 : 1} times`
          : `${number}: dead after ${ATTEMPTS_MAX} attempts and ${ATTEMPTS_MAX} failures`,
      );
      expect(fates).toEqual(expected);
      expect(pauses.length).toBeGreaterThan(0);
      expect(tokens.filter((token) => pauses.some(({ from, to }) => token > from && token <= to))).toEqual(
        [],
      );
      expect(bench.cluster.keys.filter((key) => /^q\/(ready|taken|delayed|excused)/.test(key))).toEqual([]);
    },
    60_000,
  );
});
