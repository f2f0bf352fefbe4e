import { seededPrng, utf8, VirtualTime } from "@quorate/base";
import { NO_LEASE, type Event, type Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { SlowLink } from "../../../../libs/transport/testing/slow-link";
import type { EventPosition, HistoryQuery } from "@quorate/watch";
import { decodeHistoryRequest, encodeHistoryEvents, Subjects, type HistoryRequest } from "@quorate/wire";
import type { FeedFollower } from "./feed-follower";
import { HistoryReader, type HistoryMessage } from "./history-reader";
import type { MemberId } from "./node-directory";

const member = 1n as MemberId;

function place(main: number, sub = 0): EventPosition {
  return { main: main as Revision, sub };
}

function put(key: string, main: number, sub: number): Event {
  const revision = main as Revision;
  const kv = {
    key: utf8(key),
    value: utf8("v"),
    createRevision: revision,
    modRevision: revision,
    version: 1,
    lease: NO_LEASE,
  };
  return { kind: "put", main: revision, sub, kv, supersededRevision: 0 as Revision, historyBytes: 0 };
}

/** Returns the message that a reader makes from the response of a node. */
function read(
  query: HistoryQuery,
  respond: (request: HistoryRequest) => Uint8Array,
  chunkMs = 0,
): HistoryMessage["read"] | undefined {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c1"));
  const link = new SlowLink(chunkMs, time);
  const node = network.connect("node");
  node.subscribe(subjects.node(member, "history"), ({ payload, reply }) => {
    const chunk = respond(decodeHistoryRequest(payload));
    link.send(() => node.publish(reply!, chunk));
  });
  const messages: HistoryMessage[] = [];
  const reader = new HistoryReader(1000, {
    transport: network.connect("fanout"),
    subjects,
    clock: time,
    follower: { checkNode: () => undefined, followed: member } as unknown as FeedFollower,
    fanout: { tell: (message) => void messages.push(message) },
    nextQuery: () => query,
    trace: () => undefined,
  });
  reader.readNext();
  time.advance(50 + 6 * chunkMs);
  reader.close();
  expect(messages.length).toBeLessThanOrEqual(1);
  return messages[0]?.read;
}

/** Revision 5 changes the keys a to d, and revision 6 changes e. */
const EVENTS = ["a", "b", "c", "d"].map((key, sub) => put(key, 5, sub)).concat(put("e", 6, 0));
const head = { revision: 6 as Revision, compactRevision: -1 as Revision, authVersion: 2 };

describe("HistoryReader", () => {
  const query = { from: place(5, 2), withPrevious: false };

  it("goes on within a revision", () => {
    const part = read(query, ({ from }) => {
      expect(from).toEqual(place(5, 2));
      const events = EVENTS.slice(2, 3).map((event) => ({ event, prevKv: undefined }));
      return encodeHistoryEvents({ ...head, fromSub: 2, next: place(5, 3) }, events);
    });
    expect(part).toMatchObject({ ...query, next: place(5, 3), events: [{ key: "c" }] });
  });

  it("gets a chunk that needs eight seconds on its link", () => {
    const chunk = encodeHistoryEvents({ ...head, fromSub: 2, next: place(7) }, []);
    expect(read(query, () => chunk, 8000)).toMatchObject({ next: place(7) });
  });

  it("takes no response that begins at another position", () => {
    const whole = EVENTS.map((event) => ({ event, prevKv: undefined }));
    const response = read(query, () => encodeHistoryEvents({ ...head, fromSub: 0, next: place(7) }, whole));
    expect(response).toBeUndefined();
  });
});

describe("HistoryReader with a home member", () => {
  const home = 2n as MemberId;

  /**
   * Reads revisions 2 to 5, one in each chunk.
   *
   * @returns Who was asked for which revision.
   */
  function asked(homeRevision: number | "silent" | "absent", more: Partial<HistoryQuery> = {}): string[] {
    const time = new VirtualTime();
    const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    const subjects = new Subjects(parseClusterName("c1"));
    const log: string[] = [];
    for (const [name, id, revision] of [
      ["followed", member, 5],
      ["home", home, homeRevision],
    ] as const) {
      if (revision === "absent") continue;
      const node = network.connect(name);
      node.subscribe(subjects.node(id, "history"), ({ payload, reply }) => {
        const { from } = decodeHistoryRequest(payload);
        log.push(`${name} ${from.main}`);
        if (revision === "silent") return;
        const next = from.main > revision ? from : place(from.main + 1);
        node.publish(
          reply!,
          encodeHistoryEvents({ ...head, revision: revision as Revision, fromSub: 0, next }, []),
        );
      });
    }
    let from = place(2);
    const tell = ({ read }: HistoryMessage): void => {
      if ("next" in read) from = read.next;
      time.post(() => reader.readNext());
    };
    const reader: HistoryReader = new HistoryReader(1000, {
      transport: network.connect("fanout"),
      subjects,
      clock: time,
      follower: { checkNode: () => undefined, followed: member } as unknown as FeedFollower,
      homeMember: home,
      fanout: { tell },
      nextQuery: () => (from.main > 5 ? undefined : { from, withPrevious: false, ...more }),
      trace: () => undefined,
    });
    reader.readNext();
    time.advance(3000);
    return log;
  }
  const FOLLOWED = [2, 3, 4, 5].map((main) => `followed ${main}`);

  it("reads there as far as it has the revisions", () => {
    expect(asked(3)).toEqual(["home 2", "home 3", "followed 4", "followed 5"]);
  });

  it("asks it only once if it lags or doesn't answer", () => {
    expect([asked(1), asked("silent"), asked("absent")]).toEqual([
      ["home 2", ...FOLLOWED],
      ["home 2", ...FOLLOWED],
      FOLLOWED,
    ]);
  });

  it("asks the followed node for watchers that were synced", () => {
    expect(asked(5, { wasSynced: true })).toEqual(FOLLOWED);
  });
});
