import { decodeAuth } from "@quorate/auth";
import { utf8, VirtualTime } from "@quorate/base";
import { NO_LEASE, type Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import {
  decodeFeedBatch,
  decodeHistoryResponse,
  encodeHistoryRequest,
  type FeedBatchMessage,
} from "@quorate/wire";
import { StateFixture } from "../../../../libs/state-machine/testing/state-fixture";
import type { ResponseFailedReport, FeedReport } from "../messages/applier-messages";
import { FEED_BYTES_MAX, FeedSource } from "./feed-source";
import { RetainedHistory } from "./retained-history";
import type { AppliedState } from "../disk/applied-state";

const term = 1 as Term;

function start() {
  const fixture = new StateFixture();
  const state = { stateMachine: fixture.machine, store: fixture.view } as unknown as AppliedState;
  const reports: FeedReport[] = [];
  const tell = (report: FeedReport | ResponseFailedReport): void => {
    if (report.kind === "answer-failed") throw new Error(report.why);
    reports.push(report);
  };
  const feed = new FeedSource({
    state,
    reports: { tell },
    retainedHistory: new RetainedHistory(new VirtualTime()),
  });
  /** Puts values of these sizes, and returns the report of the batch. */
  const put = (...valueBytes: readonly number[]): FeedReport | undefined => {
    const before = fixture.machine.position;
    const options = { lease: NO_LEASE, prevKv: false, ignoreValue: false, ignoreLease: false };
    const puts = valueBytes.map((bytes, at) => ({
      kind: "put" as const,
      request: { key: utf8(`k${at % 10}`), value: new Uint8Array(bytes), ...options },
    }));
    return feed.encodeBatch(before, fixture.apply([fixture.entry(...puts)]), term)[0];
  };
  return { fixture, feed, reports, put };
}

function batchOf(report: FeedReport | undefined): FeedBatchMessage {
  if (report?.kind !== "feed" || report.batch === undefined) throw new Error("no batch");
  return decodeFeedBatch(report.batch);
}

describe("FeedSource", () => {
  // An event counts as 100 bytes, plus its key of 2 bytes and its value.
  it.each([
    ["just below", -1, true],
    ["at", 0, true],
    ["just above", 1, false],
  ])("sends the events of a batch %s the limit, or leaves them to history: %d, %s", (_what, more, isSent) => {
    const { feed, put } = start();
    feed.mode = "full";
    const batch = batchOf(put(FEED_BYTES_MAX - 102 + more));
    expect(batch).toMatchObject({ prevRevision: 1, revision: 2, bare: !isSent });
    expect(batch.events).toHaveLength(isSent ? 1 : 0);
  });

  it("counts superseded versions, and the time for many small events", () => {
    const { feed, put } = start();
    feed.mode = "full";
    expect(batchOf(put(FEED_BYTES_MAX / 2)).bare).toBe(false);
    expect(batchOf(put(FEED_BYTES_MAX / 2)).bare).toBe(true);
    expect(batchOf(put(...Array.from({ length: 2400 }, () => 1))).bare).toBe(false);
    expect(batchOf(put(...Array.from({ length: 2401 }, () => 1))).bare).toBe(true);
  });

  it("encodes nothing while no fan-out wants events", () => {
    const { feed, put } = start();
    expect(put(1)).toBeUndefined();
    feed.mode = "bare";
    expect(put(1)).toMatchObject({ span: { prevRevision: 2, revision: 3 }, batch: undefined });
  });

  it("tells the users and roles to a fan-out that asks for them, but no passwords", () => {
    const { fixture, feed, reports } = start();
    const request = {
      action: "user-add",
      name: "ann",
      passwordHash: "$2b$10$hash",
      noPassword: false,
    } as const;
    fixture.apply([fixture.entry({ kind: "auth", request })]);
    const from = { main: Number.MAX_SAFE_INTEGER as Revision, sub: 0 };
    const query = { from, bytesMax: 1, withPrevious: false } as const;
    feed.enqueueHistoryRequest({
      kind: "history",
      id: 1,
      request: encodeHistoryRequest({ ...query, withUsers: true }),
    });
    feed.enqueueHistoryRequest({ kind: "history", id: 2, request: encodeHistoryRequest(query) });
    while (feed.serveNextHistoryRequest());
    const [told, untold] = reports.map((report) => {
      if (report.kind !== "history-answer") throw new Error("no answer");
      const response = decodeHistoryResponse(report.bytes);
      return response.kind === "events" ? response.users : undefined;
    });
    expect(decodeAuth(told!).users.get("ann")).toMatchObject({ passwordHash: "", since: 2 });
    expect(untold).toBeUndefined();
  });

  it("answers one read of history at a time", () => {
    const { feed, reports, put } = start();
    put(1);
    const request = encodeHistoryRequest({
      from: { main: 2 as Revision, sub: 0 },
      bytesMax: 1000,
      withPrevious: true,
    });
    for (const id of [1, 2]) feed.enqueueHistoryRequest({ kind: "history", id, request });
    expect([feed.serveNextHistoryRequest(), reports.length]).toEqual([true, 1]);
    expect([feed.serveNextHistoryRequest(), reports.length]).toEqual([false, 2]);
    expect(feed.serveNextHistoryRequest()).toBe(false);
    const [first] = reports;
    if (first?.kind !== "history-answer") throw new Error("no answer");
    expect(decodeHistoryResponse(first.bytes)).toMatchObject({ kind: "events", events: [{ key: "k0" }] });
  });
});
