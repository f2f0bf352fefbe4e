import { etcdserverpb, wireId } from "@quorate/protocol";
import { countFields } from "../message-fields";
import type { Calls, Connection } from "./connection";
import { fill, grantLease, keyAt, putRequest, rangeRequest } from "./requests";

/** All keys of a flood begin with it. */
export const FLOOD_PREFIX = "/registry/events/";
/** RangeResponse.kvs */
const KEYS_OF_RANGE = [2];
/** It fits one message of the broker. */
const PAGE = { keys: 500, valueBytes: 1000 };
const WATCHERS_OF_CALLER = 20;

/** Returns what caller number `at` repeats. */
type CallerOf = (at: number, calls: Calls, connection: Connection) => () => Promise<unknown>;

export interface Flood {
  /** Each makes its next call when the last one was answered. */
  readonly callers: number;
  /** Writes what the callers read. */
  readonly prepare: (calls: Calls) => Promise<CallerOf>;
}

export const FLOODS = {
  /** A thousand watchers of the keys that are put. */
  events: {
    callers: 50,
    prepare: async () => (at, calls, connection) => {
      const prefix = `${FLOOD_PREFIX}watched/`;
      for (let count = 0; count < WATCHERS_OF_CALLER; count += 1)
        connection.watch(prefix, `${prefix}~`, 0, () => undefined);
      const request = putRequest(keyAt(prefix, at), 256);
      return () => calls.call("kv.put", request);
    },
  },
  watches: { callers: 50, prepare: historyWatches },
  lists: lists(50, PAGE.keys, PAGE.valueBytes),
  leases: {
    callers: 300,
    prepare: async () => (_, calls) => async () => {
      const lease = await grantLease(calls);
      await calls.renew(lease);
      await calls.call(
        "lease.revoke",
        etcdserverpb.LeaseRevokeRequest.encode({ ID: wireId(lease) }).finish(),
      );
    },
  },
  "small puts": puts(1000, 1000, 256),
  "large puts": puts(300, 300, 100_000),
  "one key": puts(10, 1, 100_000),
  "99 KB": puts(99, 99, 1000),
  "190 MB": lists(6, 19_000, 10_000),
} as const satisfies Record<string, Flood>;

export type FloodName = keyof typeof FLOODS;

function puts(callers: number, keys: number, valueBytes: number): Flood {
  return {
    callers,
    prepare: async () => (at, calls) => {
      const request = putRequest(keyAt(FLOOD_PREFIX, at % keys), valueBytes);
      return () => calls.call("kv.put", request);
    },
  };
}

function lists(callers: number, keys: number, valueBytes: number): Flood {
  const prefix = `${FLOOD_PREFIX}listed/`;
  const prepare: Flood["prepare"] = async (writer) => {
    await fill(writer, prefix, keys, valueBytes);
    return (at, calls) => {
      // Each caller names another end, so that no server can give one answer to several of them.
      const request = rangeRequest(prefix, keyAt(prefix, keys + at));
      return async () => {
        const found = await calls.call("kv.range", request, (response) =>
          countFields(response, KEYS_OF_RANGE),
        );
        if (found !== keys) throw new RangeError(`A list has ${found} of ${keys} keys`);
      };
    };
  };
  return { callers, prepare };
}

/** Each call is a new watcher that reads a page of events from the history. */
async function historyWatches(writer: Calls): Promise<CallerOf> {
  const prefix = `${FLOOD_PREFIX}history/`;
  const revision = await fill(writer, prefix, PAGE.keys, PAGE.valueBytes);
  const lastKey = Buffer.from(keyAt(prefix, PAGE.keys - 1));
  return (_at, _calls, connection) => () =>
    new Promise<void>((resolve) => {
      const end = connection.watch(prefix, `${prefix}~`, revision, (message) => {
        if (!message.subarray(-2 * PAGE.valueBytes).includes(lastKey)) return;
        end();
        resolve();
      });
    });
}
