import { KEY_BYTES_MAX } from "@quorate/mvcc";

import { atOnce, filled, manyKeys, oneByOne, prefixOf, put, type Step } from "./steps";

/** The smallest requests that once failed. */
export const smallCases: Readonly<Record<string, readonly Step[]>> = {
  "the longest key beside small puts": [
    atOnce([
      put({ key: filled(KEY_BYTES_MAX, "k"), value: filled(1) }),
      ...Array.from({ length: 60 }, (_, at) => put({ key: Buffer.from(`beside/${at}`), value: filled(1) })),
    ]),
  ],
  // A row stores each zero byte as two bytes.
  "keys of zero bytes, put and read": oneByOne(
    [KEY_BYTES_MAX / 2, KEY_BYTES_MAX].flatMap((length) => {
      const key = filled(length, "\0");
      return [
        put({ key }),
        put({ key, value: filled(1), prevKv: true }),
        { method: "range", request: { key } },
      ];
    }),
  ),
  "a lease of long keys": oneByOne([
    { method: "leaseGrant", request: { ID: 78, TTL: 100_000 } },
    ...[KEY_BYTES_MAX - 1, KEY_BYTES_MAX].map((length) => put({ key: filled(length, "k"), lease: 78 })),
    { method: "leaseRevoke", request: { ID: 78 } },
  ]),
  // etcd refuses this only if the range has an end.
  "a key that a transaction deletes and puts again": oneByOne([
    put({ key: Buffer.from("z") }),
    {
      method: "txn",
      request: {
        success: [
          { requestDeleteRange: { key: Buffer.from("z"), rangeEnd: Buffer.from("\0") } },
          { requestPut: { key: Buffer.from("z"), value: filled(1) } },
        ],
      },
    },
  ]),
  "a delete of 100 values of 1 MB": [
    ...Array.from({ length: 10 }, (_, group) =>
      atOnce(
        Array.from({ length: 10 }, (__, at) =>
          put({ key: Buffer.from(`large/${group}${at}`), value: filled(1_000_000) }),
        ),
      ),
    ),
    ...oneByOne([{ method: "deleteRange", request: prefixOf("large/") }]),
  ],
  "a transaction that counts 50,000 keys 127 times": oneByOne([
    ...manyKeys("counted/", 50_000, filled(1)),
    {
      method: "txn",
      request: {
        success: Array.from({ length: 127 }, () => ({
          requestRange: { ...prefixOf("counted/"), countOnly: true },
        })),
      },
    },
  ]),
};
