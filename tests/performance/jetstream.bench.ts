import { parseArgs } from "node:util";

import { median } from "./figures";
import { failoverGap, syncsPerPut, VALUE_BYTES, watchDelays } from "./jetstream/probes";
import { stores, type Member, type Members, type Store } from "./jetstream/stores";
import { percentile, runLoad } from "./load";
import type { Operation } from "./load-operations";

const usage = `Compares Quorate over NATS with JetStream's key-value store and etcd, and prints a Markdown table.

  --rounds N    measurements of each figure, and kills of each store's leader (3)
  --seconds N   the length of one measurement (1)`;

const KEYS = 1000;
const MANY_CALLERS = 100;
/**
 * Before the measuring begins: the calls of each row for a new cluster, and the part of a measurement for a
 * new connection.
 */
const WARM_UP = { calls: 5000, connection: 0.2 };
const OPERATIONS = ["put", "compare-and-set"] as const;

const FAILOVER = "no write after the leader is killed, ms";

/** The figures of all rounds, by row and then by store. */
const figures = new Map<string, Map<Store, number[]>>();

async function main(): Promise<void> {
  const { rounds, seconds } = options();
  const all = await stores();
  await measureRunning(all, rounds, seconds);
  for (let round = 0; round < rounds; round += 1) {
    for (const store of all) {
      await using cleanUp = new AsyncDisposableStack();
      const [leader, follower] = await (await store.start(cleanUp))();
      note(FAILOVER, store, await failoverGap(leader, follower));
    }
  }
  console.log(table(all));
}

async function measureRunning(all: readonly Store[], rounds: number, seconds: number): Promise<void> {
  await using cleanUp = new AsyncDisposableStack();
  const running: [Store, Members][] = [];
  for (const store of all) running.push([store, await store.start(cleanUp)]);
  // V8 compiles a function after some thousand calls, and a batch is one call. Quorate comes last, so it
  // doesn't rest before the rounds.
  for (const [, members] of running.toReversed()) {
    const [leader] = await members();
    for (const operation of OPERATIONS)
      for (const callers of [MANY_CALLERS, 1]) await warmUp(leader, operation, callers);
  }
  for (let round = 0; round < rounds; round += 1) {
    // Every second round has the reverse order, so that no store always follows the same one.
    const inOrder = round % 2 === 0 ? running : running.toReversed();
    const leaders = await Promise.all(
      inOrder.map(async ([store, members]) => [store, (await members())[0]] as const),
    );
    // The stores take turns for each row, so that its figures come from the same few seconds.
    for (const operation of OPERATIONS) {
      for (const callers of [1, MANY_CALLERS]) {
        const row = `${operation}s a second, ${callers} ${callers === 1 ? "caller" : "callers"}`;
        for (const [store, leader] of leaders)
          note(row, store, await rate(leader, operation, callers, seconds));
      }
    }
    for (const [store, leader] of leaders) {
      const delays = await watchDelays(leader, seconds);
      note("from a put to its event, median, ms", store, percentile(delays, 0.5));
      note("from a put to its event, p90, ms", store, percentile(delays, 0.9));
    }
  }
  for (const [store, members] of running) {
    const syncs = await syncsPerPut(await members());
    if (syncs !== undefined) note("syncs of a member for each put, 1 caller", store, syncs);
  }
}

async function warmUp(at: Member, operation: Operation, callers: number): Promise<void> {
  for (let calls = 0; calls < WARM_UP.calls;) calls += await rate(at, operation, callers, 1);
}

/**
 * A rare failure, as of a compare-and-set at JetStream, is printed and doesn't count towards the rate. More
 * end the run.
 */
const FAILED_SHARE_MAX = 0.001;

async function rate(at: Member, operation: Operation, callers: number, seconds: number): Promise<number> {
  const { calls, callsPerSecond, failures, firstFailure } = await runLoad({
    ...{ target: at.address, operation, callers, seconds, warmUpSeconds: WARM_UP.connection * seconds },
    ...{ keyCount: KEYS, valueBytes: VALUE_BYTES, seed: 1 },
  });
  const text = `${failures} calls of ${operation} failed at ${JSON.stringify(at.address)}: ${firstFailure}`;
  if (failures > Math.max(1, FAILED_SHARE_MAX * calls)) throw new Error(text);
  if (failures > 0) console.error(text);
  return callsPerSecond;
}

function note(row: string, store: Store, figure: number): void {
  const cells = figures.get(row) ?? new Map<Store, number[]>();
  figures.set(row, cells.set(store, [...(cells.get(store) ?? []), figure]));
  console.error(`${store.name}: ${row}: ${format(figure)}`);
}

function table(all: readonly Store[]): string {
  const cell = (row: string, values: readonly number[] | undefined): string => {
    if (values === undefined) return "";
    const range = ` (${format(Math.min(...values))} to ${format(Math.max(...values))})`;
    return format(median(values)) + (row === FAILOVER ? range : "");
  };
  return [
    ["figure", ...all.map(({ name }) => name)],
    ["---", ...all.map(() => "---")],
    ...[...figures].map(([row, cells]) => [row, ...all.map((store) => cell(row, cells.get(store)))]),
  ]
    .map((cells) => `| ${cells.join(" | ")} |`)
    .join("\n");
}

function format(figure: number): string {
  return figure < 100 ? figure.toFixed(1) : Math.round(figure).toLocaleString("en-US");
}

/** @throws {TypeError} An option is unknown or invalid. The message is meant for the user. */
function options(): { readonly rounds: number; readonly seconds: number } {
  const { values } = parseArgs({
    options: { rounds: { type: "string", default: "3" }, seconds: { type: "string", default: "1" } },
  });
  const rounds = Number(values.rounds);
  const seconds = Number(values.seconds);
  if (!(rounds >= 1) || !(seconds > 0)) throw new TypeError("--rounds and --seconds are positive numbers");
  return { rounds, seconds };
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
