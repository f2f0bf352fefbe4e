import type { LeaseId } from "@quorate/lease";
import { decodeCommandBatch, encodeCommandBatch } from "./log/commands";
import { encodeLeaseCheckpoint } from "./log/lease-commands";
import {
  decodeCompactRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from "./etcd-api/etcd-requests";
import {
  decodeFeedBatch,
  decodeFeedPosition,
  decodeFeedRequest,
  decodeHistoryRequest,
  decodeHistoryResponse,
} from "./feed/feed";
import {
  decodeLeaseRequest,
  decodeNodeResponse,
  decodeProposeRequest,
  decodeReadRequest,
} from "./node/node-requests";
import { decodeNodeStatus } from "./node/node-status";
import { decodePeerEnvelope } from "./peers/peer";
import { decodeWatchRequest } from "./etcd-api/watch-responses";
import * as fc from "fast-check";
import {
  decodeBatchRequest,
  decodeBatchResponse,
  DecodeError,
  decodeWatchControl,
  decodeWatchDelivery,
  decodeWatchOpen,
  decodeWatchOpened,
  encodeBatchRequest,
  etcdserverpb,
  messageToJson,
  quorate,
} from "@quorate/protocol";
import { decodeLeaderNotice } from "./node/leader-notice";

// All decoders for messages from the broker. Each must return a value or throw DecodeError, because anyone
// who may publish can send any bytes.

const decoders: Record<string, (bytes: Uint8Array) => unknown> = {
  decodeBatchRequest,
  decodeBatchResponse,
  decodeCommandBatch,
  decodeCompactRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  decodeLeaseRequest,
  decodeNodeResponse,
  decodeProposeRequest,
  decodeReadRequest,
  decodeLeaderNotice,
  decodeNodeStatus,
  decodePeerEnvelope,
  decodeFeedBatch,
  decodeFeedPosition,
  decodeFeedRequest,
  decodeHistoryRequest,
  decodeHistoryResponse,
  decodeWatchRequest,
  decodeWatchOpen,
  decodeWatchOpened,
  decodeWatchControl,
  decodeWatchDelivery,
  "messageToJson of a TxnRequest": (bytes) => messageToJson("etcdserverpb.TxnRequest", bytes),
};

const txn = etcdserverpb.TxnRequest.encode({
  compare: [{ key: Uint8Array.of(1), target: 2, modRevision: 5, rangeEnd: new Uint8Array(0) }],
  success: [{ requestPut: { key: Uint8Array.of(1), value: new Uint8Array(40), lease: -1 } }],
  failure: [{ requestTxn: { success: [{ requestRange: { key: Uint8Array.of(2), revision: 2 ** 40 } }] } }],
}).finish();

const checkpoint = encodeLeaseCheckpoint({
  term: 3,
  checkpoints: [{ id: -1n as LeaseId, sequence: 2 ** 40, remainingSeconds: 70 }],
});

const samples = [
  quorate.internal.v1.FeedBatch.encode({
    prevRevision: 1,
    revision: 2,
    events: [
      { event: txn, headBytes: 3 },
      { event: Uint8Array.of(0x12, 3, 10, 1, 5), headBytes: 5 },
    ],
  }).finish(),
  quorate.api.v1.WatchDelivery.encode({
    sequence: 1,
    items: [
      { events: { watchers: [1], next: 3, events: [txn] } },
      { progress: { revision: 3, watchers: [1, 2] } },
    ],
    behind: [1],
  }).finish(),
  quorate.api.v1.WatchOpen.encode({
    stream: 5,
    commands: [{ create: { watcher: 1, key: Uint8Array.of(1), next: 5 } }, { progress: { watchers: [1] } }],
  }).finish(),
  txn,
  encodeCommandBatch([{ kind: "txn", bytes: txn }]),
  encodeBatchRequest([{ kind: "txn", bytes: txn }]),
  encodeCommandBatch([{ kind: "lease-checkpoint", bytes: checkpoint }]),
  quorate.raft.v1.PeerEnvelope.encode({
    version: 1,
    messages: [{ append: { term: 1, entries: [{ term: 1, type: 1, data: txn, chain: 9 }] } }],
  }).finish(),
];

/**
 * A valid encoding with some bytes replaced and its end cut off. Decoders read much more of it than of random
 * bytes.
 */
const corrupt = fc
  .record({
    sample: fc.constantFrom(...samples),
    changes: fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 })), { maxLength: 4 }),
    cut: fc.nat({ max: 20 }),
  })
  .map(({ sample, changes, cut }) => {
    const bytes = Uint8Array.from(sample.subarray(0, sample.length - (cut % sample.length)));
    for (const [place, value] of changes) bytes[place % bytes.length] = value;
    return bytes;
  });

describe.each(Object.entries(decoders))("%s", (_, decode) => {
  it("returns a value or throws a DecodeError for any bytes", async () => {
    const bytes = fc.oneof(fc.uint8Array({ maxLength: 64 }), corrupt);
    await fc.assert(
      fc.property(bytes, (input) => {
        try {
          decode(input);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
      }),
      { numRuns: 400 },
    );
  });
});
