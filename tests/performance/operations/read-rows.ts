// Reads through gRPC. They come first, because some of them count on objects that haven't changed since the
// fill.
import { equal, notEqual } from "node:assert/strict";

import { etcdserverpb } from "@quorate/protocol";

import { NAMESPACE_KEYS, rangeOf, type DataSet } from "./data-set";
import type { RangeRequest } from "./grpc-calls";
import { label, timed, type Row, type Scale } from "./row";
import type { Run } from "./run";

const { SortOrder, SortTarget } = etcdserverpb.RangeRequest;
/** The revision of the first write to a store. */
const FIRST_REVISION = 2;
const SIDE_BY_SIDE = { lists: 6, pages: 50 };
export const LARGE_PAGE = 10_000;

export async function listAll(
  { grpc }: Run,
  data: DataSet,
  request: RangeRequest,
  caller = 0,
): Promise<void> {
  equal(await grpc.list({ ...rangeOf(data.prefix), ...request }, caller), data.keys);
}

export function countAll(run: Run, data: DataSet, times: number): Promise<void> {
  const request = { ...rangeOf(data.prefix), countOnly: true };
  return run.repeat(times, async () => equal((await run.grpc.range(request)).count, data.keys));
}

export function readRows({ data, calls }: Scale): Row[] {
  const all = rangeOf(data.prefix);
  const basic = (name: string, job: (run: Run) => Promise<void>): Row => ({
    name: `read: ${name}`,
    isBasic: true,
    prepare: timed(job),
  });
  const replay = async ({ grpc }: Run, prefix: string, events: number): Promise<void> =>
    (await grpc.watch([{ ...rangeOf(prefix), startRevision: FIRST_REVISION }])).until(events);
  return [
    basic(label`count all, ${calls(10)} times`, (run) => countAll(run, data, calls(10))),
    basic(label`first page of 500, ${calls(10)} times`, (run) =>
      run.repeat(calls(10), async () => {
        const { keys, count } = await run.grpc.range({ ...all, limit: 500 });
        equal(keys, 500);
        equal(count, data.keys);
      }),
    ),
    basic("list all in pages of 500", (run) => listAll(run, data, { limit: 500 })),
    basic("list all in pages of 10,000", (run) => listAll(run, data, { limit: LARGE_PAGE })),
    basic("list all at once", (run) => listAll(run, data, {})),
    {
      name: "read: list all by RangeStream (etcd: pages of 10,000)",
      prepare: timed(async (run) =>
        run.store.isEtcd
          ? listAll(run, data, { limit: LARGE_PAGE })
          : equal(await run.grpc.rangeStream(all), data.keys),
      ),
    },
    basic("all keys without values", (run) => listAll(run, data, { keysOnly: true })),
    basic(label`list a namespace of 500, ${calls(100)} times`, (run) =>
      run.repeat(calls(100), async (at) =>
        equal(await run.grpc.list(rangeOf(data.namespace(7 * at))), NAMESPACE_KEYS),
      ),
    ),
    basic("the 10 newest of all (sorted)", async ({ grpc }) => {
      const newest = { ...all, limit: 10, sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.MOD };
      equal((await grpc.range(newest)).keys, 10);
    }),
    basic("changed since a revision (filter)", async ({ grpc, store }) =>
      equal((await grpc.range({ ...all, minModRevision: store.filledRevision })).keys, data.txnPuts),
    ),
    basic(label`${calls(2000)} random gets, 1 client`, (run) =>
      run.repeat(calls(2000), () => run.grpc.get(data.randomKey())),
    ),
    basic(label`${calls(10_000)} random gets, 100 clients`, (run) =>
      run.crowd(100, calls(10_000), (_, caller) => run.grpc.get(data.randomKey(), caller)),
    ),
    basic(label`${calls(2000)} serializable gets, 1 client`, (run) =>
      run.repeat(calls(2000), () => run.grpc.get(data.randomKey(), 0, true)),
    ),
    basic(label`${calls(200)} transactions of 100 gets`, (run) =>
      run.crowd(10, calls(200), async (_, caller) => {
        const success = Array.from({ length: 100 }, () => ({
          requestRange: { key: Buffer.from(data.randomKey()) },
        }));
        equal(await run.grpc.txn({ success }, caller), 100);
      }),
    ),
    basic("watch replays all from history", (run) => replay(run, data.prefix, data.keys)),
    basic("watch replays one namespace from history", (run) =>
      replay(run, data.namespace(7), NAMESPACE_KEYS),
    ),
    basic("hash", async ({ grpc }) => notEqual(await grpc.hash(), 0)),
    basic(label`${calls(500)} status calls`, (run) =>
      run.repeat(calls(500), async () => notEqual(`${(await run.grpc.status()).leader}`, "0")),
    ),
    {
      name: `read: ${SIDE_BY_SIDE.lists} paged lists of keys at different revisions`,
      prepare: async (run) => {
        const revisions: number[] = [];
        await run.repeat(SIDE_BY_SIDE.lists, async () =>
          revisions.push(await run.grpc.put(data.randomKey(), data.value())),
        );
        const page = { limit: data.keys / SIDE_BY_SIDE.pages, keysOnly: true };
        return () =>
          run.crowd(revisions.length, revisions.length, (at) =>
            listAll(run, data, { ...page, revision: revisions[at]! }),
          );
      },
    },
  ];
}
