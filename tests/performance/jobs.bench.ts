// What deployments, an outage and a crash do to jobs, in Quorate's queue and in BullMQ. Needs Debian's `redis-server`.
import { setTimeout as pause } from "node:timers/promises";

import { run } from "../harness/child-process";
import { eventually } from "../harness/eventually";
import { nodeExecutable } from "../harness/repository";
import { LEASE_MS, startBullMq, startQuorate, type Contender } from "./jobs/contenders";

const patience = { withinMs: 120_000 };

async function deadAfterStops({ add, work, counts }: Contender): Promise<number> {
  const queue = { name: "stops", attemptsMax: 1 };
  await add(queue, 400);
  for (let stops = 0; stops < 12; stops += 1) {
    const begun = Promise.withResolvers<void>();
    const worker = await work(queue, 4, () => (begun.resolve(), pause(2)));
    await begun.promise;
    await pause(stops); // so that the stops meet different moments
    await worker.stop();
  }
  const last = await work(queue, 32, () => Promise.resolve());
  await eventually("an empty queue", patience, async () => (await counts(queue)).open === 0);
  await last.stop();
  return (await counts(queue)).dead;
}

async function begunAfterOutage({ add, work, signal }: Contender): Promise<number> {
  const queue = { name: "outage", attemptsMax: 5 };
  await add(queue, 300);
  let begun = 0;
  const worker = await work(queue, 20, () => ((begun += 1), pause(3000)));
  await eventually("20 jobs at once", patience, () => begun >= 20);
  signal("SIGSTOP");
  await pause(9000);
  const before = begun;
  signal("SIGCONT");
  await pause(30_000);
  const after = begun;
  await worker.stop();
  return after - before;
}

async function deadAfterHandingBack({ add, work, counts }: Contender): Promise<number> {
  const queue = { name: "long", attemptsMax: 5 };
  await add(queue, 1);
  for (let deployments = 0; deployments < 5; deployments += 1) {
    const [begun, deployed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const worker = await work(queue, 1, ({ handBack }) => (begun.resolve(), deployed.promise.then(handBack)));
    await begun.promise;
    const stopped = worker.stop();
    deployed.resolve();
    await stopped;
  }
  return (await counts(queue)).dead;
}

async function msToTakeAfterCrash({ add, work, crashingWorker }: Contender): Promise<number> {
  const queue = { name: "reminders", attemptsMax: 5 };
  await add(queue, 50_000, 86_400_000);
  await add(queue, 2);
  await run(nodeExecutable, ["-e", crashingWorker(queue)], { timeoutMs: patience.withinMs });
  await pause(LEASE_MS + 1500);
  const begun = Promise.withResolvers<number>();
  const startedAt = performance.now();
  const worker = await work(queue, 1, () => Promise.resolve(begun.resolve(performance.now())));
  const ms = (await begun.promise) - startedAt;
  await worker.stop();
  return Math.round(ms);
}

const EVENTS = {
  "12 orderly stops of a busy worker, with one attempt: dead jobs of 400": deadAfterStops,
  "the server pauses for 9 s: jobs begun in the next 30 s, with room for 200": begunAfterOutage,
  "a long job is handed back at five deployments: dead jobs": deadAfterHandingBack,
  "a worker has died beside 50,000 delayed jobs: ms until a new worker has a job": msToTakeAfterCrash,
};

async function main(): Promise<void> {
  for (const start of [startQuorate, startBullMq]) {
    await using contender = await start();
    for (const [event, measure] of Object.entries(EVENTS))
      console.log(`${contender.title}: ${event}: ${await measure(contender)}`);
  }
}

main().catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
