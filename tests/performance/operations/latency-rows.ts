// How long the puts of one client wait while another one makes a costly request.
import { equal } from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { etcdserverpb } from "@quorate/protocol";

import { percentile } from "../load";
import { noise, rangeOf, type DataSet } from "./data-set";
import { LARGE_PAGE, listAll } from "./read-rows";
import { label, timed, type Prepare, type Row, type Scale } from "./row";
import type { Run } from "./run";
import { churn, fillSmallKeys } from "./write-rows";

const { CompareResult, CompareTarget } = etcdserverpb.Compare;
const PUT_EVERY_MS = 10;
const POLL_EVERY_MS = 50;
/** The TTL of a lease that is left to expire. */
const EXPIRY_SECONDS = 5;
/** The time that each key with a lease of its own gets to be written. */
const FILL_MS_PER_LEASE = 2;

export function latencyRows({ data, calls }: Scale): Row[] {
  const keys = data.bulkKeys;
  const ownLeases = calls(2000);
  const listTwice = (run: Run): Promise<void> =>
    run.repeat(calls(2), () => listAll(run, data, { limit: LARGE_PAGE }));
  const deleteAll = (prevKv: boolean): Prepare =>
    withSmallKeys(data, async (run) =>
      equal(await run.grpc.deleteRange({ ...rangeOf(run.prefix), prevKv }), keys),
    );
  return [
    {
      name: "latency: p99 of puts beside lists in pages of 10,000",
      prepare: putLatency(0.99, timed(listTwice)),
    },
    { ...stall(label`a delete of ${keys} keys`, deleteAll(false)), isSlow: false },
    stall(label`a delete of ${keys} with their values`, deleteAll(true)),
    stall(label`9 deletes of ${keys} in a transaction`, withSmallKeys(data, deleteInParts)),
    stall(label`a compare of ${keys} keys`, withSmallKeys(data, compareAll)),
    stall(label`a revoke with ${keys} keys`, async (run) => {
      const lease = await run.grpc.grant();
      await fillSmallKeys(run, data, lease);
      return () => run.grpc.revoke(lease);
    }),
    stall(label`an expiry with ${keys} keys`, (run) => prepareExpiry(run, data)),
    stall(label`the expiry of ${ownLeases} leases`, (run) => prepareExpiries(run, ownLeases)),
    stall(label`a compaction of ${keys} versions`, async (run) => {
      await run.grpc.compact();
      await churn(run, data);
      return () => run.grpc.compact();
    }),
  ];
}

function stall(cause: string, prepare: Prepare): Row {
  return { name: `latency: slowest put beside ${cause}`, isSlow: true, prepare: putLatency(1, prepare) };
}

/**
 * Makes a percentile of the latency of puts the figure of a job. The puts start by the clock, because one
 * after the other would leave few samples of a long wait. They go to the job's member, over another
 * connection.
 */
function putLatency(share: number, prepare: Prepare): Prepare {
  return async (run) => {
    const job = await prepare(run);
    return async () => {
      const samples: Promise<number>[] = [];
      const put = async (): Promise<number> => {
        const from = performance.now();
        await run.grpc.put(`beside/${samples.length % 1000}`, noise(256), run.members.length);
        return performance.now() - from;
      };
      const startPut = (): void => {
        const sample = put();
        sample.catch(() => undefined); // reported after the job
        samples.push(sample);
      };
      {
        using _timer = setInterval(startPut, PUT_EVERY_MS);
        const done = job();
        startPut();
        await done;
      }
      return percentile(Float64Array.from(await Promise.all(samples)).sort(), share);
    };
  };
}

function withSmallKeys(data: DataSet, job: (run: Run) => Promise<void>): Prepare {
  return async (run) => {
    await fillSmallKeys(run, data);
    return () => job(run);
  };
}

/** The keys end with numbers, so the first digits split them. Only the key of 0 stays. */
async function deleteInParts({ grpc, prefix }: Run): Promise<void> {
  const bound = (digit: number): Buffer =>
    Buffer.concat([Buffer.from(prefix), Buffer.of("0".charCodeAt(0) + digit)]);
  const deletes = Array.from({ length: 9 }, (_, at) => ({
    requestDeleteRange: { key: bound(at + 1), rangeEnd: bound(at + 2) },
  }));
  equal(await grpc.txn({ success: [...deletes, { requestRange: rangeOf(prefix) }] }), 1);
}

async function compareAll({ grpc, prefix }: Run): Promise<void> {
  const exist = {
    ...rangeOf(prefix),
    target: CompareTarget.VERSION,
    result: CompareResult.GREATER,
    version: 0,
  };
  await grpc.txn({ compare: [exist], success: [{ requestPut: { key: Buffer.from("compared") } }] });
}

async function prepareExpiry(run: Run, data: DataSet): Promise<() => Promise<void>> {
  const lease = await run.grpc.grant(0, EXPIRY_SECONDS);
  const renew = run.grpc.renewer(lease);
  // If a renewal fails, so does the fill.
  const renewals = run.cleanUp.use(setInterval(() => void renew().catch(() => undefined), 500));
  await fillSmallKeys(run, data, lease);
  return async () => {
    clearInterval(renewals);
    // A count would have to pass all keys.
    await untilGone(run, { key: Buffer.from(`${run.prefix}0`) });
  };
}

/** All leases end within the same second. */
async function prepareExpiries(run: Run, leases: number): Promise<() => Promise<void>> {
  const end = performance.now() + EXPIRY_SECONDS * 1000 + leases * FILL_MS_PER_LEASE;
  await run.crowd(100, leases, async (at, caller) => {
    const lease = await run.grpc.grant(caller, Math.ceil((end - performance.now()) / 1000));
    await run.grpc.putAll([{ key: `${run.prefix}${at}`, value: noise(100), lease }], caller);
  });
  return () => untilGone(run, rangeOf(run.prefix));
}

async function untilGone({ grpc }: Run, range: { readonly key: Buffer }): Promise<void> {
  while ((await grpc.range({ ...range, countOnly: true })).count > 0) await pause(POLL_EVERY_MS);
}
