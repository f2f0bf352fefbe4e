// Writes, watches, leases and locks through gRPC, and the reads that depend on them. Compactions come late,
// because they end the history.
import { equal } from "node:assert/strict";

import { noise, rangeOf, type DataSet } from "./data-set";
import { countAll, LARGE_PAGE, listAll } from "./read-rows";
import { label, timed, type Prepare, type Row, type Scale } from "./row";
import type { Run } from "./run";
import type { Store } from "./store";

const SMALL_BYTES = 100;

/** Puts a fifth as many small keys as the data set has, under the run's prefix. */
export function fillSmallKeys(run: Run, data: DataSet, lease = 0): Promise<void> {
  return run.fill(data.bulkKeys, (at) => ({ key: `${run.prefix}${at}`, value: noise(SMALL_BYTES), lease }));
}

/** Replaces a fifth of the objects. */
export async function churn(run: Run, data: DataSet): Promise<void> {
  await run.fill(data.bulkKeys, (at) => ({ key: data.key(at), value: data.value() }), data.txnPuts);
  run.store.isChurned = true;
}

export function writeRows(scale: Scale): Row[] {
  const { data } = scale;
  const afterChurn = (name: string, job: (run: Run) => Promise<void>): Row => ({
    ...basic(`history: ${name}`, timed(job)),
    setUp: async (run) => (run.store.isChurned ? undefined : churn(run, data)),
  });
  return [
    ...updateRows(scale),
    afterChurn("list at an old revision, pages of 10,000", (run) =>
      listAll(run, data, { limit: LARGE_PAGE, revision: run.store.filledRevision }),
    ),
    ...watchRows(scale),
    ...leaseRows(scale),
    ...deleteRows(data),
    basic(label`history: compact ${data.bulkKeys} old versions, physically`, async (run) => {
      await run.grpc.compact();
      await churn(run, data);
      return () => run.grpc.compact();
    }),
    afterChurn(label`count all after the churn, ${scale.calls(10)} times`, (run) =>
      countAll(run, data, scale.calls(10)),
    ),
    afterChurn("list all after the churn, pages of 10,000", (run) =>
      listAll(run, data, { limit: LARGE_PAGE }),
    ),
  ];
}

function basic(name: string, prepare: Prepare): Row {
  return { name, prepare, isBasic: true };
}

function updateRows({ data, calls }: Scale): Row[] {
  return [
    basic(
      label`write: ${calls(1000)} updates, 1 client`,
      timed((run) => run.repeat(calls(1000), () => run.grpc.put(data.randomKey(), data.value()))),
    ),
    basic(label`write: ${calls(5000)} updates with 3 watchers, 100 clients`, async (run) => {
      const request = { ...rangeOf(data.prefix), prevKv: true };
      const watchers = await Promise.all([0, 1, 2].map((caller) => run.grpc.watch([request], caller)));
      return async () => {
        await run.crowd(100, calls(5000), (_, caller) =>
          run.grpc.update(data.randomKey(), data.value(), caller),
        );
        for (const events of watchers) await events.until(calls(5000));
      };
    }),
    basic(
      label`write: ${data.bulkKeys} updates in transactions of ${data.txnPuts}`,
      timed((run) => churn(run, data)),
    ),
    basic(
      label`write: ${calls(50)} puts of 1 MB, 5 clients`,
      timed((run) =>
        run.crowd(5, calls(50), (at, caller) => run.grpc.put(`large/${at % 10}`, noise(1e6), caller)),
      ),
    ),
  ];
}

function watchRows({ calls }: Scale): Row[] {
  return [
    basic(
      label`watch: create ${calls(10) * 1000} watchers`,
      timed((run) =>
        run.crowd(10, calls(10), (stream) => {
          const requests = Array.from({ length: 1000 }, (_, at) => ({
            key: Buffer.from(`watched/${stream}/${at}`),
          }));
          return run.grpc.watch(requests, stream);
        }),
      ),
    ),
    basic(label`watch: ${calls(100)} puts to 1,000 watchers on 100 streams`, async (run) => {
      const key = `${run.prefix}config`;
      const requests = Array.from({ length: 10 }, () => ({ key: Buffer.from(key) }));
      const streams = await Promise.all(
        Array.from({ length: 100 }, (_, caller) => run.grpc.watch(requests, caller)),
      );
      return async () => {
        await run.repeat(calls(100), () => run.grpc.put(key, noise(300)));
        for (const events of streams) await events.until(requests.length * calls(100));
      };
    }),
  ];
}

function leaseRows({ data, calls }: Scale): Row[] {
  const grantEach = ({ grpc }: Run, callers: number): Promise<number[]> =>
    Promise.all(Array.from({ length: callers }, (_, caller) => grpc.grant(caller)));
  return [
    basic(
      label`lease: ${calls(3000)} grants, 100 clients`,
      timed((run) => run.crowd(100, calls(3000), (_, caller) => run.grpc.grant(caller))),
    ),
    basic(label`lease: ${calls(10_000)} renewals on 100 streams`, async (run) => {
      const renewers = (await grantEach(run, 100)).map((lease, caller) => run.grpc.renewer(lease, caller));
      await Promise.all(renewers.map((renew) => renew()));
      return () => run.crowd(100, calls(10_000), (_, caller) => renewers[caller]!());
    }),
    basic(label`lease: revoke one with ${data.bulkKeys} keys`, async (run) => {
      const lease = await run.grpc.grant();
      await fillSmallKeys(run, data, lease);
      return async () => {
        await run.grpc.revoke(lease);
        equal((await run.grpc.range({ key: Buffer.from(`${run.prefix}0`) })).count, 0);
      };
    }),
    basic(label`lock: ${calls(300)} turns at one lock, 30 clients`, async (run) => {
      const leases = await grantEach(run, 30);
      return () =>
        run.crowd(30, calls(300), (_, caller) =>
          run.grpc.takeTurn(`${run.prefix}lock`, leases[caller]!, caller),
        );
    }),
  ];
}

function deleteRows(data: DataSet): Row[] {
  const fill = (run: Run): Promise<void> =>
    run.fill(data.bulkKeys, (at) => ({ key: `${run.prefix}${at}`, value: data.value() }), data.txnPuts);
  const deleteAll = async ({ grpc, prefix }: Run): Promise<void> =>
    equal(await grpc.deleteRange(rangeOf(prefix)), data.bulkKeys);
  const deleted = new Map<Store, { readonly prefix: string; readonly revision: number }>();
  return [
    basic(label`write: delete a prefix of ${data.bulkKeys} objects`, async (run) => {
      await fill(run);
      return () => deleteAll(run);
    }),
    {
      name: label`history: pages of 500 from before a delete of ${data.bulkKeys}`,
      setUp: async (run) => {
        await fill(run);
        deleted.set(run.store, { prefix: run.prefix, revision: await run.grpc.revision() });
        await deleteAll(run);
      },
      prepare: timed(async ({ grpc, store }) => {
        const { prefix, revision } = deleted.get(store)!;
        equal(await grpc.list({ ...rangeOf(prefix), revision, limit: 500 }), data.bulkKeys);
      }),
    },
  ];
}
