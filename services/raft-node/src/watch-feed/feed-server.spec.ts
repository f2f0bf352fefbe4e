import { seededPrng, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { NO_TRACER, SILENT_LOGGER } from "@quorate/telemetry";
import {
  decodeFeedBatch,
  decodeHistoryResponse,
  encodeFeedBatch,
  encodeHistoryEvents,
  encodeHistoryRequest,
  encodeNodeResponse,
  type NodeResponse,
  encodeFeedRequest,
  Subjects,
  type FeedSpan,
} from "@quorate/wire";
import type { ApplierMessage } from "../messages/applier-messages";
import type { NodeView, RaftMessage } from "../messages/raft-messages";
import { FeedServer } from "./feed-server";

const memberId = 1n as MemberId;
const view = {
  raft: { term: 1 as Term, leader: memberId },
  position: { revision: 1 as Revision, compactRevision: -1 as Revision },
  condition: { isAuthEnabled: false },
} as unknown as NodeView;

function start() {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const modes: unknown[] = [];
  const reads: Extract<RaftMessage, { kind: "read" }>[] = [];
  const server = new FeedServer(
    { clusterId: 1n, memberId },
    {
      transport: network.connect("node"),
      subjects,
      clock: time,
      logger: SILENT_LOGGER,
      tracer: NO_TRACER,
      leaderLostAfterMs: () => 3000,
      applier: { tell: (message: ApplierMessage) => void modes.push(message) },
      raft: { tell: (message) => void (message.kind === "read" && reads.push(message)) },
      view: () => view,
    },
  );
  server.open();
  /**
   * A fan-out that has asked for the feed.
   *
   * @returns What it gets: the last revision, and whether without events.
   */
  const fanout = (name: string) => {
    const transport = network.connect(name);
    const heard: [revision: number, bare: boolean][] = [];
    const inbox = transport.openInbox(({ payload }) => {
      const { revision, bare } = decodeFeedBatch(payload);
      heard.push([revision, bare]);
    });
    const ask = (events: boolean, withoutPrev = false): void => {
      const request = encodeFeedRequest({ events, withoutPrev, ownSubject: inbox.subject });
      transport.publish(subjects.node(memberId, "feed"), request);
      time.advance(1);
    };
    return { heard, ask };
  };
  let revision = 1;
  const apply = (isEncoded: boolean, withoutPrevious = false): void => {
    const span: FeedSpan = {
      prevRevision: revision as Revision,
      authVersion: 2,
      revision: (revision += 1) as Revision,
      compactRevision: -1 as Revision,
      term: 1 as Term,
    };
    const batch = isEncoded ? encodeFeedBatch({ ...span, bare: false }, []) : undefined;
    server.handleReport({ kind: "feed", span, batch, withoutPrevious });
    time.advance(1);
  };
  return { time, network, subjects, server, modes, reads, fanout, apply };
}

describe("FeedServer", () => {
  it.each<readonly [NodeResponse, true | undefined]>([
    [{ kind: "results", results: [] }, undefined],
    [{ kind: "refused", refusal: { reason: "not-confirmed", term: 1 as Term, leader: undefined } }, true],
  ])(
    "reads history after a linearizable read, and tells if no majority confirmed that: %#",
    (read, isUnconfirmed) => {
      const { time, network, subjects, server, modes, reads } = start();
      const from = { main: 2 as Revision, sub: 0 };
      const request = encodeHistoryRequest({
        from,
        bytesMax: 1,
        withPrevious: false,
        linearizable: true,
      });
      const responses: unknown[] = [];
      network
        .connect("fanout")
        .request(subjects.node(memberId, "history"), request, { timeoutMs: 100 }, (result) => {
          const response = result.kind === "answer" ? decodeHistoryResponse(result.payload) : undefined;
          responses.push(response?.kind === "events" ? response.isUnconfirmed : "no events");
        });
      time.advance(1);
      expect([modes, reads]).toMatchObject([[], [{ serializable: false }]]);
      reads[0]!.requester.respond(encodeNodeResponse(read));
      expect(modes).toMatchObject([{ kind: "history", id: 1 }]);
      const response = encodeHistoryEvents({ ...view.position, fromSub: 0, next: from, authVersion: 2 }, []);
      server.handleReport({ kind: "history-answer", id: 1, bytes: response });
      time.advance(1);
      expect(responses).toEqual([isUnconfirmed]);
    },
  );

  it("sends events only to fan-outs with watchers, and tells the others the position a little later", () => {
    const { time, modes, fanout, apply } = start();
    const [watched, idle] = [fanout("watched"), fanout("idle")];
    idle.ask(false);
    watched.ask(true);
    expect(modes).toEqual([
      { kind: "feed", mode: "bare" },
      { kind: "feed", mode: "full" },
    ]);
    apply(false); // the applier did not know yet that events are wanted
    apply(true);
    expect([watched.heard, idle.heard]).toEqual([
      [
        [2, true],
        [3, false],
      ],
      [],
    ]);
    time.advance(50);
    expect(idle.heard).toEqual([[3, true]]);
  });

  it("sends events without previous key-values only to fan-outs that need none", () => {
    const { time, modes, fanout, apply } = start();
    const [modest, other] = [fanout("modest"), fanout("other")];
    modest.ask(true, true);
    other.ask(true);
    apply(true, true); // the applier did not know yet that they are wanted
    expect([modest.heard, other.heard]).toEqual([[[2, false]], [[2, true]]]);
    time.advance(3000);
    modest.ask(true, true);
    time.advance(5000);
    expect(modes).toMatchObject(["events", "full", "events", "off"].map((mode) => ({ mode })));
  });

  it("tells a fan-out with its first watcher everything before the first events", () => {
    const { time, fanout, apply } = start();
    const one = fanout("one");
    one.ask(false);
    apply(false);
    expect(one.heard).toEqual([]);
    one.ask(true);
    apply(true);
    time.advance(10);
    expect(one.heard).toEqual([
      [2, true],
      [3, false],
    ]);
  });
});
